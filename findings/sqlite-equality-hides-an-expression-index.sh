#!/usr/bin/env bash
# SQLite 3.40.1 (apsw 3.40.1.0): a condition `id = ?` keeps a query from using an index on an expression of `id`. An index on a short
# part of a long id is a usual way to keep a table of idempotency keys small. A lookup names that part for the index, and the whole id
# to rule out collisions. With the second condition SQLite no longer searches by the first one. `+id = ?` avoids that.
#
# Seen: SCAN with `id = ?1`, and SEARCH USING INDEX with `+id = ?1` or without the condition. Version 3.46.1 searches in all three.
#
# Installs apsw, which brings its own SQLite, in a temporary folder, and prints the plans. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check --no-deps apsw==3.40.1.0

"$folder/python/bin/python" - <<'PYTHON'
import sys

import apsw

db = apsw.Connection(":memory:")
db.execute("CREATE TABLE response (id TEXT, body BLOB); CREATE INDEX by_end ON response (substr(id, 30))")
ways = []
for more in ("", " AND id = ?1", " AND +id = ?1"):
    query = f"SELECT body FROM response WHERE substr(id, 30) = substr(?1, 30){more}"
    plan = db.execute("EXPLAIN QUERY PLAN " + query, ("0" * 32,)).fetchone()[3]
    ways.append(plan.split()[0])
    print(f"SQLite {apsw.sqlitelibversion()}, {query}: {plan}")
if ways != ["SEARCH", "SCAN", "SEARCH"]:
    sys.exit("changed; the plans were SEARCH, SCAN and SEARCH")
PYTHON
