# SPDX-License-Identifier: Apache-2.0
"""The interface of a file system under test. Each runs with three replicas."""

from __future__ import annotations

import os
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path

from tests.support.cluster.processes import run, stop

from .hardware import Rig
from .settings import Hardware, Software

REPLICAS = 3


class System(ABC):
    fsync_reaches_disks = True

    def __init__(self, rig: Rig, software: Software) -> None:
        self.rig, self.software = rig, software
        self.mount_options = ["-o", software.mount_options] if software.mount_options else []
        self.mounts: list[Path] = []
        self.mount_processes: list[subprocess.Popen[str]] = []
        self.start_servers()
        self.mounts = [rig.make_mount_point(f"{host.name}-mount") for host in rig.clients]
        self.mount()
        self.configure()

    @staticmethod
    def obstacle(hardware: Hardware) -> str:
        """The reason why the system cannot run on this hardware, if any."""
        return ""

    @abstractmethod
    def start_servers(self) -> None:
        """Starts the daemons, and returns when clients can mount."""

    @abstractmethod
    def mount_command(self, path: Path) -> list[object]:
        """The command that serves a mount in the foreground."""

    def configure(self) -> None:
        """Applies settings that need a mount."""

    def drain(self) -> None:
        """Waits until the servers have all changes that the mounts have buffered."""

    def start_copying(self) -> None:
        """Starts to copy the replicas of the last server to the others."""
        raise RuntimeError("this scenario needs --system lumeofs")

    def metadata_memory(self) -> list[int]:
        """The resident anonymous memory of each metadata server, in bytes."""
        raise RuntimeError("this scenario needs --system lumeofs")

    def incidents(self) -> dict[str, int]:
        """Counts of log messages that a healthy cluster does not write."""
        return {}

    def mount(self) -> None:
        self.mount_processes = [
            host.start(f"{host.name}-mount", *self.mount_command(path), *self.mount_options)
            for host, path in zip(self.rig.clients, self.mounts)
        ]
        self.rig.wait_for_startup(lambda: all(map(os.path.ismount, self.mounts)), "the mounts")

    def abort_mounts(self) -> None:
        """Fails all pending calls."""
        for process in self.mount_processes:
            stop(process)

    def remount(self) -> None:
        self.drain()
        for path in self.mounts:
            run("umount", "--internal-only", path)
            path.rmdir()  # also detaches clones of the mount in other mount namespaces
            path.mkdir()
        for process in self.mount_processes:
            process.wait(60)
        self.mount()

    def make_cold(self) -> None:
        """Empties the caches of the mounts, and the page caches of slow disks."""
        self.remount()
        for disk in self.rig.disks:
            disk.evict()
