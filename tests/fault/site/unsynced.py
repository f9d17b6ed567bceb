# SPDX-License-Identifier: Apache-2.0
"""Changes that have returned from memory when a fault strikes, and their verification."""
import random
import shutil

from content import MIB, fresh
from states import data_of, differences, expect, read_tree
from worker import Worker

CLOSED_FILES = 4


class Unsynced(Worker):
    """Leaves closed files in a private directory, and a file that stays open.
    Once it is stopped, the survivor must see them all.

    It has descriptors of its own, because a command that inherits the file would flush it."""

    def __init__(self, writer):
        super().__init__("unsynced", rest=0.05)
        self.writer, self.failures = writer, writer.failures
        dice = random.Random(random.getrandbits(64))
        self.model = {name: fresh(dice, dice.randrange(1, MIB // 4))
                      for name in [*map(str, range(CLOSED_FILES)), "open"]}

    def directory(self, machine):
        return machine.scratch / "unsynced"

    def setup(self):
        *closed, (last, last_content) = self.model.items()
        with self.operation("write"):
            (directory := self.directory(self.writer)).mkdir()
            for name, content in closed:
                (directory / name).write_bytes(data_of(content))
            self.file = open(directory / last, "wb")
            self.file.write(data_of(last_content))
            self.file.flush()

    def step(self):
        pass

    def finish(self):
        directory = self.directory(self.writer.site.survivor)
        with self.operation("verify"):
            expect(f"the changes in the memory of {self.writer.name}",
                   differences(read_tree(directory), self.model))
            try:
                self.file.close()
            except OSError:
                if self.writer.failures == self.failures:
                    raise
            shutil.rmtree(directory)
