# SPDX-License-Identifier: Apache-2.0
"""Verifies the snapshots that the leader takes by its schedule, without pausing the load.

A snapshot was taken after the last listing without it began, and before the first one with it
ended. Each user's tree must have a state from that time, and must keep it.
The locks outlast the schedule's count, so they decide when a snapshot expires.
Names follow the leader's clock, which steps, so the order is that of their appearance.
"""
import errno
import os
import random
import time
import zlib
from collections import Counter
from contextlib import suppress

from lab import sh
from load import expect_refusal
from machines import PATIENCE_SECONDS, Interrupted
from states import Mismatch, expect, read_tree
from users import AUDITOR, acting_as

EVERY_SECONDS, KEPT, LOCK_SECONDS = 60, 2, 200


class Snapshots:
    def __init__(self, site, users):
        self.site, self.users = site, users
        self.dice, self.counts = random.Random(random.getrandbits(64)), Counter()
        self.listed_at = time.monotonic()
        self.changes = {}  # by snapshot and user: those that it may show
        self.checksums = {}  # by snapshot and user: of each file at the first reading
        self.lock_ends = {}  # by snapshot: the earliest and the latest time
        sh(f"lumeofs snapshot schedule /users --every {EVERY_SECONDS}s --keep {KEPT} "
           f"--lock {LOCK_SECONDS}s")

    def step(self):
        with suppress(Interrupted):
            self.update_list()
            if new := sorted(self.changes.keys() - self.checksums.keys()):
                self.verify_locks()
                for name in [*new, *list(self.checksums)[:1]]:
                    self.verify_unless_expired(name)

    def update_list(self):
        machine, began = self.site.pick(self.dice), time.monotonic()
        with machine.in_use():
            names = set(os.listdir(machine.root / ".snap"))
        for user in self.users:
            while len(user.history) > 1 and user.history[1].began < self.listed_at:
                del user.history[0]
        for name in sorted(names - self.changes.keys()):
            self.changes[name] = {user: list(user.history) for user in self.users}
            self.lock_ends[name] = self.listed_at + LOCK_SECONDS, time.monotonic() + LOCK_SECONDS
        order = list(self.changes)
        for name in [name for name in order if name in names][:-KEPT]:
            if began > self.lock_ends[name][1] + PATIENCE_SECONDS:
                raise Mismatch(f"the snapshot {name} has not expired")
        for name in self.changes.keys() - names:
            if (len(names.intersection(order[order.index(name):])) < KEPT
                    or time.monotonic() < self.lock_ends[name][0]):
                raise Mismatch(f"the snapshot {name} is missing; there are {sorted(names)}")
            del self.changes[name], self.lock_ends[name]
            self.checksums.pop(name, None)
            self.counts["snapshots expired"] += 1
        self.listed_at = began

    def verify_locks(self):
        """Of those that will still be locked after a wait for a failed host."""
        for name, (earliest, _) in self.lock_ends.items():
            if time.monotonic() + LOCK_SECONDS / 2 < earliest:
                path = self.site.survivor.root / ".snap" / name
                expect_refusal(errno.EPERM, os.rmdir, path)
                expect_refusal(errno.EPERM, os.rename, path, path.with_name("renamed"))
                self.counts["snapshot locks verified"] += 1

    def verify_unless_expired(self, name):
        try:
            if name in self.changes:
                self.verify(self.site.pick(self.dice), name)
        except OSError:
            self.update_list()
            if name in self.changes:
                raise

    def verify(self, machine, name):
        checksums = {}
        for user in self.users:
            with machine.in_use(), acting_as(AUDITOR):
                reading = read_tree(machine.root / ".snap" / name / user.name)
            where = f"{user.name} in the snapshot {name} on {machine.name}"
            checksums[user] = {(path, data and zlib.crc32(data)) for path, data in reading.items()}
            if name in self.checksums:
                expect(where, {path: "has changed"
                               for path, _ in checksums[user] ^ self.checksums[name][user]})
            elif all(change.violations(reading) for change in self.changes[name][user]):
                expect(where, min((change.violations(reading)
                                   for change in self.changes[name][user]), key=len))
            self.counts["files verified in snapshots"] += len(reading)
        self.counts["snapshots read again" if name in self.checksums else "snapshots verified"] += 1
        self.checksums[name] = checksums
