# SPDX-License-Identifier: Apache-2.0
"""A service that saves its state again and again, and does nothing about an error but retry."""
import errno
import random
import time
from contextlib import suppress

from content import fresh
from lab import sh
from load import TRASH_SECONDS
from machines import PATIENCE_SECONDS, Interrupted
from states import Mismatch, data_of
from users import acting_as
from worker import Worker

FIRST_UID, STATE_BYTES = 3000, 128 << 10


class Service(Worker):
    """Writes `state.tmp`, closes it and renames it. Another host reads the result each time.
    It stays the same author throughout, so no restart lifts a fence."""

    def __init__(self, machine):
        super().__init__(f"service{machine.number}", rest=1)
        self.machine, self.site, self.uid = machine, machine.site, FIRST_UID + machine.number
        self.dice = random.Random(random.getrandbits(64))
        self.saved_at, self.refused_at = time.monotonic(), 0
        self.possible = []  # the last state that was saved, and those interrupted since
        home = self.home(machine)
        sh(f"""install -d -o {self.uid} -g {self.uid} {home}; lumeofs sync {home}
               lumeofs trash time /{self.name} {TRASH_SECONDS}s""")

    def home(self, machine):
        return machine.mount.point / self.name

    def step(self):
        with self.operation("attempts of services"), acting_as(self.uid), suppress(Interrupted):
            self.save()
            self.verify(self.site.pick(self.dice, avoided=self.machine))
        assert time.monotonic() - self.saved_at < PATIENCE_SECONDS, "it does not recover"

    def save(self):
        content, home = fresh(self.dice, STATE_BYTES), self.home(self.machine)
        began, was_full = time.monotonic(), self.site.may_be_full
        try:
            with self.machine.in_use():
                (home / "state.tmp").write_bytes(data_of(content))
                (home / "state.tmp").rename(home / "state")
        except Interrupted:
            self.possible.append(content)
        except OSError as error:
            if error.errno != errno.ENOSPC or not (was_full or self.site.may_be_full):
                raise
            self.refused_at = began
            self.counts["states refused by a full cluster"] += 1
        else:
            self.possible, self.saved_at = [content], began
            self.counts["states saved"] += 1

    def verify(self, reader):
        with reader.in_use():
            found = (self.home(reader) / "state").read_bytes()
        if found not in map(data_of, self.possible):
            raise Mismatch(f"{self.name} on {reader.name}: {len(found)} bytes of a wrong state")
        self.counts["states verified"] += 1
