# SPDX-License-Identifier: Apache-2.0
"""The programs of LumeoFS on hosts, and the configuration files of its daemons."""

import json
import os
import signal
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from .network import Namespace
from .processes import children, run, wait_until

METAD_PORT, CHUNKD_PORT, FIRST_CHUNKD = 9100, 10101, 101
START_SECONDS = 300
Settings = dict[str, Any]


def write_config(path: Path | str, settings: Mapping[str, object]) -> None:
    """Omits the settings that are None."""
    present = {key: value for key, value in settings.items() if value is not None}
    Path(path).write_text(json.dumps(present, indent=1, default=str))


def auth_settings(key_file: Path | str | None) -> Settings:
    return {"key_file": key_file} if key_file else {"mode": "none"}


class Service:
    """A program that can start again on its host. It is ready when it listens on `port`."""

    def __init__(self, name: str, host: Namespace, *command: object, port: int = 0) -> None:
        self.name, self.host, self.command, self.port = name, host, command, port
        self.log = host.supervisor.log_of(name)
        self.process: subprocess.Popen[str] | None = None

    def pid(self) -> int:
        """0 unless it runs."""
        return self.process.pid if self.process and self.process.poll() is None else 0

    def pids(self) -> list[int]:
        """A mount has two: its client's and its guard's."""
        return [*children(self.pid()), self.pid()]

    def is_ready(self) -> bool:
        with self.host.entered():
            sockets = Path("/proc/thread-self/net/tcp").read_text()
        return f":{self.port:04X} 00000000:0000 0A " in sockets

    def start(self) -> None:
        """Does nothing if it runs. Raises RuntimeError if it exits instead of becoming ready."""
        if self.pid():
            return
        self.process = process = self.host.start(self.name, *self.command)

        def has_started() -> bool:
            if process.poll() is not None:
                raise self.host.supervisor.exit_error(process)
            return self.is_ready()

        wait_until(has_started, f"the start of {self.name}", START_SECONDS, pause=0.02)

    def stop(self, how: int = signal.SIGKILL) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(70)


class Daemon(Service):
    """A metad or a chunkd. Each start writes `settings` to its configuration file."""

    def __init__(self, name: str, host: Namespace, program: Path, settings: Settings) -> None:
        self.program, self.settings = program, settings
        self.role, self.node = program.name.removeprefix("lumeofs-"), settings["node_id"]
        self.config = host.supervisor.directory / f"{name}.json"
        super().__init__(name, host, program, "-config", self.config, port=settings["port"])

    def start(self) -> None:
        write_config(self.config, self.settings)
        super().start()


class Mount(Service):
    role = "mount"

    def __init__(self, name: str, host: Namespace, point: Path, *command: object) -> None:
        super().__init__(name, host, *command)
        self.point = point
        point.mkdir()

    def is_ready(self) -> bool:
        return self.point.is_mount()


class Cluster:
    """Add the daemons, and then call `start`.

    `lumeofs` runs in the namespace `console`. The keys are in `etc`; without it, there are none.
    """

    def __init__(self, console: Namespace, programs: Path, etc: Path | None) -> None:
        self.console, self.programs, self.etc = console, programs, etc
        self.metads: list[Daemon] = []
        self.chunkds: list[Daemon] = []

    def add_metad(self, name: str, host: Namespace, data: Path, **settings: object) -> Daemon:
        own = {"node_id": len(self.metads) + 1, "port": METAD_PORT, "data_dir": data,
               "auth": auth_settings(self.etc and self.etc / "cluster.key")}
        self.metads.append(self._daemon(name, host, "metad", own | settings))
        return self.metads[-1]

    def add_chunkd(self, name: str, host: Namespace, *data: Path, **settings: object) -> Daemon:
        own = {"node_id": len(self.chunkds) + FIRST_CHUNKD, "port": CHUNKD_PORT, "data_dir": data,
               "auth": auth_settings(self.etc and self.etc / name / "chunkd.key")}
        self.chunkds.append(self._daemon(name, host, "chunkd", own | settings))
        return self.chunkds[-1]

    def _daemon(self, name: str, host: Namespace, role: str, settings: Settings) -> Daemon:
        common = {"address": host.address, "http_port": 0}
        return Daemon(name, host, self.programs / f"lumeofs-{role}", common | settings)

    def daemons(self) -> list[Daemon]:
        return self.metads + self.chunkds

    def addresses(self) -> str:
        return ",".join(f"{metad.host.address}:{metad.port}" for metad in self.metads)

    def start(self) -> None:
        if self.etc:
            self._run("init", "--etc", self.etc, *self._host_options(self.metads[0]))
        peers = [{"node_id": one.node, "address": one.host.address, "port": one.port}
                 for one in self.metads]
        for metad in self.metads:
            metad.settings["peers"] = peers
            metad.start()
        wait_until(self.leader, "a leader", START_SECONDS)
        for chunkd in self.chunkds:
            if self.etc:
                token = self.admin("token", "create", "--role", "chunkd").split()[-1]
                self._run("join", "-", "--metads", self.addresses(), "--node", chunkd.node, "--etc",
                          self.etc / chunkd.name, *self._host_options(chunkd), stdin=token)
            chunkd.settings["master_address"] = self.addresses()
            chunkd.start()
        self.wait_until_stable()

    def _host_options(self, daemon: Daemon) -> list[object]:
        """`init` and `join` also write a configuration. Only their keys are used."""
        return ["--address", daemon.host.address, "--data", f"{self.etc}/unused"]

    def create_key(self, name: str, *options: object) -> str:
        """Returns the path of a new key, as the options `key_file` and `--key` take it."""
        if not self.etc:
            return "none"
        path = self.etc / f"{name}.key"
        path.touch(0o600)
        path.write_text(self.admin("token", "create", "--name", name, *options))
        return str(path)

    def mount_command(self, point: Path, options: str, export: str = "/") -> list[object]:
        source = f"{self.addresses()}:{export}"
        return [self.programs / "lumeofs-fuse", source, point, "-f", "-o", options]

    def _run(self, *arguments: object, stdin: str = "", check: bool = True) -> str:
        """Ignores LUMEOFS_* variables, which describe the user's own cluster."""
        environment = {k: v for k, v in os.environ.items() if not k.startswith("LUMEOFS_")}
        program = self.programs / "lumeofs"
        with self.console.entered():
            return run(program, *arguments, check=check, input=stdin, env=environment)

    def admin(self, *arguments: object, check: bool = True) -> str:
        """Runs `lumeofs` as the administrator."""
        key = self.etc / "admin.key" if self.etc else "none"
        return self._run(*arguments, "--metads", self.addresses(), "--key", key, check=check)

    def query(self, *arguments: object) -> Any:
        """The answer in JSON, which may be an error or empty."""
        with suppress(ValueError):
            return json.loads(self.admin(*arguments, "--json", check=False))
        return {}

    def leader(self) -> Daemon | None:
        name = self.query("status").get("raft", {}).get("leader_id")
        return next((metad for metad in self.metads if name == f"master-{metad.node}"), None)

    def is_stable(self) -> bool:
        status = self.query("status")
        return bool(status.get("stable")) and status["chunkds"]["online"] == len(self.chunkds)

    def wait_until_stable(self) -> None:
        wait_until(self.is_stable, "a stable cluster", START_SECONDS, pause=0.2)
