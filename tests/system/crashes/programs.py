# SPDX-License-Identifier: Apache-2.0
"""`programs.py NAME SEED [ARGUMENT]` works in the current directory. What it prints and leaves
there depends only on its arguments. No error is caught."""
import fcntl
import mmap
import os
import random
import sqlite3
import sys
import time
import zlib

# Stored with the metadata, or in a chunk.
SIZES = (1, 100, 3_000, 20_000, 150_000)
dice = random.Random(sys.argv[2])


def some_bytes():
    return dice.randbytes(dice.randint(1, dice.choice(SIZES)))


def write(file, data, offset=None):
    written = os.write(file, data) if offset is None else os.pwrite(file, data, offset)
    assert written == len(data), "a short write"


def show(file):
    found = os.fstat(file)
    print(found.st_size, found.st_nlink, zlib.crc32(os.pread(file, found.st_size + 1, 0)))


def steps(count):
    """Most of these calls return from memory. Without a rest, few kills would meet them."""
    for step in range(count):
        yield step
        time.sleep(0.002)


def tree():
    """The input of other jobs, with fixed times."""
    directories, paths = ["tree"], ["tree"]
    os.mkdir("tree")
    for number in range(150):
        paths.append(path := f"{dice.choice(directories)}/{number}")
        if number % 15 == 0:
            os.mkdir(path, dice.choice((0o700, 0o755)))
            directories.append(path)
        elif number % 15 == 2:
            os.link(paths[-2], path)
        elif number % 15 == 3:
            os.symlink(str(number - 1), path)
        else:
            with open(path, "wb") as file:
                file.write(some_bytes())
            os.chmod(path, dice.choice((0o444, 0o600, 0o644, 0o755)))
    for number, path in enumerate(paths):
        os.utime(path, (1e9, 1e9 + number), follow_symlinks=False)


def appends():
    def open_log(name):
        return os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND | modes[name])

    modes = {"plain": 0, "other": 0, "synced": os.O_DSYNC}
    logs = {name: open_log(name) for name in modes}
    for step in steps(300):
        name, = dice.choices(list(logs), (5, 5, 1))
        write(logs[name], some_bytes())
        if (choice := dice.random()) < 0.03:
            os.rename(name, f"{name}.{step}")
        if choice < 0.1:
            os.close(logs[name])
            logs[name] = open_log(name)
        print(os.fstat(logs[name]).st_size)
    for file in logs.values():
        os.close(file)


def shared_appends(writer):
    for step in steps(100):
        with open("log", "ab", buffering=0) as log:
            write(log.fileno(), f"{writer} {step:03} {'x' * dice.randrange(2_000)}\n".encode())


def large_writes():
    """The client reads each into a new buffer. If a kill meets a page fault in that read, the
    kernel fails the request."""
    file, data = os.open("large", os.O_WRONLY | os.O_CREAT), dice.randbytes(400_000)
    for step in range(300):
        start = dice.randrange(100_000)
        write(file, data[start:start + dice.randint(70_000, 300_000)], dice.randrange(100) << 18)
        if step % 20 == 0:
            time.sleep(0.01)
    os.close(file)


def edits():
    """Each call would fail, or have another result, if it ran twice."""
    os.mkdir("0")
    home, names = "0", []
    for step in steps(200):
        new = f"{home}/{step}"
        if len(names) < 4:
            os.close(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL))
            names.append(new)
        name, new = dice.choice(names), new + "b"
        file = os.open(name, os.O_RDWR | (os.O_TRUNC if dice.random() < 0.1 else 0))
        write(file, some_bytes(), dice.randrange(dice.choice(SIZES)))
        match dice.randrange(11):
            case 0:
                os.ftruncate(file, dice.randrange(dice.choice(SIZES)))
            case 1:
                os.posix_fallocate(file, dice.randrange(200_000), dice.choice(SIZES))
            case 2:
                os.fchmod(file, 0o600 | dice.randrange(0o100))
            case 3:
                os.setxattr(file, f"user.{step}", b"value", os.XATTR_CREATE)
            case 4:
                os.link(name, new)
                names.append(new)
            case 5:
                os.rename(name, new)
                names[names.index(name)] = new
            case 6:
                os.unlink(name)
                names.remove(name)
            case 7:
                os.mkdir(home := str(step + 1))
                os.mkdir(f"{home}/empty")
                os.symlink(name, f"{home}/link")
                os.rmdir(f"{home}/empty")
            case 8:
                copy = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
                while os.copy_file_range(file, copy, 1 << 20):
                    pass
                os.close(copy)
            case 9:
                dice.choice((os.fsync, os.fdatasync))(file)
        show(file)
        os.close(file)


