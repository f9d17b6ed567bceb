# SPDX-License-Identifier: Apache-2.0
"""Runs Debian's GlusterFS on the rig, with the settings that its administration guide advises."""

import shutil
from pathlib import Path

from tests.support.cluster.processes import run

from .disk import Disk
from .network import RigHost
from .settings import Hardware
from .system import REPLICAS, System

PACKAGES = {
    "glusterd": "glusterfs-server",
    "glusterfs": "glusterfs-client",
    "mkfs.xfs": "xfsprogs",
    "openssl": "openssl",
}
VOLUME = "rig"
# glusterd and its bricks use fixed paths, so each host gets its own copy of these directories.
PRIVATE_DIRECTORIES = {"run": "/run", "state": "/var/lib/glusterd", "log": "/var/log/glusterfs"}


class GlusterFS(System):
    """A glusterd on each storage host, and a distributed replicated volume of one brick a disk."""

    @staticmethod
    def obstacle(hardware: Hardware) -> str:
        if hardware.servers * hardware.disks % REPLICAS:
            return f"the total number of disks must be a multiple of {REPLICAS}"
        return ""

    def start_servers(self) -> None:
        servers = self.rig.servers
        if self.software.mount_options:  # as mount.glusterfs translates them
            self.mount_options = [f"--{one}" for one in self.software.mount_options.split(",")]
        for disk in self.rig.disks if self.rig.hardware.disk_ms else []:
            self._format(disk)
        for host in servers:
            self._start_glusterd(host)
        self.rig.wait_for_startup(
            lambda: all(host.run("ss -Hlnt sport 24007") for host in servers), "the glusterds"
        )
        for host in servers[1:]:
            self._gluster("peer", "probe", host.address)
        self.rig.wait_for_startup(self._peers_have_joined, "the peers")
        self._create_volume()

    def mount_command(self, path: Path) -> list[object]:
        host = self.rig.clients[self.mounts.index(path)]
        # A client reads only from one brick if that brick has the client's host name.
        return [
            *host.with_hostname(), "glusterfs", "--no-daemon", f"--log-file={path}.log",
            f"--volfile-server={self.rig.servers[0].address}", f"--volfile-id={VOLUME}", path,
        ]

    def mount(self) -> None:
        for process in self.mount_processes:  # an unmounted client exits with a failure status
            self.rig.processes.remove(process)
        super().mount()
        self.rig.wait_for_startup(lambda: all(map(self._has_all_bricks, self.mounts)), "the bricks")

    def _format(self, disk: Disk) -> None:
        device = self.rig.take_device(disk)
        run("mkfs.xfs", "-f", "-K", "-i", "size=512", "-n", "size=8192", device)
        run("mount", "-o", "inode64,noatime", device, disk.path)

    def _home(self, host: RigHost) -> Path:
        return self.rig.directory / f"{host.name}-gluster"

    def _start_glusterd(self, host: RigHost) -> None:
        """The bricks detach from glusterd. Its PID namespace ends them together with it."""
        home = self._home(host)
        for name in PRIVATE_DIRECTORIES:
            (home / name).mkdir(parents=True)
        shutil.copytree("/var/lib/glusterd/groups", home / "state/groups")
        binds = [f'mount --bind "$0/{name}" {path}' for name, path in PRIVATE_DIRECTORIES.items()]
        script = " && ".join([*binds, 'exec glusterd --no-daemon --log-file="$0d.log"'])
        host.start(
            f"{host.name}-glusterd", *host.with_hostname(),
            "unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", script, home,
        )

    def _gluster(self, *arguments: object) -> str:
        host = self.rig.servers[0]
        home = self._home(host)
        options = [f"--glusterd-sock={home}/run/glusterd.socket", f"--log-file={home}.log"]
        with host.entered():
            return run("gluster", "--mode=script", *options, *arguments)

    def _peers_have_joined(self) -> bool:
        joined = self._gluster("peer", "status").count("Peer in Cluster (Connected)")
        return joined == len(self.rig.servers) - 1

    def _create_volume(self) -> None:
        bricks = [  # consecutive bricks form a replica set
            f"{host.address}:{host.disks[number].path}/brick"
            for number in range(self.rig.hardware.disks) for host in self.rig.servers
        ]
        self._gluster("volume", "create", VOLUME, "replica", REPLICAS, *bricks, "force")
        self._gluster("volume", "set", VOLUME, "group", "metadata-cache")
        if self.software.tls:
            self._enable_tls()
        self._gluster("volume", "start", VOLUME)

    def _enable_tls(self) -> None:
        key, certificate = self.rig.directory / "gluster.key", self.rig.directory / "gluster.pem"
        request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=rig".split()
        run("openssl", *request, "-keyout", key, "-out", certificate)
        self._gluster(
            "volume", "set", VOLUME, "client.ssl", "on", "server.ssl", "on",
            "ssl.private-key", key, "ssl.own-cert", certificate, "ssl.ca-list", certificate,
        )

    def _has_all_bricks(self, mount: Path) -> bool:
        """A client that misses a brick would write only two replicas."""
        states = (mount / ".meta/graphs/active").glob(f"{VOLUME}-client-*/private")
        return sum("connected = 1" in state.read_text() for state in states) == len(self.rig.disks)
