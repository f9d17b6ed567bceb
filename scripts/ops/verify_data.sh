#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: verify_data.sh [DIR [MANIFEST]]
# Reads each file of MANIFEST below DIR, a mount or a backup, and compares its checksum. Both are
# those of the latest backup in $BACKUP_DIR unless they are given. Exit status 0: no difference.
# Without arguments, the backups of all volumes are verified.
set -eu
if [ $# = 0 ]; then
    dir=${BACKUP_DIR:-/backup/lumeofs/data}
    status=0
    sh "$0" "$dir/latest" || status=$?
    for other in "$dir"/volume-*; do
        [ -d "$other" ] || continue
        echo "volume ${other##*/volume-}:"
        BACKUP_DIR=$other sh "$0" "$other/latest" || status=$?
    done
    exit $status
fi
latest=${BACKUP_DIR:-/backup/lumeofs/data}/latest
manifest=${2:-$(readlink -m "$latest").manifest}
files=$(wc -l <"$manifest")
{ cd "${1:-$latest}" && LC_ALL=C sha256sum -c; } <"$manifest" 2>/dev/null | awk -v files="$files" '
    /: OK$/ { ++good; next }
    { print }
    END {
        print "files compared: " files + 0
        print "differences: " files - good
        exit good != files
    }'
