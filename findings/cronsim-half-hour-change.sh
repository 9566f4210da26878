#!/usr/bin/env bash
# cronsim 2.9 (Python 3.11): in Australia/Lord_Howe, `0 */12 * * *` has no run at noon on the two days on which the clock changes.
# The clock changes at 02:00, so noon is neither skipped nor repeated. The equal expression `0 0,12 * * *` has that run.
#
# If the minute or the hour begins with a star, cronsim looks for the hour in steps of 3,600 seconds. This zone changes by half an hour.
# So the search arrives at 12:30, and has passed the minute 0.
#
# Installs cronsim and the zones in a temporary folder, and prints the first time after 00:30. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check cronsim==2.9 tzdata==2025.2

PYTHONTZPATH='' "$folder/python/bin/python" - <<'PYTHON'
import sys
from datetime import datetime
from zoneinfo import ZoneInfo
from cronsim import CronSim

EXPECTED = {("2025-04-06", "0 0,12 * * *"): "2025-04-06 12:00", ("2025-04-06", "0 */12 * * *"): "2025-04-07 00:00",
            ("2025-10-05", "0 0,12 * * *"): "2025-10-05 12:00", ("2025-10-05", "0 */12 * * *"): "2025-10-06 00:00"}
seen = {}
for day, expression in EXPECTED:
    after = datetime.fromisoformat(f"{day} 00:30").replace(tzinfo=ZoneInfo("Australia/Lord_Howe"))
    seen[day, expression] = f"{next(CronSim(expression, after)):%Y-%m-%d %H:%M}"
    print(f"{expression} after {day} 00:30: {seen[day, expression]}")
if seen != EXPECTED:
    sys.exit(f"changed; it was {EXPECTED}")
PYTHON
