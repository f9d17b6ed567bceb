# SPDX-License-Identifier: Apache-2.0
"""Whoever counts on a lock that was taken away changes nothing. Bystanders go on."""
import fcntl
import os
import signal
import subprocess

from lab import sh

# Each says a line when it has the lock, and tries to write when it is given one.
THEN = "echo; read go; echo lost > data"
FORKS = """import fcntl, os
fcntl.flock(os.dup2(os.open("lock", os.O_RDONLY), 9), fcntl.LOCK_EX)
os.fork() or os.execlp("sh", "sh", "-c", os.environ["THEN"])"""
# The parent goes on while the child that took the lock lives.
SHARES = """import fcntl, os, subprocess
lock, (locked, tell), (ended, end) = os.open("lock", os.O_RDONLY), os.pipe(), os.pipe()
if not os.fork():
    fcntl.flock(lock, fcntl.LOCK_EX); os.close(end); os.write(tell, b"."); os.read(ended, 1)
else: os.read(locked, 1); subprocess.run(os.environ["THEN"], shell=True)"""
IN_TRANSACTION = """import sqlite3
database = sqlite3.connect("host0/db", isolation_level=None)
database.executescript("pragma journal_mode=wal; create table t(x); begin immediate")
print(flush=True); input(); database.close()"""
HOLDERS = ('flock lock sh -c "$THEN"', f"exec 9>lock; flock 9; {THEN}", f"(flock 9; {THEN}) 9>lock",
           f"exec 9>lock 3<&0; flock 9; ({THEN}) <&3 &", f"python3 -c '{FORKS}'",
           f"python3 -c '{SHARES}'")


def lost_locks():
    for command in HOLDERS:
        with subprocess.Popen(["bash", "-c", command], cwd="host0", text=True,
                              env={**os.environ, "THEN": THEN}, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as holder:
            holder.stdout.readline()
            sh("lumeofs client break /lock; cd host0; (flock 9; echo next > data) 9>lock")
            sh("exec 8<host1/lock; echo bystander > host0/other")
            assert "Input/output error" in holder.communicate("\n")[0], command
        sh("cat host1/data", "^next$")
    # A lock outlives the name of its file.
    with open("host0/gone", "w") as gone:
        fcntl.flock(gone, fcntl.LOCK_EX)
        inode = os.fstat(gone.fileno()).st_ino
        os.unlink("host1/gone")
        sh(f"! lumeofs client break {inode} --host nope 2>&1", "not on the host 'nope'")
        sh(f"lumeofs client break 'inode {inode}'", f"inode {inode} +broken")
    # SQLite locks a second file.
    with subprocess.Popen(["python3", "-c", IN_TRANSACTION], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as database:
        database.stdout.readline()
        sh("lumeofs client break /db", "(?s)/db +broken.*still hold(.*/db-shm +holds){3}")
        sh("lumeofs client break /db-shm; sqlite3 host1/db 'insert into t values(1)'")
        database.communicate(b"\n")
        assert database.returncode == -signal.SIGKILL  # U6
    print(f"ok lost locks: {len(HOLDERS)} kinds of holders")
