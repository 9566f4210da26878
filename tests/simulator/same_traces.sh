#!/usr/bin/env bash
# same_traces.sh SIMULATOR SIMULATOR: fails unless the two programs make the same runs of the first seeds.
set -euo pipefail
traces() { "$1" --count 10 --traces | tee /dev/stderr | grep '^trace'; }
first=$(traces "$1")
second=$(traces "$2")
diff <(echo "$first") <(echo "$second")
