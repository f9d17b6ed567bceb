# SPDX-License-Identifier: Apache-2.0
"""The operations of one user. The set of files is bounded, and each new file has a new name."""
import errno
import itertools
import os
import shutil
import threading
import time
from collections import Counter, deque

from content import MIB, between, fresh, overwritten, size_of
from machines import Interrupted
from states import UNPACKING, Mismatch, data_of
from tests.support.cluster.processes import opened
from users import QUOTA_BYTES, acting_as

TRASH_SECONDS = 120
PROJECTS, FILES_PER_PROJECT = 3, 8
PART_BYTES = 5 * MIB
STRANGER = 2001
UNCACHED_BYTES = 4096  # the metads store such files


def expect_refusal(code, operation, *arguments):
    try:
        operation(*arguments)
    except OSError as error:
        if error.errno != code:
            raise
    else:
        raise Mismatch(f"{operation.__name__}{arguments} did not fail with {errno.errorcode[code]}")


class Load:
    """Small files, changed mostly on the user's own host. Each operation takes a machine."""
    FILES, SLOWDOWN = 60, 1
    WEIGHTS = {"create": 10, "put": 10, "save": 6, "replace_object": 5, "multipart_upload": 1,
               "append": 8, "overwrite": 8, "transactions": 3, "truncate": 3, "rename": 4,
               "unpack": 2, "restore": 2, "exceed_quota": 1, "read_as_stranger": 1,
               "read": 30, "list_bucket": 1, "compare_with_log": 6, "rewrite_cached": 4}

    def __init__(self, user, own_machine, log, rate, rushing):
        self.rate, self.rushing, self.audited = rate, rushing, 0
        self.user, self.own_machine, self.log, self.dice = user, own_machine, log, user.dice
        self.numbers, self.deleted = itertools.count(), deque(maxlen=20)
        self.operations = self.shuffled_rounds()
        self.may_write, self.only_reads = True, threading.Event()

    def shuffled_rounds(self):
        """Each round has the exact weights, so that chance does not look like growth."""
        names = list(Counter(self.WEIGHTS).elements())
        while True:
            yield from self.dice.sample(names, len(names))

    def step(self):
        try:
            if self.may_write:
                self.only_reads.clear()
                self.operate(self.rushing.is_set())
            else:
                self.only_reads.set()
                self.deleted.clear()  # a full cluster purges the trash
                self.read(None)
            if (faults := self.user.site.faults) != self.audited:
                self.user.verify_tree(self.user.site.pick(self.dice))
                self.audited = faults
        except Interrupted:
            self.user.settle()
        self.rushing.wait(self.dice.uniform(0, 2) * self.SLOWDOWN / self.rate)

    def operate(self, is_rushing):
        user, dice, before = self.user, self.dice, self.user.model
        machine = user.site.pick(dice, self.own_machine if dice.random() < 0.8 else None)
        if is_rushing and dice.random() < 0.15:
            operation = "unpack"
        elif len(self.files()) > self.FILES:
            operation = dice.choice(("delete", "delete_object"))
        elif len(self.projects()) > PROJECTS and not is_rushing:
            operation = "remove_project"
        elif len(self.files()) < self.FILES:
            operation = "create"
        else:
            operation = next(self.operations)
        with machine.in_use(), acting_as(user.uid):
            if getattr(self, operation)(machine) is not False:
                user.counts[operation] += 1
        # The other changes stay unread for now: a reader would make their host flush them.
        if dice.random() < 0.3:
            for name in sorted({name for name, _ in before.items() ^ user.model.items()}):
                user.verify_file(user.site.pick(dice, avoided=machine), name, dice.random() < 0.4)

    def files(self):
        return [name for name in self.user.model if "/" not in name]

    def projects(self):
        return list(dict.fromkeys(name.split("/")[0] for name in self.user.model if "/" in name))

    def new_name(self):
        return f"n{next(self.numbers)}"

    def some_file(self):
        """Mostly a recent one, so that the others become cold."""
        return self.dice.choice(self.files()[-10 if self.dice.random() < 0.8 else 0:])

    def verified(self, name):
        """A file is read before its contents go, so that no damage goes with them."""
        self.user.verify_file(self.user.site.pick(self.dice), name, through_s3=False)
        return name

    def small_content(self):
        return fresh(self.dice, int(2 ** self.dice.uniform(8, 18)))

    def new_content(self):
        return self.small_content()

    def path(self, machine, name):
        return self.user.home(machine) / name

    def create(self, machine):
        name, content = self.new_name(), self.new_content()
        with self.user.changing({name: content}, {name: content}):
            self.path(machine, name).write_bytes(data_of(content))

    def save(self, machine):
        name, content = self.verified(self.some_file()), self.new_content()
        with self.user.changing({name: content}, {"saving": content}):
            self.path(machine, "saving").write_bytes(data_of(content))
            self.path(machine, "saving").rename(self.path(machine, name))

    def writing(self, name, offset, content):
        change = {name: overwritten(self.user.model[name], offset, content)}
        return self.user.changing(change, change)

    def append(self, machine):
        name, content = self.some_file(), self.small_content()
        with self.writing(name, size_of(self.user.model[name]), content):
            with open(self.path(machine, name), "ab") as file:
                file.write(data_of(content))

    def some_offset(self, name):
        return self.dice.randint(0, size_of(self.user.model[name]))

    def overwrite(self, machine):
        name, content = self.some_file(), self.small_content()
        self.write_at(machine, name, self.some_offset(name), content)

    def write_at(self, machine, name, offset, content):
        with self.writing(name, offset, content), open(self.path(machine, name), "r+b") as file:
            file.seek(offset)
            file.write(data_of(content))

    def rewrite_cached(self, machine):
        """Another host has the file in its disk cache. The file keeps its inode and size."""
        user, name = self.user, self.some_file()
        reader, size = user.site.pick(self.dice, avoided=machine), size_of(user.model[name])
        if size <= UNCACHED_BYTES or user.run("warmup", self.path(reader, name)).returncode != 0:
            return False
        user.verify_file(reader, name, through_s3=False)
        content = fresh(self.dice, self.dice.randint(1, size))
        offset = self.dice.randint(0, size - size_of(content))
        self.write_at(machine, name, offset, content)
        user.verify_file(reader, name, through_s3=False)

    def transactions(self, machine):
        name = self.some_file()
        with opened(self.path(machine, name), os.O_RDWR) as descriptor:
            for _ in range(5):
                offset, content = self.some_offset(name), fresh(self.dice, 4096)
                with self.writing(name, offset, content):
                    assert os.pwrite(descriptor, data_of(content), offset) == size_of(content)
                    os.fsync(descriptor)

    def truncate(self, machine):
        name = self.verified(self.some_file())
        size = self.some_offset(name)
        with self.user.changing({name: between(self.user.model[name], 0, size)}):
            os.truncate(self.path(machine, name), size)

    def rename(self, machine):
        old, new = self.some_file(), self.new_name()
        with self.user.changing({old: None, new: self.user.model[old]}):
            self.path(machine, old).rename(self.path(machine, new))

    def unpack(self, machine):
        """Fills a private directory, which its rename makes durable."""
        project, contents = self.new_name(), [self.new_content() for _ in range(FILES_PER_PROJECT)]
        after, staged = ({f"{directory}/{number}": one for number, one in enumerate(contents)}
                         for directory in (project, UNPACKING))
        with self.user.changing(after, staged):
            self.path(machine, UNPACKING).mkdir()
            for name, content in staged.items():
                self.path(machine, name).write_bytes(data_of(content))
            self.path(machine, UNPACKING).rename(self.path(machine, project))

    def remove_project(self, machine):
        project = self.projects()[0]
        gone = {self.verified(name): None for name in self.user.model
                if name.startswith(project + "/")}
        with self.user.changing(gone, gone):
            shutil.rmtree(self.path(machine, project))

    def put(self, machine, name=None):
        name, content = name or self.new_name(), self.new_content()
        with self.user.changing({name: content}):
            self.user.s3(machine).call("PUT", f"{self.user.name}/{name}", data_of(content))

    def replace_object(self, machine):
        self.put(machine, self.verified(self.some_file()))

    def multipart_upload(self, machine):
        name, content = self.new_name(), self.new_content()
        s3, key, data = self.user.s3(machine), f"{self.user.name}/{name}", data_of(content)
        with self.user.changing({name: content}):
            upload = s3.start_upload(key)
            s3.complete(key, upload, {
                number: s3.put_part(key, upload, number, data[start:start + PART_BYTES])
                for number, start in enumerate(range(0, len(data), PART_BYTES), 1)})

    def delete(self, machine, through_s3=False):
        name = self.verified(self.dice.choice(self.files()[:self.FILES // 2]))
        entry = name, self.user.model[name], time.monotonic() + TRASH_SECONDS
        with self.user.changing({name: None}):
            if through_s3:
                self.user.s3(machine).call("DELETE", f"{self.user.name}/{name}")
            else:
                self.path(machine, name).unlink()
        self.deleted.append(entry)

    def delete_object(self, machine):
        self.delete(machine, through_s3=True)

    def restore(self, machine):
        while self.deleted and self.deleted[0][-1] < time.monotonic() + TRASH_SECONDS / 4:
            self.deleted.popleft()
        if not self.deleted:
            return False
        name, content, expiry = self.deleted.popleft()
        with self.user.changing({name: content}):
            done = self.user.run("trash", "restore", "--mine", self.path(machine, name))
            if done.returncode != 0 and time.monotonic() > expiry:
                raise Interrupted
            assert done.returncode == 0, f"restore of {name}: {done.stderr}"
        self.verified(name)

    def exceed_quota(self, machine):
        path = self.path(machine, self.some_file())
        with open(path, "r+b") as file:
            expect_refusal(errno.EDQUOT, os.posix_fallocate, file.fileno(), 0, 2 * QUOTA_BYTES)

    def read_as_stranger(self, machine):
        with acting_as(STRANGER):
            expect_refusal(errno.EACCES, open, self.path(machine, self.some_file()))

    def read(self, _machine):
        name = self.dice.choice(list(self.user.model) or ["absent"])
        self.user.verify_file(self.user.site.pick(self.dice), name, self.dice.random() < 0.3)

    def list_bucket(self, machine):
        self.user.verify_bucket_listing(machine)

    def compare_with_log(self, _machine):
        self.log.compare(self.user)


class Archive(Load):
    """A few large files, which rest long enough to be erasure-coded."""
    FILES, SLOWDOWN = 6, 12
    WEIGHTS = {"create": 1, "put": 1, "multipart_upload": 1, "overwrite": 1, "read": 3,
               "compare_with_log": 1}

    def new_content(self):
        return fresh(self.dice, PART_BYTES + self.dice.randrange(MIB))
