# SPDX-License-Identifier: Apache-2.0
"""Runs Debian's CephFS on the rig, with the layout that its documentation advises for hard disks.

The keys are created in advance and the OSDs register themselves, because each call of the ceph
tool takes about a second. There is no manager, which takes no part in I/O.
"""

import base64
import json
import os
import socket
import struct
import uuid
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.cluster.processes import run, wait_until

from .disk import Disk
from .network import RigHost
from .system import REPLICAS, System

PACKAGES = {name: name for name in ("ceph-mon", "ceph-mds", "ceph-osd", "ceph-fuse")}
FILE_BYTES = 8 << 30  # of a sparse file that stands for a fast device
GROUPS_PER_OSD = 100
METADATA_GROUPS = 16
Section = dict[str, object]


class Osd(NamedTuple):
    host: RigHost
    device_class: str
    settings: Section


def ask(admin_socket: Path, command: str) -> Any:
    """Sends a command to a running daemon, like `ceph daemon`."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(60)
        connection.connect(str(admin_socket))
        connection.sendall(json.dumps({"prefix": command}).encode() + b"\0")
        with connection.makefile("rb") as reply:
            return json.loads(reply.read(int.from_bytes(reply.read(4), "big")) or "null")


def write_sections(path: Path, sections: dict[str, Section]) -> None:
    with path.open("w") as file:
        for name, settings in sections.items():
            print(f"[{name}]", *(f"{k} = {v}" for k, v in settings.items()), sep="\n", file=file)


def new_key() -> str:
    """An AES key in the encoding of ceph-authtool: type, creation time, length and secret."""
    return base64.b64encode(struct.pack("<HQH", 1, 0, 16) + os.urandom(16)).decode()


def fast_osd(host: RigHost, directory: Path) -> Osd:
    settings: Section = {
        "bluestore_block_path": directory / "block",
        "bluestore_block_size": FILE_BYTES,
        "bluestore_debug_enforce_settings": "ssd",  # a file counts as rotational otherwise
    }
    return Osd(host, "ssd", settings)


class CephFS(System):
    """A monitor and an MDS on the first storage host, and a BlueStore OSD on each disk.

    If a host has a fast metadata disk beside its slow ones, that disk holds the databases of the
    slow OSDs and one more OSD for the metadata pool.
    """

    def start_servers(self) -> None:
        self.home = self.rig.directory / "ceph"
        self.home.mkdir()
        self.options = ["--conf", self.home / "ceph.conf"]
        osds = [osd for host in self.rig.servers for osd in self._plan_osds(host)]
        self.osds = {f"osd.{number}": osd for number, osd in enumerate(osds)}
        self._write_keyring()
        self._write_config()
        first = self.rig.servers[0]
        self._run("ceph-mon", "--mkfs", "--id", "a")
        self._start(first, "mon.a")
        self._start_osds()
        self._start(first, "mds.a")
        self._create_file_system()

    def mount_command(self, path: Path) -> list[object]:
        return ["ceph-fuse", "-f", *self.options, "--admin-socket", f"{path}.asok", path]

    def drain(self) -> None:
        """`close` starts the write-back of a file, but does not wait for it."""
        sockets = [Path(f"{path}.asok") for path in self.mounts]
        wait_until(
            lambda: not any(ask(one, "objecter_requests")["ops"] for one in sockets), "write-back"
        )

    def make_cold(self) -> None:
        super().make_cold()
        for name in self.osds:  # BlueStore has its own cache instead of the page cache
            ask(self.home / f"{name}.asok", "cache drop")

    def _plan_osds(self, host: RigHost) -> list[Osd]:
        if not self.rig.hardware.disk_ms:
            return [fast_osd(host, disk.path) for disk in host.disks]
        osds = [self._slow_osd(host, disk) for disk in host.disks]
        if self.rig.hardware.meta_on_disk:
            return osds
        fast = self.rig.make_metadata_directory(host)
        for number, osd in enumerate(osds):
            osd.settings.update(
                bluestore_block_db_path=fast / f"db{number}",
                bluestore_block_db_size=FILE_BYTES,
                bluestore_block_db_create="true",
            )
        return [*osds, fast_osd(host, fast)]

    def _slow_osd(self, host: RigHost, disk: Disk) -> Osd:
        device = self.rig.take_device(disk)
        Path(f"/sys/block/{device.name}/queue/rotational").write_text("1")
        return Osd(host, "hdd", {"bluestore_block_path": device})

    def _write_keyring(self) -> None:
        rights = {f"caps {service}": '"allow *"' for service in ("mon", "osd", "mds")}
        names = "mon.", "mds.a", "client.admin", *self.osds
        keys: dict[str, Section] = {name: {"key": new_key(), **rights} for name in names}
        write_sections(self.home / "keyring", keys)

    def _write_config(self) -> None:
        first = self.rig.servers[0]
        common: Section = {
            "fsid": uuid.uuid4(),
            "mon_host": f"v2:{first.address}:3300",
            "public_network": first.address.rpartition(".")[0] + ".0/24",
            "keyring": self.home / "keyring",
            "run_dir": self.home,
            "crash_dir": self.home,
            "admin_socket": self.home / "$name.asok",
            "mon_data": self.home / "$name",
            "osd_data": self.home / "$name",
            "mds_data": self.home,
            "log_file": self.rig.directory / "$name.log",
            "mon_cluster_log_to_file": "false",
            "osd_class_update_on_start": "false",
            "osd_pool_default_size": REPLICAS,
            "paxos_propose_interval": 0.1,  # shortens the set-up; I/O changes no maps
        }
        if self.software.tls:
            common |= {f"ms_{kind}_mode": "secure" for kind in ("cluster", "service", "client")}
        sections: dict[str, Section] = {
            name: {"crush_location": f'"root=default host={osd.host.name}"', **osd.settings}
            for name, osd in self.osds.items()
        }
        write_sections(self.home / "ceph.conf", {"global": common, **sections})

    def _run(self, program: str, *arguments: object) -> None:
        with self.rig.servers[0].entered():
            run(program, *self.options, *arguments)

    def _start(self, host: RigHost, name: str) -> None:
        host.start(name, f"ceph-{name.partition('.')[0]}", "-f", *self.options, "--name", name)

    def _start_osds(self) -> None:
        formatters = []
        for name, osd in self.osds.items():
            (self.home / name).mkdir()
            options = [*self.options, "--name", name, "--mkfs", "--no-mon-config"]
            formatters.append(osd.host.start(name, "ceph-osd", *options))
        self.rig.wait_for_startup(lambda: all(one.poll() == 0 for one in formatters), "BlueStore")
        for name, osd in self.osds.items():
            self._start(osd.host, name)
        self._wait_until_active(*self.osds)

    def _wait_until_active(self, *names: str) -> None:
        def is_active(name: str) -> bool:
            with suppress(OSError, ValueError):  # the daemon is still starting
                status = ask(self.home / f"{name}.asok", "status")
                return status is not None and status["state"] in ("active", "up:active")
            return False

        self.rig.wait_for_startup(lambda: all(map(is_active, names)), ", ".join(names))

    def _create_file_system(self) -> None:
        classes = sorted({osd.device_class for osd in self.osds.values()})
        crush = partial(self._run, "ceph", "osd", "crush")
        for kind in classes:
            members = [name for name, osd in self.osds.items() if osd.device_class == kind]
            crush("set-device-class", kind, *members)
            crush("rule", "create-replicated", kind, "default", "host", kind)
        groups = 1 << (GROUPS_PER_OSD * len(self.rig.disks) // REPLICAS).bit_length() - 1
        pools = ("metadata", METADATA_GROUPS, classes[-1]), ("data", groups, classes[0])
        for pool, count, rule in pools:
            self._run("ceph", "osd", "pool", "create", pool, count, count, "replicated", rule)
        self._run("ceph", "fs", "new", "rig", "metadata", "data")
        self._run("rados", "--pool", "data", "ls")  # returns when every placement group is active
        self._wait_until_active("mds.a")
