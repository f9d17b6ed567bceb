# SPDX-License-Identifier: Apache-2.0
"""Starts the file systems to measure, each in a network namespace of its own."""

import json
from abc import ABC, abstractmethod
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.cluster.network import Namespace
from tests.support.cluster.processes import children, run, wait_until

from ..prerequisites import BUILD_BIN
from ..rig.sandbox import Sandbox, remove_mount_point

Roles = dict[str, list[int]]  # the processes of "leader", "mount" and "other servers"


class System(ABC):
    def __init__(self, sandbox: Sandbox, disk: Path) -> None:
        self.directory = Path(sandbox.enter_context(TemporaryDirectory(prefix="commit-", dir=disk)))
        self.mount = self.directory / "mount"
        self.mount.mkdir()
        sandbox.callback(remove_mount_point, self.mount)
        self.network = Namespace(sandbox)

    @abstractmethod
    def roles(self) -> Roles:
        """The running processes."""

    def age_directories(self) -> None:
        """Makes each later change in the present directories wait for a commit."""


class Floor(System):
    def __init__(self, sandbox: Sandbox, disk: Path) -> None:
        super().__init__(sandbox, disk)
        self.pid = self.network.start("floor", BUILD_BIN / "empty_fs", self.mount, disk).pid
        sandbox.callback(sandbox.log_paths[self.pid].unlink)
        sandbox.wait_for_startup(self.mount.is_mount, "the empty file system")

    def roles(self) -> Roles:
        (leader,) = children(self.pid)
        return {"leader": [leader], "mount": [self.pid], "other servers": children(leader)}


class Cluster(System):
    """Three metads and three chunkds, with TLS."""

    def __init__(self, sandbox: Sandbox, disk: Path, programs: Path) -> None:
        super().__init__(sandbox, disk)
        self.programs, self.data = programs, self.directory / "cluster"
        sandbox.callback(self._stop)
        self._start()

    def roles(self) -> Roles:
        status = json.loads(self._dev("status", "--json"))
        servers = {daemon["name"]: daemon["pid"] for daemon in status["daemons"]}
        leader, guard = servers.pop(status["leader"]), status["mount"]["pid"]
        mount = [guard, *children(guard)]
        return {"leader": [leader], "mount": mount, "other servers": list(servers.values())}

    def age_directories(self) -> None:
        executable = Path(f"/proc/{self.roles()['mount'][0]}/exe")
        run("umount", "--internal-only", self.mount)
        self.mount.rmdir()  # also detaches clones of the mount in other mount namespaces
        self.mount.mkdir()
        wait_until(lambda: not executable.exists(), "the end of the mount")
        self._start()

    def _start(self) -> None:
        self._dev("up", "--secure", "--mount", self.mount)

    def _stop(self) -> None:
        if (self.data / "cluster.json").exists():
            self._dev("down")

    def _dev(self, *arguments: object) -> str:
        with self.network.entered():
            return run(self.programs / "lumeofs", "dev", *arguments, "--dir", self.data)
