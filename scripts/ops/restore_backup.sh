#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: restore_backup.sh [--all-volumes] BACKUP [--until WHEN] [--config FILE] [--new-key]
# Brings the metadata back into the metad of this host. All metads must be stopped.
# Further volumes may be intact, so they are rolled back only with --all-volumes.
set -eu
all=false
[ "${1:-}" != --all-volumes ] || { all=true; shift; }
lumeofs backup restore "$@"
dir=$1
shift
# The new key is written once, with the default volume.
for word; do
    shift
    [ "$word" = --new-key ] || set -- "$@" "$word"
done
[ -d "$dir" ] || dir=$(dirname -- "$dir")
status=0
for volume in "$dir"/group-*; do
    [ -d "$volume" ] || continue
    if $all; then
        lumeofs backup restore "$volume" "$@" || status=$?
    else
        echo "not restored: $volume. If that volume is lost too, restore it before you start the metads"
    fi
done
exit $status
