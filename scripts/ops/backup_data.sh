#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: backup_data.sh [PATH]
# The files below PATH (/), as of one moment, into $BACKUP_DIR/backup_DATE, with checksums in
# backup_DATE.manifest. A file that has not changed is a hard link to the last backup. For root.
set -eu
dir=${BACKUP_DIR:-/backup/lumeofs/data}
tree=${1:-/}
name=backup_$(date +%Y%m%d_%H%M%S)
key=${LUMEOFS_KEY_FILE:-}
[ -n "$key" ] || [ ! -f /etc/lumeofs/admin.key ] || key=/etc/lumeofs/admin.key
members=$(lumeofs raft members)
metads=$(echo "$members" | awk '$2 ~ /:[0-9]+$/ { printf "%s%s", comma, $2; comma = "," }')
(umask 077 && mkdir -p "$dir")
dir=$(cd "$dir" && pwd)
mkdir "$dir/$name.part"
place=$(mktemp -d)
end() {
    umount "$place" 2>/dev/null || true
    rmdir "$place" || true
    lumeofs snapshot delete "$tree" "$name" >/dev/null || true
    rm -rf "$dir/$name.part"
}
trap end EXIT
trap 'exit 1' HUP INT TERM
lumeofs snapshot create "$tree" "$name" >/dev/null
lumeofs-fuse "$metads:$tree" "$place" -o "ro,soft${key:+,key_file=$key}"
set --
[ ! -d "$dir/latest" ] || set -- --link-dest="$dir/latest/"
rsync -aHAXS --numeric-ids --modify-window=-1 "$@" "$place/.snap/$name/" "$dir/$name.part/"
(cd "$dir/$name.part" && find . -type f -exec sha256sum {} +) >"$dir/$name.manifest"
sync -f "$dir"
mv "$dir/$name.part" "$dir/$name"
ln -sfn "$name" "$dir/latest"
echo "备份完成 / backup done: $dir/$name ($(wc -l <"$dir/$name.manifest") files)"
