# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
# The commands that all peers share. A peer script sources this file, calls select_instance and
# require_packages, defines the following functions, and ends with `dispatch "$@"`:
#   start_servers, stop_servers
#   start_one NAME    restarts one daemon
#   server_pids       prints "NAME PID" for each running daemon
#   start_client      mounts $mount_point and writes $data/mount.pid
# It may also redefine configure_mount and forget_instance.

PEERS_DATA=$(realpath -m "${PEERS_DATA:-/var/tmp/peers}")
PEERS_MNT=$(realpath -m "${PEERS_MNT:-/mnt/peers}")
PEERS_NS=${PEERS_NS:-fspeers}

warn() { echo "${0##*/}: $*" >&2; }
die() { warn "$*"; exit 1; }

usage() {
    echo "usage: scripts/dev bench peer ${0##*/} COMMAND [VARIANT]"
    echo "Commands: start stop status mount umount remount pids wipe, startone VARIANT DAEMON"
    sed -n '3,/^set /s/^# //p' "$0"
}

select_instance() {  # NAME PROCESS_COUNT
    instance=$1 process_count=$2 data=$PEERS_DATA/$1 mount_point=$PEERS_MNT/$1
}

require_packages() {  # PROGRAM_OR_FILE:PACKAGE...
    local pair missing=()
    for pair in ip:iproute2 nsenter:util-linux "$@"; do
        command -v "${pair%:*}" >/dev/null || [[ $pair == /* && -e ${pair%:*} ]] ||
            missing+=("${pair#*:}")
    done
    [ ${#missing[@]} = 0 ] || die "missing packages; run: apt-get install ${missing[*]}"
}

wait_for() {  # SECONDS COMMAND...
    local deadline=$((SECONDS + $1))
    until "${@:2}"; do
        [ "$SECONDS" -le "$deadline" ] || return 1
        sleep 0.05
    done
}

has_exited() { ! grep -qs '^State:\s*[^Z[:space:]]' "/proc/$1/status"; }

running_pid() {  # PID_FILE
    local pid
    [ -f "$1" ] && pid=$(tr -dc 0-9 <"$1") || return 1
    # A stale file may name an unrelated process, which would be in another namespace.
    [ "/proc/$pid/ns/net" -ef "/proc/$$/ns/net" ] && echo "$pid"
}

is_running() { running_pid "$1" >/dev/null; }

print_pid() {  # NAME PID_FILE
    local pid
    if pid=$(running_pid "$2"); then echo "$1 $pid"; fi
}

spawn() {  # NAME COMMAND...: runs a foreground daemon in its own session
    setsid "${@:2}" >"$data/$1.out" 2>&1 </dev/null &
    echo $! >"$data/$1.pid"
}

await_exit() {  # PID_FILE
    local pid
    if pid=$(running_pid "$1") && ! wait_for 60 has_exited "$pid"; then
        warn "process $pid ($1) did not exit; killing it"
        kill -KILL "$pid"
    fi
    rm -f "$1"
}

terminate() {  # PID_FILE
    local pid
    if pid=$(running_pid "$1"); then kill "$pid"; fi
    await_exit "$1"
}

add_address() { ip address replace "$1/32" dev lo; }
is_mounted() { findmnt --mountpoint "$mount_point" >/dev/null; }
configure_mount() { :; }
forget_instance() { [ -z "$(server_pids)" ] || die "stop $instance first"; }

mount_client() {
    is_mounted && return
    mkdir -p "$data" "$mount_point"
    start_client
    wait_for 60 is_mounted || die "cannot mount $mount_point: $(tail -n 3 "$data/mount.out")"
}

unmount_client() {
    if is_mounted; then
        wait_for 3 umount "$mount_point" 2>/dev/null || umount --lazy "$mount_point"
        # This detaches clones in other mount namespaces, which would keep the client running.
        rmdir --ignore-fail-on-non-empty "$mount_point"
    fi
    await_exit "$data/mount.pid"
}

all_pids() {
    server_pids
    print_pid mount "$data/mount.pid"
}

show_status() {  # returns 0 if up, 2 if partly up, 3 if down
    local name pid rss count=0
    while read -r name pid; do
        count=$((count + 1))
        rss=$(awk '/^VmRSS/ { printf "%.1f", $2 / 1024 }' "/proc/$pid/status")
        printf '%-16s %-14s pid %-7s rss %s MiB\n' "$instance" "$name" "$pid" "$rss"
    done < <(all_pids)
    if is_mounted; then echo "$instance mounted on $mount_point"; else echo "$instance not mounted"; fi
    if [ "$count" -ge "$process_count" ] && is_mounted; then
        echo "$instance: up"
    elif [ "$count" = 0 ]; then
        echo "$instance: down"
        return 3
    else
        echo "$instance: partly up ($count of $process_count)"
        return 2
    fi
}

# The peers reject 127.0.0.0/8, so they use private addresses in a network namespace without links.
enter_namespace() {  # ARGUMENTS...: executes the script again inside the namespace
    local namespace=/run/netns/$PEERS_NS
    [ "$EUID" = 0 ] || die "this command needs root"
    [ "$namespace" -ef "/proc/$$/ns/net" ] && return
    if [ ! -e "$namespace" ]; then
        ip netns add "$PEERS_NS"
        ip -n "$PEERS_NS" link set lo up
    fi
    exec nsenter --net="$namespace" "$0" "$@"
}

# A daemon that inherited the caller's lock file would hold the lock forever.
close_inherited_files() {
    local path descriptor
    for path in "/proc/$$/fd/"*; do
        descriptor=${path##*/}
        if [ "$descriptor" -gt 2 ] && [ "$descriptor" != 255 ]; then exec {descriptor}>&-; fi
    done
}

dispatch() {
    enter_namespace "$@"
    close_inherited_files
    umask 022  # some daemons run as another user
    case ${1:-status} in
        start) start_servers; mount_client; configure_mount ;;
        startone) start_one "${3:-}" ;;
        stop) unmount_client; stop_servers ;;
        mount) mount_client ;;
        umount) unmount_client ;;
        remount) unmount_client; mount_client ;;
        pids) all_pids ;;
        status) show_status ;;
        wipe)
            if is_mounted; then die "stop $instance first"; fi
            forget_instance
            rm -rf --one-file-system "$data"
            ;;
        *) usage >&2; exit 2 ;;
    esac
}

case ${1:-} in -h | --help) usage; exit ;; esac
