# SPDX-License-Identifier: Apache-2.0
"""Ordinary commands that destroy or publish data, and what each may leave after a client's crash.

A job prints a line for each step. After the line `ready` it is in no call, and waits for a line."""
import errno
import gzip
import io
import os
import random
import re
import shlex
import sqlite3
import subprocess
import tarfile
from contextlib import closing
from pathlib import Path

# Stored with the metadata, or in a chunk.
SIZES = (100, 3_000, 20_000, 150_000)
FILES = {f"{number // 4}/{number}": random.Random(number).randbytes(SIZES[number % len(SIZES)])
         for number in range(8)}
OLD, NEW = FILES["0/3"], FILES["1/7"]
MISSING, INCOMPLETE = "missing", "fails to open"
PAUSE = "echo ready; read line || :"
# It checks each write, and leaves the close of its output to its exit, as most programs do.
PRODUCER = """import os, sys
data = open(sys.argv[1], "rb").read()
for part in data[:len(data) // 2], data[len(data) // 2:]:
    os.fsync(1)
    while part:
        part = part[os.write(1, part):]
    os.write(2, b"written\\n")
os.write(2, b"ready\\n")
os.read(0, 1)"""
# Like a service, it opens the database again after an error. SQLite calls a failed read corruption.
BOOKKEEPER = """import os, sqlite3, sys
database, errors = None, 0
for row in range(int(sys.argv[1]) + 4):
    if row >= int(sys.argv[1]) and database:
        break
    try:
        database = database or sqlite3.connect("db", timeout=120, isolation_level=None)
        database.execute("create table if not exists paid(id, receipt)")
        database.execute("insert into paid values(?, randomblob(5000))", (row,))
        print(f"committed {row}\\nready", flush=True)
        os.read(0, 1)
    except sqlite3.DatabaseError as error:
        print(repr(error), flush=True)
        if database:
            database.close()
        database, errors = None, errors + 1
sys.exit(errors > 3)"""
GIT = "git -c user.name=A -c user.email=a@b -c gc.auto=0 -c maintenance.auto=false"


def python(program, argument):
    return f"/usr/bin/python3 -IS -c {shlex.quote(program)} {argument}"


def replacement(program, argument):
    return python(program, argument) + " >new; mv new data"


def prepare_inputs():
    for name, data in FILES.items():
        Path("inputs", name).parent.mkdir(parents=True, exist_ok=True)
        Path("inputs", name).write_bytes(data)
    os.environ["INPUTS"] = os.path.abspath("inputs")


def read(path):
    try:
        file = open(path, "rb")
    except OSError as error:
        return {errno.ENOENT: MISSING, errno.EIO: INCOMPLETE}[error.errno]
    with file:
        return file.read()


def described(found):
    return found if isinstance(found, str) else f"{len(found)} bytes"


def is_whole(tree):
    return all(read(tree / name) == data for name, data in FILES.items())


class Job:
    """`prepare` makes the inputs, which are then synced. `place` is on another mount."""
    prepare = "cp -r $INPUTS source"
    steps, pauses = len(FILES), 1
    recovers_alone = False

    def __init__(self, place):
        self.place, self.output = place, ""

    def has_gap(self):
        """Whether something that was acknowledged before the pause is not there."""
        return False

    def check_kept(self, copy_of):
        for name, data in FILES.items():
            source, copy = read(self.place / "source" / name), copy_of(name)
            assert data in (source, copy), (
                f"{name} is lost: source {described(source)}, copy {described(copy)}")


class CopyAndRemove(Job):
    script = f"stdbuf -oL cp -rv source copy; {PAUSE}; stdbuf -oL rm -rv source"
    steps = 2 * len(FILES)

    def check(self):
        self.check_kept(lambda name: read(self.place / "copy" / name))

    def has_gap(self):
        return not is_whole(self.place / "copy")

    def is_done(self):
        return not self.has_gap() and not (self.place / "source").exists()


class Replace(Job):
    prepare = "cp $INPUTS/0/3 data"
    script = replacement(PRODUCER, "$INPUTS/1/7")
    steps = 2

    def check(self):
        found = read(self.place / "data")
        assert found in (OLD, NEW), f"data is published short: {described(found)}"

    def has_gap(self):
        return read(self.place / "new") not in (NEW, MISSING)

    def is_done(self):
        return read(self.place / "data") == NEW


class PublishTree(Job):
    prepare = "mkdir release"
    script = f"mkdir staged; stdbuf -oL cp -rv $INPUTS/. staged; {PAUSE}; mv -T staged release"

    def check(self):
        assert not os.listdir(self.place / "release") or self.is_done(), "the release has gaps"

    def has_gap(self):
        return not self.is_done() and not is_whole(self.place / "staged")

    def is_done(self):
        return is_whole(self.place / "release")


class Gzip(Job):
    script = f"gzip -1rv source; {PAUSE}"

    def unpacked(self, name):
        packed = read(self.place / "source" / f"{name}.gz")
        try:
            return packed if isinstance(packed, str) else gzip.decompress(packed)
        except EOFError:
            return "short"

    def check(self):
        self.check_kept(self.unpacked)

    def is_done(self):
        return all(self.unpacked(name) == data and not (self.place / "source" / name).exists()
                   for name, data in FILES.items())


class Rsync(Job):
    script = f"rsync -av --outbuf=L --remove-source-files source/ copy; {PAUSE}"

    def check(self):
        self.check_kept(lambda name: read(self.place / "copy" / name))
        for name, data in FILES.items():
            found = read(self.place / "copy" / name)
            assert found in (data, MISSING, INCOMPLETE), (
                f"{name} is published short: {described(found)}")

    def is_done(self):
        return is_whole(self.place / "copy") and not any(
            (self.place / "source" / name).exists() for name in FILES)


class GitCommit(Job):
    prepare = f"git init -q --template=; cp $INPUTS/0/3 first; git add first; {GIT} commit -qm 1"
    script = f"""cp -r $INPUTS/. .; stdbuf -oL git add -v .; {PAUSE}
                 GIT_TRACE=1 {GIT} commit -qm 2; {PAUSE}"""
    steps, pauses = len(FILES) + 1, 2

    def committed(self):
        owner = self.place.stat().st_uid
        archive = subprocess.check_output(["git", "archive", "HEAD"], cwd=self.place, user=owner,
                                          env={"PATH": os.environ["PATH"]})
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            return {one.name: tar.extractfile(one).read() for one in tar if one.isfile()}

    def check(self):
        assert self.committed() in ({"first": OLD}, {"first": OLD, **FILES}), "HEAD is damaged"

    def is_done(self):
        return len(self.committed()) > 1


class Sqlite(Job):
    prepare = ":"
    steps = pauses = 6
    script = python(BOOKKEEPER, steps + 4)
    recovers_alone = True

    def reported(self):
        return set(map(int, re.findall(r"^committed (\d+)", self.output, re.M)))

    def check(self):
        with closing(sqlite3.connect(self.place / "db", timeout=120)) as database:
            assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
            rows = {row for row, in database.execute("select id from paid")}
        assert self.reported() <= rows, f"the commits {self.reported() - rows} are lost"

    def is_done(self):
        return max(self.reported(), default=0) >= self.steps + 3


JOBS = (Replace, CopyAndRemove, Sqlite, PublishTree, Gzip, Rsync, GitCommit)
