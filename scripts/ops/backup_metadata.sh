#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: backup_metadata.sh [OPTIONS of `lumeofs backup now`]
# One backup of the metadata into $BACKUP_DIR, where `latest` then leads to it. Those older than $KEEP go.
set -eu
dir=${BACKUP_DIR:-/backup/lumeofs/metadata}
file=$(lumeofs backup now --to "$dir" --keep "${KEEP:-30d}" "$@")
[ -f "$file" ] || { echo "$file"; exit 64; }
ln -sfn "${file##*/}" "$dir/latest"
echo "备份完成 / backup done: $file"
