# SPDX-License-Identifier: Apache-2.0
"""Databases recover without any help from a restart of their client that has lost changes."""
import glob
import os
import re
import subprocess
from pathlib import Path

from authors import Author
from journals import kill_with_damaged_journal
from lab import sh, until
from mounts import Mount

SPILLER = """/usr/bin/python3 -IS -c 'import sqlite3
database = sqlite3.connect("db", isolation_level=None)
database.executescript("pragma cache_size = 5; begin; update paid set receipt = randomblob(9000)")
input("ready\\n")
try:
    database.execute("commit")
except sqlite3.OperationalError as error:
    print(error)
database.close()
database = sqlite3.connect("db", timeout=120, isolation_level=None)
database.execute("insert into paid values(0)")'"""
BOOKS = """select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts)
           from pgbench_history"""
CHECKPOINTER = """psql -Atc "select pid from pg_stat_activity
                             where backend_type = 'checkpointer'" """
NOBODY = 65_534


def sqlite(_):
    """The small cache spills the transaction into the database, so the journal must undo it."""
    mount, service = Mount("sqlite", "sole_writer"), Author(60_006, "sqlite").log_in()
    sh("install -d -m 777 sqlite/sqlite; lumeofs sync sqlite")
    service.sh("sqlite/sqlite", """sqlite3 db 'create table paid(receipt);
               insert into paid select zeroblob(9000) from generate_series(1, 30)'""")
    client, program = mount.client(), service.start("sqlite/sqlite", SPILLER)
    assert program.stdout.readline() == "ready\n"
    kill_with_damaged_journal(client)
    said = program.communicate("\n", 180)[0]
    assert (program.returncode, said) == (0, "disk I/O error\n"), said
    assert os.listdir("mnt/sqlite") == ["db"] and not service.is_fenced(mount)
    sh("""sqlite3 mnt/sqlite/db 'pragma integrity_check;
          select count(*), sum(receipt = zeroblob(9000)) from paid'""", r"\Aok\n31\|30$")
    sh("lumeofs sync sqlite", "were lost", 1)
    mount.unmount()
    return "it rolls a hot journal back, deletes it and commits again"


def transactions():
    return int(sh(f"psql -Atc '{BOOKS}'", r"^\d+\|t$").split("|")[0])


def kill_under_load(mount):
    """Returns whether the server has had to recover, which replaces its processes."""
    before, checkpointer = transactions(), sh(CHECKPOINTER)
    bench = subprocess.Popen(["pgbench", "-n", "-c2", "-T6", "-R100"], text=True,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    until(lambda: transactions() >= before + 100)
    mount.kill_client_with_damaged_journal()
    said = bench.communicate(timeout=180)[0]
    confirmed = int(re.search(r"actually processed: (\d+)", said)[1])
    assert until(transactions, 180) >= before + confirmed
    sh("pgbench -n -c2 -t20")
    return sh(CHECKPOINTER) != checkpointer


def recycles_wal(data):
    """It renames or removes old segments, which a fence or a mark would prevent."""
    oldest = min(glob.glob(f"{data}/pg_wal/0*"))
    sh("psql -c 'select pg_switch_wal()' -c checkpoint -c 'select pg_switch_wal()' -c checkpoint")
    assert not os.path.exists(oldest)


def postgres(_):
    os.environ["PATH"] = ":".join(glob.glob("/usr/lib/postgresql/*/bin") + [os.environ["PATH"]])
    os.environ.update(PGHOST="127.0.0.1", PGUSER="nobody", PGDATABASE="postgres")
    service, data = Author(NOBODY, "postgres"), os.path.abspath("postgres/pg")
    sh(f"install -d -o {NOBODY} mnt/pg; install -o {NOBODY} /dev/null /var/log/lumeofs/pg.log")
    for options, log in ("", "/var/log/lumeofs/pg.log"), ("sole_writer", f"{data}/log"):
        mount = Mount("postgres", options)
        if is_first := not os.listdir(data):
            service.sh("/", f"initdb --data-checksums --no-locale {data}")
        service.sh("/", f"pg_ctl start -D {data} -l {log} -o \"-k '' -c shared_buffers=8MB\"")
        if is_first:
            sh("pgbench -i && psql -c 'create extension amcheck'")
        sh("pgbench -n -t1")
        server = Path(data, "postmaster.pid").read_text().split()[0]
        for _ in range(2):
            assert any(kill_under_load(mount) for _ in range(10)), "no kill has lost anything"
            recycles_wal("mnt/pg")
            assert not service.is_fenced(mount)
        assert Path(data, "postmaster.pid").read_text().split()[0] == server
        sh("pg_amcheck --heapallindexed")
        service.sh("/", f"pg_ctl stop -D {data}")
        sh("pg_checksums mnt/pg; lumeofs sync --accept-loss postgres")
        mount.unmount()
    return "it recovers four times, keeps all commits and recycles its WAL"
