# SPDX-License-Identifier: Apache-2.0
"""Ways to count in a shared file. Each turn of one adds one for `me`, and yields all counts.

`holding()` is called under the lock, before and after the change. The process may die there.
"""
import contextlib
import fcntl
import mmap
import os
import sqlite3
import struct
import time
from functools import partial

MAX_PROCESSES = 8
COUNTS = struct.Struct(f"{MAX_PROCESSES}q")


def range_lock(command, file, on):
    kind = fcntl.F_WRLCK if on else fcntl.F_UNLCK
    fcntl.fcntl(file, command, struct.pack("hhqqi4x", kind, 0, 0, 0, 0))


def whole_lock(file, on):
    fcntl.flock(file, fcntl.LOCK_EX if on else fcntl.LOCK_UN)


def counted(before, me):
    counts = list(COUNTS.unpack(before or bytes(COUNTS.size)))
    counts[me] += 1
    return COUNTS.pack(*counts)


def in_place(lock, path, me, holding, mapped=False):
    file = os.open(path, os.O_RDWR | os.O_CREAT)
    if mapped:
        os.posix_fallocate(file, 0, 8192)
        memory = mmap.mmap(file, 8192)
    while True:
        lock(file, True)
        now = counted(memory[:COUNTS.size] if mapped else os.pread(file, COUNTS.size, 0), me)
        holding()
        if mapped:
            memory[:COUNTS.size] = now
        else:
            os.pwrite(file, now, 0)
        os.fsync(file)
        holding()
        lock(file, False)
        yield COUNTS.unpack(now)


@contextlib.contextmanager
def dot_lock(path, me):
    """By link(2). A process inherits the lock with which its predecessor has died."""
    own = f"{path}.{me}"
    os.close(os.open(own, os.O_CREAT))
    while os.stat(own).st_nlink == 1:
        try:
            os.link(own, path + ".lock")
        except FileExistsError:
            time.sleep(0.05)
    yield
    os.unlink(path + ".lock")


def mbox(path, me, holding):
    while True:
        with dot_lock(path, me), open(path, "a+b", 0) as box:
            fcntl.lockf(box, fcntl.LOCK_EX)
            size = box.seek(0, os.SEEK_END)
            now = counted(os.pread(box.fileno(), COUNTS.size, max(0, size - COUNTS.size)), me)
            assert sum(COUNTS.unpack(now)) == size / COUNTS.size + 1
            holding()
            box.write(now)
            os.fsync(box)
            holding()
        yield COUNTS.unpack(now)


def dovecot(path, me, holding):
    while True:
        with dot_lock(path, me), open(path, "a+b", 0) as old, open(path + ".new", "wb", 0) as new:
            now = counted(os.pread(old.fileno(), COUNTS.size, 0), me)
            new.write(now)
            os.fsync(new)
            holding()
            os.rename(path + ".new", path)
            holding()
        yield COUNTS.unpack(now)


def sqlite(mode, path, me, holding):
    db = sqlite3.connect(path, timeout=3600, isolation_level=None)
    assert db.execute(f"pragma journal_mode={mode}").fetchone() == (mode,)
    db.execute("create table if not exists t(n integer primary key, counts, filler unique)")
    assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
    while True:
        db.execute("begin immediate")
        last = db.execute("select counts from t order by n desc limit 1").fetchone()
        now = counted(last and last[0], me)
        db.execute("insert into t values (?, ?, randomblob(200))", (sum(COUNTS.unpack(now)), now))
        db.execute("delete from t where n < last_insert_rowid() - 500")
        holding()
        db.execute("commit")
        yield COUNTS.unpack(now)


WAYS = {"flock": partial(in_place, whole_lock),
        "fcntl": partial(in_place, partial(range_lock, fcntl.F_SETLKW)),
        "ofd": partial(in_place, partial(range_lock, fcntl.F_OFD_SETLKW)),
        "mapped": partial(in_place, whole_lock, mapped=True), "mbox": mbox, "dovecot": dovecot,
        **{mode: partial(sqlite, mode)
           for mode in ("delete", "truncate", "persist", "wal", "memory", "off")}}
# On any file system these are damaged by a death during a commit.
WITHOUT_JOURNAL = {"memory", "off"}
