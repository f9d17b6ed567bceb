#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: daily_check.sh [--mail TO]
# Writes $LOG_DIR/daily_report_DATE.txt: first the problems with their next command, then nodes,
# Raft, disks, backups and today's errors. Exit status: that of `lumeofs status`.
set -u
case $#:${1:-} in
    0: | 2:--mail) ;;
    *) echo "usage: daily_check.sh [--mail TO]" >&2 && exit 64 ;;
esac
logs=${LOG_DIR:-/var/log/lumeofs}
report=$logs/daily_report_$(date +%Y%m%d).txt
mkdir -p "$logs" && true >"$report" || exit 1
{
    echo "=== LumeoFS daily report, $(date '+%Y-%m-%d %H:%M:%S') ==="
    printf '\n1. Cluster status\n'
    lumeofs status
    status=$?
    printf '\n2. Nodes\n'
    lumeofs nodes
    printf '\n3. Raft\n'
    lumeofs raft
    printf '\n4. Disks and backups\n'
    df -hl -x tmpfs -x devtmpfs
    lumeofs gc status
    lumeofs backup
    printf '\n5. Latest errors logged today on this host\n'
    grep -hs "^$(date +%Y-%m-%d) [^ ]* error " "$logs"/*.log | sort | tail -n 20
} >"$report" 2>&1
echo "report: $report"
health=$(sed -n 4p "$report")
[ $# = 0 ] || mail -s "LumeoFS daily report: $health" "$2" <"$report" || status=1
exit "$status"
