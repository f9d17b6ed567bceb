# SPDX-License-Identifier: Apache-2.0
"""Runs LumeoFS on the rig, with the programs in $LUMEO_BIN or those of this tree."""

import json
import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from ..prerequisites import BUILD_BIN
from .network import Host
from .sandbox import run
from .system import System

LUMEO_BIN = Path(os.environ.get("LUMEO_BIN") or BUILD_BIN).resolve()
PROGRAMS = ["lumeofs", "lumeofs-metad", "lumeofs-chunkd", "lumeofs-fuse"]


def run_cli(host: Host, *arguments: object, stdin: str = "") -> str:
    """Ignores LUMEOFS_* variables, which describe the user's own cluster."""
    environment = {k: v for k, v in os.environ.items() if not k.startswith("LUMEOFS_")}
    with host.entered():
        return run(LUMEO_BIN / "lumeofs", *arguments, input=stdin, env=environment)


class LumeoFS(System):
    """A metad on each of the first three storage hosts, and a chunkd on all of them."""

    extra_settings: Mapping[str, Mapping[str, object]] = {}  # by daemon

    def start_servers(self) -> None:
        self._start_metads(self.rig.servers[:3])
        self._start_chunkds(self.rig.servers)
        if self.software.tls:
            self._join(self.rig.clients[0], ["--name", "rig", "--root"])

    def mount_command(self, path: Path) -> list[object]:
        key = self._etc(self.rig.clients[0]) / "client.key" if self.software.tls else "none"
        return [LUMEO_BIN / "lumeofs-fuse", self.metads, path, "-f", "-o", f"key_file={key}"]

    def drain(self) -> None:
        for host, path in zip(self.rig.clients, self.mounts):
            run_cli(host, "sync", path)

    def start_copying(self) -> None:
        self.admin("node", "decommission", 100 + len(self.rig.servers))

    def admin(self, *arguments: object) -> str:
        """Runs `lumeofs` as the administrator, on the first server."""
        host = self.rig.servers[0]
        key = ["--key", self._etc(host) / "admin.key"] if self.software.tls else []
        return run_cli(host, *arguments, "--metads", self.metads, *key)

    def metadata_memory(self) -> list[int]:
        pids = [pid for pid, log in self.rig.log_paths.items() if log.stem.endswith("-metad")]
        texts = (Path(f"/proc/{pid}/status").read_text() for pid in pids)
        return [int(text.split("RssAnon:")[1].split()[0]) << 10 for text in texts]

    def incidents(self) -> dict[str, int]:
        return {
            "elections": self.count_in_logs("metad", "election won"),
            "replicas dropped": self.count_in_logs("metad", "lost members, 2 of 3"),
            "chunkds declared down": self.count_in_logs("metad", "NODE_DOWN: datanode"),
        }

    def _start_metads(self, hosts: list[Host]) -> None:
        self.metads = ",".join(host.address for host in hosts)
        if self.software.tls:
            etc = self._etc(hosts[0])
            run_cli(hosts[0], "init", "--etc", etc, *self._host_options(hosts[0]))
            for host in hosts[1:]:
                shutil.copy(etc / "cluster.key", self._etc(host))
        peers = [{"node_id": n, "address": host.address} for n, host in enumerate(hosts, 1)]
        self.metadata_directories = [self.rig.make_metadata_directory(host) for host in hosts]
        for number, (host, directory) in enumerate(zip(hosts, self.metadata_directories), 1):
            self._start(host, "metad", node_id=number, data_dir=directory, peers=peers)
        self.rig.wait_for_startup(lambda: self.incidents()["elections"], "a leader")

    def _start_chunkds(self, hosts: list[Host]) -> None:
        for number, host in enumerate(hosts, 101):
            if self.software.tls:
                self._join(host, ["--role", "chunkd"], "--node", number, *self._host_options(host))
            disks = [disk.path for disk in host.disks]
            self._start(host, "chunkd", node_id=number, data_dir=disks, master_address=self.metads)
        self.rig.wait_for_startup(
            lambda: self.count_in_logs("chunkd", "registered: inc") >= len(hosts), "the chunkds"
        )

    def _start(self, host: Host, daemon: str, **settings: object) -> None:
        key = self._etc(host) / ("cluster.key" if daemon == "metad" else "chunkd.key")
        auth = {"mode": "key", "key_file": str(key)} if self.software.tls else {"mode": "none"}
        settings |= {"address": host.address, "http_port": 0, "auth": auth}
        settings |= self.extra_settings.get(daemon, {})
        config = self.rig.directory / f"{host.name}-{daemon}.json"
        config.write_text(json.dumps(settings, default=str))
        host.start(config.stem, LUMEO_BIN / f"lumeofs-{daemon}", "-config", config)

    def _etc(self, host: Host) -> Path:
        directory = self.rig.directory / f"{host.name}-etc"
        directory.mkdir(exist_ok=True)
        return directory

    def _host_options(self, host: Host) -> list[object]:
        """`init` and `join` also write a configuration. The rig uses only their keys."""
        return ["--address", host.address, "--data", self._etc(host) / "unused"]

    def _join(self, host: Host, token_options: list[str], *options: object) -> None:
        cluster = ["--metads", self.metads]
        key = self._etc(self.rig.servers[0]) / "admin.key"
        token = run_cli(host, "token", "create", *cluster, "--key", key, *token_options).split()[-1]
        run_cli(host, "join", "-", *cluster, "--etc", self._etc(host), *options, stdin=token)
