# SPDX-License-Identifier: Apache-2.0
"""Runs LumeoFS on the rig, by default with the programs in $LUMEO_BIN or those of this tree."""

import os
from pathlib import Path

from tests.support.cluster.daemons import Cluster
from tests.support.cluster.processes import resident_bytes, run

from ..prerequisites import BUILD_BIN
from .hardware import Rig
from .settings import Software
from .system import System

LUMEO_BIN = Path(os.environ.get("LUMEO_BIN") or BUILD_BIN).resolve()
PROGRAMS = ["lumeofs", "lumeofs-metad", "lumeofs-chunkd", "lumeofs-fuse"]


class LumeoFS(System):
    """A metad on each of the first three storage hosts, and a chunkd on all of them."""

    def __init__(self, rig: Rig, software: Software, programs: Path = LUMEO_BIN) -> None:
        etc = rig.directory / "etc" if software.tls else None
        self.cluster = Cluster(rig.servers[0], programs, etc)
        super().__init__(rig, software)

    def start_servers(self) -> None:
        for host in self.rig.servers[:3]:
            directory = self.rig.make_metadata_directory(host)
            self.cluster.add_metad(f"{host.name}-metad", host, directory)
        for host in self.rig.servers:
            disks = [disk.path for disk in host.disks]
            self.cluster.add_chunkd(f"{host.name}-chunkd", host, *disks)
        self.cluster.start()
        self.key = self.cluster.create_key("rig", "--root")

    def mount_command(self, path: Path) -> list[object]:
        return self.cluster.mount_command(path, f"key_file={self.key},allow_other")

    def drain(self) -> None:
        for host, path in zip(self.rig.clients, self.mounts):
            with host.entered():
                run(self.cluster.programs / "lumeofs", "sync", path)

    def start_copying(self) -> None:
        self.admin("node", "decommission", self.cluster.chunkds[-1].node)

    def admin(self, *arguments: object) -> str:
        """Runs `lumeofs` as the administrator, on the first server."""
        return self.cluster.admin(*arguments)

    def metadata_memory(self) -> list[int]:
        return [resident_bytes(metad.pid(), "RssAnon") for metad in self.cluster.metads]

    def incidents(self) -> dict[str, int]:
        logs = "".join(metad.log.read_text() for metad in self.cluster.metads)
        return {
            "elections": logs.count("election won"),
            "replicas dropped": logs.count("lost members, 2 of 3"),
            "chunkds declared down": logs.count("NODE_DOWN: datanode"),
        }
