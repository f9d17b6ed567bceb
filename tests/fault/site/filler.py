# SPDX-License-Identifier: Apache-2.0
"""Takes all space of the cluster, and what becomes free, until it is stopped."""
import errno
import itertools
import os
import shutil

from content import MIB, pool
from lab import sh
from users import acting_as
from worker import Worker

UID, STEP_BYTES = 2999, 64 * MIB


def lift_quotas_of_filler():
    sh(f"for kind in user group; do lumeofs quota set --$kind {UID} --bytes 1T; done")


class Filler(Worker):
    """It reserves most of the space, which spares the machine's disk, and writes the rest."""

    def __init__(self, machine):
        super().__init__("filler")
        self.directory, self.numbers = machine.scratch / "filler", itertools.count()
        self.reserves = True

    def setup(self):
        # `lumeofs sync` would report the writes that the last filling has lost.
        self.timed("mkdir", sh, f"install -d -o {UID} -g {UID} {self.directory}; "
                                f"sync {self.directory}")

    def step(self):
        if self.reserves:
            self.reserves = self.adds(lambda file: os.posix_fallocate(file.fileno(), 0, STEP_BYTES))
        elif not self.adds(lambda file: file.write(pool())):
            self.stopping.wait(1)

    def adds(self, fill):
        with self.operation("fill"), acting_as(UID):
            try:
                with open(self.directory / str(next(self.numbers)), "wb") as file:
                    fill(file)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                return False
        return True

    def finish(self):
        self.timed("free", shutil.rmtree, self.directory)
