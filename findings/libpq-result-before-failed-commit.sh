#!/usr/bin/env bash
# PostgreSQL 15 and libpq: one statement sent by PQsendQueryParams() outside a transaction block can give two results. The first reports
# success, with the rows of RETURNING. The second is the error of the implicit commit, and nothing is stored. With PQsendQuery() the same
# statement gives only the error, and PQexecParams() returns only the error.
#
# The extended protocol commits at Sync, after CommandComplete. A client that takes the first result of its one statement, and only drains
# the others, confirms a write that was rolled back. A deferred constraint is enough for that.
#
# Installs PostgreSQL and psycopg in a temporary folder (needs micromamba, and a user other than root for the server, or `nobody`).
# Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
chmod 755 "$folder"
as_user=()
[ "$(id -u)" != 0 ] || as_user=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
trap '"${as_user[@]}" "$folder/env/bin/pg_ctl" -D "$folder/run/data" -m immediate stop >/dev/null 2>&1 || true; rm -rf "$folder"' EXIT
micromamba create --quiet --yes --always-copy --root-prefix "$folder/root" --prefix "$folder/env" --channel conda-forge postgresql=15.8 >/dev/null
python3 -m venv "$folder/python"
"$folder/python/bin/pip" install --quiet --disable-pip-version-check 'psycopg[binary]==3.2.3'
mkdir -m 777 "$folder/run"
cd "$folder/run"
"${as_user[@]}" "$folder/env/bin/initdb" --no-sync -U test -A trust data >/dev/null
"${as_user[@]}" "$folder/env/bin/pg_ctl" -D data -o "-h '' -k $folder/run" -l log --wait start >/dev/null

"$folder/python/bin/python" - "$folder/run" <<'PYTHON'
import sys
from psycopg import pq

EXPECTED = {"PQsendQueryParams": ["TUPLES_OK", "FATAL_ERROR"], "PQsendQuery": ["FATAL_ERROR"], "PQexecParams": ["FATAL_ERROR"], "rows": 0}
INSERT = b"INSERT INTO item VALUES (1, 2) RETURNING id"
connection = pq.PGconn.connect(f"host={sys.argv[1]} user=test dbname=postgres".encode())
connection.exec_(b"CREATE TABLE item (id int PRIMARY KEY, parent int REFERENCES item INITIALLY DEFERRED)")


def names(results):
    return [pq.ExecStatus(result.status).name for result in results]


seen = {}
connection.send_query_params(INSERT, [])
seen["PQsendQueryParams"] = names(iter(connection.get_result, None))
connection.send_query(INSERT)
seen["PQsendQuery"] = names(iter(connection.get_result, None))
seen["PQexecParams"] = names([connection.exec_params(INSERT, [])])
seen["rows"] = connection.exec_(b"SELECT * FROM item").ntuples
print(seen)
sys.exit(seen != EXPECTED)
PYTHON
