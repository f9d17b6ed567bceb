# SPDX-License-Identifier: Apache-2.0
"""Runs Debian's MooseFS 3 on the rig, at the same scheduling priority as LumeoFS."""

import os
from pathlib import Path

from tests.support.cluster.processes import run

from .network import RigHost
from .system import System

PACKAGES = {
    "mfsmaster": "moosefs-master",
    "mfschunkserver": "moosefs-chunkserver",
    "mfsmount": "moosefs-client",
}


class MooseFS(System):
    """A master on the first storage host, and a chunkserver on all of them."""

    fsync_reaches_disks = False

    def start_servers(self) -> None:
        self.master = self.rig.servers[0]
        directory = self.rig.make_metadata_directory(self.master)
        (directory / "metadata.mfs").write_text("MFSM NEW")
        exports = directory / "exports"
        exports.write_text("* / rw,alldirs,admin,maproot=0:0\n")
        self._start(self.master, "mfsmaster", DATA_PATH=directory, EXPORTS_FILENAME=exports)
        self.rig.wait_for_startup(lambda: self.master.run("ss -Hlnt sport 9421"), "the master")
        for host in self.rig.servers:
            disks = self.rig.directory / host.name / "disks"
            disks.parent.mkdir()
            disks.write_text("".join(f"{disk.path}\n" for disk in host.disks))
            paths = {"DATA_PATH": disks.parent, "HDD_CONF_FILENAME": disks}
            self._start(host, "mfschunkserver", MASTER_HOST=self.master.address, **paths)

    def _start(self, host: RigHost, daemon: str, **settings: object) -> None:
        settings |= {"WORKING_USER": "root", "WORKING_GROUP": "root"}
        settings |= {"NICE_LEVEL": os.nice(0), "DISABLE_OOM_KILLER": 0}
        config = self.rig.directory / f"{host.name}-{daemon}.cfg"
        config.write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))
        host.start(config.stem, daemon, "-f", "-c", config, "start")

    def mount_command(self, path: Path) -> list[object]:
        return ["mfsmount", path, "-f", "-H", self.master.address, "-o", f"mfsnice={os.nice(0)}"]

    def configure(self) -> None:
        root = self.mounts[0]

        def has_three_replicas() -> bool:
            (root / "probe").write_text("probe")
            replicas = run("mfsfileinfo", root / "probe").count("VALID")
            (root / "probe").unlink()
            return replicas == 3

        with self.rig.clients[0].entered():
            run("mfssetgoal", 3, root)
            run("mfssettrashtime", 0, root)
            self.rig.wait_for_startup(has_three_replicas, "the chunkservers")
