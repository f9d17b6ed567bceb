# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL on one mount, its standby on the other, and the WAL archive between them."""
import glob
import os
import re
import subprocess

from lab import sh, until

AS_NOBODY = "cd / && setpriv --reuid nobody --regid nogroup --clear-groups "
BOOKS = """select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts)
           from pgbench_history"""


def postgres(seconds, kill_leader):
    os.environ["PATH"] = ":".join(glob.glob("/usr/lib/postgresql/*/bin") + [os.environ["PATH"]])
    os.environ.update(PGHOST="127.0.0.1", PGUSER="nobody", PGDATABASE="postgres")
    here, there = os.path.abspath("host0/pg"), os.path.abspath("host1/pg")
    sh(f"chmod 755 . && install -d -o nobody {here} {here}/archive")
    sh(AS_NOBODY + f"initdb --data-checksums --no-locale {here}/primary")
    with open(f"{here}/primary/postgresql.conf", "a", encoding="utf-8") as config:
        config.write("""unix_socket_directories = ''
            shared_buffers = 16MB
            checkpoint_timeout = 30s
            archive_mode = on
            archive_command = 'cp %p ../new && sync ../new && mv ../new ../archive/%f'
            restore_command = 'cp ../archive/%f %p'
            """)
    sh(AS_NOBODY + f"pg_ctl start -D {here}/primary -l {here}/primary.log")
    sh("pgbench -i -s 5 && psql -c 'create extension amcheck'")
    sh(AS_NOBODY + f"pg_basebackup -c fast -D {there}/standby")
    sh(AS_NOBODY + f"touch {there}/standby/standby.signal")
    sh(AS_NOBODY + f"pg_ctl start -t 170 -D {there}/standby -o '-p 5433' -l {there}/standby.log")
    bench = subprocess.Popen(["pgbench", "-c4", f"-T{seconds}"], stdout=subprocess.PIPE, text=True)
    kills = 0
    while bench.poll() is None:
        try:
            bench.wait(min(30, seconds / 2))
        except subprocess.TimeoutExpired:
            kill_leader()
            kills += 1
    assert bench.returncode == 0
    count = re.search(r"actually processed: (\d+)", bench.stdout.read())[1]
    sh("psql -c 'select pg_switch_wal()'")
    for port in (5432, 5433):
        until(lambda: sh(f"psql -p {port} -Atc '{BOOKS}'", f"^{count}.t$"), 300)
        sh(f"pg_amcheck -p {port} --heapallindexed")
    sh(AS_NOBODY + f"pg_ctl stop -D {here}/primary && pg_checksums {there}/primary")
    print(f"ok postgres: {count} transactions in {seconds} s, {kills} leaders killed")
