#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: backup_metadata.sh [OPTIONS of `lumeofs backup now`]
# One backup of the metadata into $BACKUP_DIR, where `latest` then leads to it. Those older than $KEEP go.
# Further volumes go into $BACKUP_DIR/group-N. With --volume, only that one is backed up.
set -eu
dir=${BACKUP_DIR:-/backup/lumeofs/metadata}
back_up() {
    file=$(lumeofs backup now --to "$dir" --keep "${KEEP:-30d}" "$@") || return
    [ -f "$file" ] || { echo "$file"; exit 64; }
    ln -sfn "${file##*/}" "${file%/*}/latest" || return
    echo "备份完成 / backup done: $file"
}
without() {  # without 'OPTION…' COMMAND…: runs the command without these options and their values
    dropped=" $1 " is_value=false
    shift
    for word; do
        shift
        if $is_value; then
            is_value=false
            continue
        fi
        case $dropped in
            *" $word "*) is_value=true ;;
            *" ${word%%=*} "*) ;;
            *) set -- "$@" "$word" ;;
        esac
    done
    "$@"
}
for word; do
    [ "${word%%=*}" != --volume ] || { back_up "$@"; exit; }
done
listed=$(without '--to --from --rate --keep' lumeofs volume "$@") ||
    { back_up "$@"; echo "cannot list the volumes: only the volume default was backed up" >&2; exit 1; }
back_up "$@" --volume=default
status=0
for volume in $(echo "$listed" | awk '$2 ~ /^[1-9][0-9]*$/ { print $1 }'); do
    # That metad may not host the volume.
    without --from back_up "$@" --volume="$volume" ||
        { echo "the volume $volume was NOT backed up" >&2; status=1; }
done
exit $status
