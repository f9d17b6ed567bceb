# SPDX-License-Identifier: Apache-2.0
"""Owns the processes, mounts and files of one run, and removes them when the run ends."""

import os
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from tests.support.cluster.processes import LIBC, Supervisor, children, run, wait_until

MNT_DETACH = 2


def remove_mount_point(path: Path) -> None:
    LIBC.umount2(bytes(path), MNT_DETACH)  # fails if nothing is mounted any more
    if path.is_dir():
        path.rmdir()
    else:
        path.unlink()


def tree_ticks(pid: int) -> int:
    """Processor time of a process and its running descendants, such as a mount under its guard."""
    with suppress(FileNotFoundError, ProcessLookupError):
        row = Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()
        return int(row[11]) + int(row[12]) + sum(map(tree_ticks, children(pid)))
    return 0


class Sandbox(Supervisor):
    def __init__(self) -> None:
        super().__init__(Path(tempfile.mkdtemp(prefix="rig-")))
        self.grouping = {"process_group": 0}
        self.callback(remove_mount_point, self.directory)

    def keep_in_memory(self) -> None:
        """So that logs never wait for a disk. Call it while the directory is empty."""
        run("mount", "-t", "tmpfs", "-o", "mode=700", "rig", self.directory)

    def wait_for_startup(self, condition: Callable[[], object], what: str) -> None:
        """Like wait_until, but reports a failed program at once, with the end of its log."""

        def is_ready() -> object:
            for process in self.processes:
                if process.poll():
                    raise self.exit_error(process)
            return condition()

        wait_until(is_ready, what)

    def make_mount_point(self, name: str) -> Path:
        path = self.directory / name
        path.mkdir()
        self.callback(remove_mount_point, path)
        return path

    def processor_seconds(self) -> float:
        """Processor time of this program and its daemons, excluding kernel threads."""
        ticks = sum(tree_ticks(one.pid) for one in self.processes if one.poll() is None)
        return ticks / os.sysconf("SC_CLK_TCK") + sum(os.times()[:4])
