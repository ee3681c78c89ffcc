#!/bin/sh
# Records an RDB file for rdb_versions_test.py from an empty server: record.sh PORT FILE
set -eu
{ cat "$(dirname "$0")/commands.txt"; echo SAVE; } | redis-cli -p "$1" > /dev/null
setting() { redis-cli -p "$1" CONFIG GET "$2" | tail -n 1; }
cp "$(setting "$1" dir)/$(setting "$1" dbfilename)" "$2"
