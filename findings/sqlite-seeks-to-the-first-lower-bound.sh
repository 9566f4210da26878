#!/usr/bin/env bash
# SQLite 3.46.1 (apsw 3.46.1.0): of two lower bounds on an index, it seeks to the one that is written first, and only filters by the
# other. Timers are often kept with a partial index (WHERE due > 0) and read in pages by (due, key) > (?, ?). The query must repeat
# `due > 0` to use that index. If this condition comes first, each page reads the index from its start, so reading all pages takes
# quadratic time. The plan says SEARCH USING COVERING INDEX in both cases.
#
# Seen: a page of 100 rows near the end of 100,000 took more than 100 times as many steps with `due > 0` first.
#
# Installs apsw, which brings its own SQLite, in a temporary folder, and counts the steps of the virtual machine. Exit code 1: it has
# changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check --no-deps apsw==3.46.1.0

"$folder/python/bin/python" - <<'PYTHON'
import sys

import apsw

db = apsw.Connection(":memory:")
db.execute("CREATE TABLE timer (key TEXT PRIMARY KEY, due INTEGER NOT NULL); CREATE INDEX by_due ON timer (due, key) WHERE due > 0")
with db:
    db.executemany("INSERT INTO timer VALUES (?, ?)", ((f"key-{n}", 1 + n) for n in range(100_000)))
steps, pages = [], []
for where in ("due > 0 AND (due, key) > (?, ?)", "(due, key) > (?, ?) AND due > 0"):
    query = f"SELECT key FROM timer WHERE {where} ORDER BY due, key LIMIT 100"
    plan = db.execute("EXPLAIN QUERY PLAN " + query, (90_000, "")).fetchone()[3]
    calls = []
    db.set_progress_handler(lambda: bool(calls.append(None)), 1)  # True would stop the query
    pages.append(db.execute(query, (90_000, "")).fetchall())
    db.set_progress_handler(None)
    steps.append(len(calls))
    print(f"SQLite {apsw.sqlite_lib_version()}, WHERE {where}: {steps[-1]} steps; {plan}")
assert pages[0] == pages[1] and len(pages[0]) == 100
if steps[0] < 100 * steps[1]:
    sys.exit("changed; the first order took more than 100 times as many steps")
PYTHON
