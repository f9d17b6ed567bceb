# SPDX-License-Identifier: Apache-2.0
"""Assembles hosts, links and disks into a cluster.

Bandwidths and disk speeds apply only inside `Rig.limited()`, so that a scenario prepares its
files at full speed.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.cluster.network import Switch
from tests.support.cluster.processes import Supervisor, run, wait_until

from ..prerequisites import BUILD_BIN
from .disk import DISK_BYTES, Disk
from .network import RigHost
from .sandbox import Sandbox
from .settings import Hardware


class Rig(Sandbox):
    def __init__(self, hardware: Hardware) -> None:
        super().__init__()
        self.hardware = hardware

    def build(self) -> None:
        hardware = self.hardware
        self.keep_in_memory()
        self.switch = Switch(self)
        count = hardware.servers + (0 if hardware.local else hardware.clients)
        delayed = hardware.rtt_ms > 0
        self.hosts = [RigHost(self.switch, number + 1, delayed) for number in range(count)]
        self.servers, self.clients = self.hosts[:hardware.servers], self.hosts[-hardware.clients:]
        if taps := [tap for host in self.hosts for tap in host.taps]:
            delay = hardware.rtt_ms / 2e3
            self.switch.start("links", BUILD_BIN / "slow_link", delay, *taps, pass_fds=taps)
        for host in self.servers:
            names = [f"{host.name}-disk{number}" for number in range(hardware.disks)]
            size = hardware.disk_mib << 20
            host.disks = [self.make_disk(name, hardware.disk_ms > 0, size) for name in names]
        self.disks = [disk for host in self.servers for disk in host.disks]

    def make_disk(self, name: str, slow: bool, size: int = DISK_BYTES) -> Disk:
        disk = Disk(self.directory / name)
        disk.emulate(self, slow, size)
        return disk

    def make_metadata_directory(self, host: RigHost) -> Path:
        shared = self.hardware.meta_on_disk
        disk = host.disks[0] if shared else self.make_disk(f"{host.name}-meta", False)
        path = disk.path / "meta"
        path.mkdir()
        return path

    def take_device(self, disk: Disk) -> Path:
        """Unmounts a slow disk, for a system that formats its own devices."""
        device = Path(run("findmnt", "--noheadings", "--output=SOURCE", disk.path).strip())
        run("umount", disk.path)
        run("wipefs", "--all", device)
        return device

    def wait_for_idle_disks(self) -> None:
        def are_idle() -> bool:
            before = sum(disk.totals().bytes_written for disk in self.disks)
            time.sleep(0.6)
            return sum(disk.totals().bytes_written for disk in self.disks) - before < 1e6

        wait_until(are_idle, "idle disks")

    @contextmanager
    def limited(self) -> Iterator[None]:
        self._set_speeds(self.hardware)
        try:
            yield
        finally:
            self._set_speeds(Hardware(disk_mbs=0))

    def _set_speeds(self, speeds: Hardware) -> None:
        for disk in self.disks:
            disk.set_speed(speeds.disk_ms, speeds.disk_mbs)
        for host in self.hosts if self.hardware.mbit else []:
            host.set_bandwidth(speeds.mbit)


class LocalRig(Rig):
    """Hosts without limits, whose disks are directories in `parent`."""

    def __init__(self, parent: Path) -> None:
        super().__init__(Hardware())
        self.parent = parent
        self.grouping = Supervisor.grouping  # a session for each daemon, as under an init system

    def make_disk(self, name: str, slow: bool, size: int = DISK_BYTES) -> Disk:
        return Disk(Path(self.enter_context(TemporaryDirectory("", f"{name}-", self.parent))))