def unlinked():
    files, here = [], os.open(".", os.O_RDONLY)
    for step in steps(200):
        if len(files) < 5:
            if is_nameless := dice.random() < 0.3:
                file = os.open(".", os.O_RDWR | os.O_TMPFILE)
            else:
                file = os.open("scratch", os.O_RDWR | os.O_CREAT | os.O_EXCL)
                write(file, some_bytes())
                if dice.random() < 0.5:
                    os.fsync(file)
                os.unlink("scratch")
            files.append((file, is_nameless))
        file, is_nameless = dice.choice(files)
        write(file, some_bytes(), dice.randrange(dice.choice(SIZES)))
        if dice.random() < 0.2:
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        show(file)
        if dice.random() < 0.15:
            if is_nameless:
                os.link(f"/proc/self/fd/{file}", f"kept{step}", dst_dir_fd=here)
            os.close(file)
            files.remove((file, is_nameless))


def mapped():
    for number in range(4):
        file = os.open(f"mapped{number % 3}", os.O_RDWR | os.O_CREAT)
        os.ftruncate(file, size := dice.randint(200_000, 600_000))
        with mmap.mmap(file, size) as mapping:
            for _ in steps(60):
                data = some_bytes()[:30_000]
                offset = dice.randrange(size - len(data))
                if (choice := dice.random()) < 0.2:
                    write(file, data, offset)
                else:
                    mapping[offset:offset + len(data)] = data
                if choice > 0.9:
                    mapping.flush()
                print(zlib.crc32(mapping))
        show(file)
        os.close(file)


def counter(kind):
    """Two of these count together. A lock that fails to exclude repeats or loses a number."""
    lock = {"flock": fcntl.flock, "fcntl": fcntl.lockf}[kind]
    guard = os.open(f"{kind}.lock", os.O_RDWR | os.O_CREAT)
    for _ in steps(40):
        lock(guard, fcntl.LOCK_EX)
        file = os.open(f"{kind}.count", os.O_RDWR | os.O_CREAT)
        line = b"%d\n" % (int(os.read(file, 20) or 0) + 1)
        time.sleep(0.003)
        write(file, line, 0)
        os.close(file)
        with open(f"{kind}.log", "ab") as log:
            log.write(line)
        lock(guard, fcntl.LOCK_UN)
    os.close(guard)


def sqlite(mode):
    """The small cache spills transactions, so that a rollback needs the journal."""
    database = sqlite3.connect("db", isolation_level=None)
    database.executescript(f"""pragma journal_mode = {mode}; pragma cache_size = 5;
        pragma wal_autocheckpoint = 50; create table paid(id integer primary key, receipt)""")
    for _ in steps(40):
        database.execute("begin")
        for _ in range(dice.randint(1, 5)):
            database.execute("replace into paid values(?, ?)",
                             (dice.randrange(50), some_bytes()[:20_000]))
        database.execute("rollback" if dice.random() < 0.2 else "commit")
        print(*database.execute("select count(*), sum(length(receipt)) from paid"))
    assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
    database.close()


PROGRAMS = tree, appends, shared_appends, large_writes, edits, unlinked, mapped, counter, sqlite
{program.__name__: program for program in PROGRAMS}[sys.argv[1]](*sys.argv[3:])
