# SPDX-License-Identifier: Apache-2.0
"""Emulated disks. A slow one is ext4 on a loop device over slow_disk.cc; a fast one is a tmpfs."""

from __future__ import annotations

import fcntl
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from tests.support.cluster.processes import LIBC, checked, opened, run, wait_until

from ..prerequisites import BUILD_BIN
from .sandbox import Sandbox, remove_mount_point

LOOP_CTL_ADD, LOOP_CTL_REMOVE = 0x4C80, 0x4C81
DISK_BYTES = 16 << 30


class DiskTotals(NamedTuple):
    busy_seconds: float = 0
    seeks: float = 0
    bytes_read: float = 0
    bytes_written: float = 0
    zeros_written: float = 0


class Disk:
    """A plain directory, until `emulate` mounts a device there."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.model: subprocess.Popen[str] | None = None

    def emulate(self, sandbox: Sandbox, slow: bool, size: int) -> None:
        source = ["-t", "tmpfs", "-o", f"size={size}", self.path.name]
        if slow:
            source = ["-o", "noatime", self._make_device(sandbox, size)]
        run("mount", *source, sandbox.make_mount_point(self.path.name))

    def _make_device(self, sandbox: Sandbox, size: int) -> str:
        image = self.path.with_suffix(".image")
        image.touch()
        sandbox.callback(remove_mount_point, image)
        program = BUILD_BIN / "slow_disk"
        self.model = sandbox.start(
            "disks", program, image, size, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        sandbox.wait_for_startup(lambda: image.stat().st_size, "the disk model")
        device = sandbox.enter_context(loop_device(image))
        run("mkfs.ext4", "-q", "-E", "nodiscard,assume_storage_prezeroed=1", device)
        return device

    def _control(self, line: str) -> DiskTotals:
        if not (self.model and self.model.stdout):
            return DiskTotals()
        print(line, file=self.model.stdin, flush=True)
        return DiskTotals(*map(float, self.model.stdout.readline().split()))

    def totals(self) -> DiskTotals:
        return self._control("")

    def set_speed(self, access_ms: float, mbs: float) -> None:
        self._control(f"{access_ms / 1e3} {1e-6 / mbs if mbs else 0}")

    def files(self) -> list[Path]:
        return [path for path in self.path.rglob("*") if path.is_file()]

    def sync(self) -> None:
        with opened(self.path) as descriptor:
            checked(LIBC.syncfs(descriptor))

    def evict(self) -> None:
        """Drops the cached pages of this disk's files, and no others."""
        self.sync()
        for path in self.files():
            with suppress(FileNotFoundError), opened(path) as descriptor:
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


@contextmanager
def loop_device(image: Path) -> Iterator[str]:
    """Creates a new device, so that its settings affect no other user of loop devices."""
    number = next(n for n in range(500, 1000) if not os.path.exists(f"/sys/block/loop{n}"))
    device = f"/dev/loop{number}"
    with opened("/dev/loop-control") as control:
        fcntl.ioctl(control, LOOP_CTL_ADD, number)
        try:
            run("losetup", "--direct-io=on", "--sector-size=4096", device, image)
            Path(f"/sys/block/loop{number}/queue/read_ahead_kb").write_text("128")
            try:
                yield device
            finally:
                run("losetup", "--detach", device)
        finally:
            wait_until(lambda: LIBC.ioctl(control, LOOP_CTL_REMOVE, number) >= 0, device, 20)
