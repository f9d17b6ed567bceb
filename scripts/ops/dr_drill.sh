#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: dr_drill.sh [BACKUP [KEY]]
# A disaster on a cluster of its own, on loopback: load, backup, all metads wiped, restore, and each
# file that is older than the backup compared. Your cluster is not touched. A BACKUP of yours is
# unpacked and checked, too, and so is KEY, your saved copy of cluster.key.
# The report goes to $REPORT. It uses ports from $BASE_PORT on.
set -eu
here=$(dirname "$(readlink -f "$0")")
report=${REPORT:-dr_report.txt}
work=$(mktemp -d "${TMPDIR:-/var/tmp}/lumeofs-drill.XXXXXX")
cluster=$work/cluster
mnt=$cluster/mnt
load=
end() {
    [ -z "$load" ] || kill "$load" 2>/dev/null || true
    lumeofs dev down --dir "$cluster" >/dev/null 2>&1 || true
    rm -rf --one-file-system "$work"
}
trap end EXIT
trap 'exit 1' HUP INT TERM
say() { echo "$*" | tee -a "$report"; }
await() {  # await WHAT COMMAND…
    what=$1 deadline=$(($(date +%s) + 120))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$(date +%s)" -lt "$deadline" ] || { say "FAILED: timed out waiting for $what"; exit 1; }
        sleep 0.1
    done
}
seconds() { awk -v from="$began" -v to="$(date +%s.%N)" 'BEGIN { printf "%.1f", to - from }'; }
writes_again() {  # a restore loses the load's unsynced changes, which fences this user
    timeout 60 lumeofs sync --accept-loss "$mnt" || true
    timeout 60 dd if="$work/manifest" of="$mnt/after" conv=fsync
}
has_files() { [ "$(wc -l <"$work/written")" -ge "$1" ]; }
is_dead() { ! grep -qs . "/proc/$1"/task/*/cmdline && flock -n "$2/raft/lock" true; }
# Files of up to 300 kB. Each is noted when it is durable.
write_files() {
    number=0
    while [ ! -e "$work/enough" ]; do
        number=$((number + 1))
        name=./d$((number % 7))/f$number
        head -c $((number * number * 37 % (number % 3 * 150000 + 4000))) /dev/urandom >"$work/next"
        mkdir -p "$mnt/${name%/*}"
        dd if="$work/next" of="$mnt/$name" bs=1M conv=fsync status=none
        echo "$(sha256sum <"$work/next" | cut -d' ' -f1)  $name" >>"$work/written"
    done
}

: >"$report"
say "drill of $(date -u +%Y-%m-%dT%H:%M:%SZ)"
if [ $# != 0 ]; then
    checked=$(lumeofs-metad-tool check "$1" ${2:+--key "$2"} 2>&1) || { say "FAILED: $checked"; exit 1; }
    say "$checked"
    [ $# -gt 1 ] || say "not checked: the saved cluster.key. Name it after the backup"
fi
lumeofs dev up --dir "$cluster" --base-port "${BASE_PORT:-23000}" --secure >/dev/null
: >"$work/written"
write_files 2>/dev/null &
load=$!
await "the load" has_files "${FILES:-200}"
cp "$work/written" "$work/manifest"
BACKUP_DIR=$work/backups "$here/backup_metadata.sh" --dir "$cluster"
await "the load" has_files $(($(wc -l <"$work/written") + 20))

for number in 1 2 3; do
    pid=$(cat "$cluster/metad$number.pid")
    kill -KILL "$pid"
    await "metad$number to exit" is_dead "$pid" "$cluster/metad$number"
    rm -rf "$cluster/metad$number"
done
: >"$work/enough"
began=$(date +%s.%N)
"$here/restore_backup.sh" "$work/backups/latest" --dir "$cluster" >/dev/null
say "restore seconds: $(seconds)"
for number in 1 2 3; do lumeofs dev start "metad$number" --dir "$cluster" >/dev/null; done
await "the existing mount" writes_again
say "seconds until the existing mount writes again: $(seconds)"
await "a healthy cluster" lumeofs dev healthy --dir "$cluster"
say "seconds until healthy: $(seconds)"
wait "$load" || true
load=

# Nothing is to come from a cache.
lumeofs dev down --dir "$cluster" >/dev/null 2>&1 || true
lumeofs dev up --dir "$cluster" >/dev/null
say "newest file restored: $(find "$mnt" -name 'f*' -printf '%T+ %P\n' | sort | tail -n 1)"
say "total files written: $(wc -l <"$work/written")"
compared=$("$here/verify_data.sh" "$mnt" "$work/manifest") || { say "$compared"; say FAILED; exit 1; }
say "$compared"
say PASSED
