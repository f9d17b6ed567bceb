# SPDX-License-Identifier: Apache-2.0
"""A user's directory, which is also a bucket: its model, its history and its verification."""
import os
import random
import subprocess
import time
from collections import Counter
from contextlib import contextmanager, suppress

from content import size_of
from gateways import create_access_key
from lab import sh
from machines import HttpsClient, Interrupted
from states import UNPACKING, Change, data_of, differences, expect, read_tree
from tests.support.cluster.processes import LIBC

AUDITOR = 2000  # can read the users' files only through their default ACLs
QUOTA_BYTES = 1 << 30  # the default of users


def set_default_quotas():
    sh(f"""lumeofs quota set --default-user --bytes {QUOTA_BYTES} --inodes 5000
           lumeofs quota set --default-group --bytes {4 * QUOTA_BYTES} --inodes 10000""")


@contextmanager
def acting_as(uid):
    """For this thread's file operations only."""
    group, user = LIBC.setfsgid(uid), LIBC.setfsuid(uid)
    try:
        yield
    finally:
        LIBC.setfsuid(user)
        LIBC.setfsgid(group)


def updated(model, changes):
    """A content of None removes its file."""
    return {name: content for name, content in (model | changes).items() if content is not None}


class User:
    """Belongs to one thread. The thread that verifies snapshots reads and trims `history`."""

    def __init__(self, site, name, uid, policy):
        self.site, self.name, self.uid = site, name, uid
        self.dice, self.counts = random.Random(random.getrandbits(64)), Counter()
        self.history = []  # each change lasts until the next one begins
        self.commit({})
        home = self.home(site.machines[0])
        sh(f"""install -d -o {uid} -g {uid} {home}
               setfacl -dm u::rwx,u:{AUDITOR}:rx,g::-,o::- {home}
               lumeofs sync {home}; lumeofs policy set /users/{name} {policy}""")
        self.key = create_access_key(f"--name {name} --export /users --as {uid}:{uid}")

    def home(self, machine):
        return machine.root / self.name

    def s3(self, machine):
        return HttpsClient(machine, self.key)

    def run(self, *arguments):
        """A `lumeofs` command. The user may lack access to the directories above the programs."""
        with acting_as(0):
            return subprocess.run(["./lumeofs", *arguments], cwd=self.site.programs, user=self.uid,
                                  group=self.uid, extra_groups=[], env={}, capture_output=True,
                                  text=True)

    def commit(self, model):
        self.model, self.pending = model, None
        self.history.append(Change(time.monotonic(), model, model, model))

    @contextmanager
    def changing(self, after, staged=None):
        """The body must return only when the change is durable. See Change for the arguments."""
        self.pending = Change(time.monotonic(), self.model, updated(self.model, staged or {}),
                              updated(self.model, after))
        self.history.append(self.pending)
        yield
        self.commit(self.pending.after)
        self.counts["commits"] += 1

    def read_file(self, machine, name, through_s3):
        with machine.in_use(), acting_as(AUDITOR):
            if through_s3:
                answer = self.s3(machine).call("GET", f"{self.name}/{name}", expect=(200, 404))
                return {name: answer.body} if answer.status == 200 else {}
            try:
                with open(self.home(machine) / name, "rb") as file:
                    data = file.read()
                    if self.dice.random() < 0.5:  # the next reading then meets the disk cache
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                return {name: data}
            except FileNotFoundError:
                os.stat(self.home(machine))  # fails if the mount is gone
                return {}

    def read_all(self, machine):
        with machine.in_use(), acting_as(AUDITOR):
            return read_tree(self.home(machine))

    def verify_file(self, machine, name, through_s3):
        """Also that a removed file is gone."""
        way = "S3" if through_s3 else "a mount"
        model = {name: self.model[name]} if name in self.model else {}
        expect(f"{self.name} through {way} on {machine.name}",
               differences(self.read_file(machine, name, through_s3), model))
        self.counts[f"files verified through {way}"] += 1

    def verify_tree(self, machine):
        expect(f"{self.name} on {machine.name}", differences(self.read_all(machine), self.model))
        self.counts["files verified through a mount"] += len(self.model)

    def verify_bucket_listing(self, machine):
        with machine.in_use():
            answer = self.s3(machine).call("GET", self.name, query={"list-type": 2})
        found = dict(zip(answer.texts("Contents/Key"), map(int, answer.texts("Contents/Size"))))
        sizes = {name: size_of(content) for name, content in self.model.items()}
        expect(f"bucket {self.name} on {machine.name}",
               {name: f"has the size {found.get(name)} instead of {sizes.get(name)}"
                for name, _ in found.items() ^ sizes.items()})

    def settle(self):
        """Verifies the outcome of an interrupted change, and removes its partial results."""
        while change := self.pending:
            self.site.wait_until_fenced()
            machine = self.site.pick(self.dice)
            with suppress(Interrupted):
                reading = self.read_all(machine)
                expect(f"{self.name} after an interruption", change.violations(reading))
                with machine.in_use(), acting_as(self.uid):
                    self._clean_up(machine, change, reading)
                is_applied = not differences(self.read_all(machine), change.after)
                self.commit(change.after if is_applied else change.before)
                self.counts["interrupted changes verified"] += 1
                self.verify_tree(self.site.pick(self.dice, avoided=machine))

    def _clean_up(self, machine, change, reading):
        """Undoes writes and completes removals, so the tree stays in a state of the change."""
        home, s3 = self.home(machine), self.s3(machine)
        for name in sorted(reading.keys() & change.staged_names(), reverse=True):
            if name in change.before and name in change.staged:
                with open(home / name, "r+b") as file:
                    file.write(data_of(change.before[name]))
                    file.truncate()
            else:
                os.unlink(home / name)
        for directory in {UNPACKING, *map(os.path.dirname, change.staged_names())} - {""}:
            with suppress(FileNotFoundError):
                if not os.listdir(home / directory):
                    os.rmdir(home / directory)
        uploads = s3.call("GET", self.name, query={"uploads": ""})
        for key, upload in zip(uploads.texts("Upload/Key"), uploads.texts("Upload/UploadId")):
            s3.call("DELETE", f"{self.name}/{key}", query={"uploadId": upload})
