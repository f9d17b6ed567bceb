#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: backup_data.sh [PATH]
# The files below PATH (/), as of one moment, into $BACKUP_DIR/backup_DATE, with checksums in
# backup_DATE.manifest. A file that has not changed is a hard link to the last backup. For root.
# Without PATH all volumes are copied, the further ones into $BACKUP_DIR/volume-NAME. PATH is in the
# volume `default`, unless $BACKUP_VOLUME names the only volume to copy.
set -eu
dir=${BACKUP_DIR:-/backup/lumeofs/data}
tree=${1:-/}
if [ "$tree" = / ] && [ -z "${BACKUP_VOLUME:-}" ]; then
    listed=$(lumeofs volume)
    status=0
    for volume in default $(echo "$listed" | awk '$2 ~ /^[1-9][0-9]*$/ { print $1 }'); do
        BACKUP_VOLUME=$volume sh "$0" || { echo "the volume $volume was NOT backed up" >&2; status=1; }
    done
    exit $status
fi
volume=${BACKUP_VOLUME:-default}
[ "$volume" = default ] || dir=$dir/volume-$volume
lumeofs backup check-target --to "$dir" >/dev/null
name=backup_$(date +%Y%m%d_%H%M%S)
key=${LUMEOFS_KEY_FILE:-}
[ -n "$key" ] || [ ! -f /etc/lumeofs/admin.key ] || key=/etc/lumeofs/admin.key
members=$(lumeofs raft members)
metads=$(echo "$members" | awk '$2 ~ /:[0-9]+$/ { printf "%s%s", comma, $2; comma = "," }')
(umask 077 && mkdir -p "$dir")
dir=$(cd "$dir" && pwd)
[ ! -e "$dir/$name" ] || { echo "$dir/$name exists already; run this again in a moment" >&2; exit 1; }
mkdir "$dir/$name.part"
place=$(mktemp -d)
end() {
    umount "$place" 2>/dev/null || true
    rmdir "$place" || true
    lumeofs snapshot delete "$tree" "$name" --volume="$volume" --from-root >/dev/null || true
    rm -rf "$dir/$name.part"
}
trap end EXIT
trap 'exit 1' HUP INT TERM
lumeofs snapshot create "$tree" "$name" --volume="$volume" --from-root >/dev/null
lumeofs-fuse "$metads:@$volume$tree" "$place" -o "ro,soft${key:+,key_file=$key}"
set --
[ ! -d "$dir/latest" ] || set -- --link-dest="$dir/latest/"
rsync -aHAXS --numeric-ids --modify-window=-1 "$@" "$place/.snap/$name/" "$dir/$name.part/"
(cd "$dir/$name.part" && find . -type f -exec sha256sum {} +) >"$dir/$name.manifest"
sync -f "$dir"
mv "$dir/$name.part" "$dir/$name"
ln -sfn "$name" "$dir/latest"
echo "备份完成 / backup done: $dir/$name ($(wc -l <"$dir/$name.manifest") files)"
