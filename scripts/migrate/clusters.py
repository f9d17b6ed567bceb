# SPDX-License-Identifier: Apache-2.0
"""Runs the daemons and temporary mounts that a migration needs."""
import json
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

MOUNT_PREFIX = "lumeofs-migrate-"
START_SECONDS = 120
STOP_SECONDS = 120
POLL_SECONDS = 0.1
QUERY_ATTEMPTS = 5

Process = subprocess.Popen[bytes]


class MigrationError(Exception):
    """A failure with a message for the administrator."""


@contextmanager
def running(*command: str | Path) -> Iterator[Process]:
    """Runs a program in its own session, so that Ctrl-C stops everything in a defined order."""
    with subprocess.Popen(list(map(str, command)), start_new_session=True) as process:
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def old_daemon(programs: Path, config: Path) -> Iterator[Process]:
    role = "chunkd" if b'"master_address"' in config.read_bytes() else "metad"
    with running(programs / f"lumeofs-{role}", "-config", config) as process:
        yield process


@dataclass
class Cluster:
    client: Path  # the lumeofs-fuse of this cluster's release
    address: str
    mount_options: list[str]

    @contextmanager
    def mounted(self, access: str) -> Iterator[Path]:
        """A mount that only root can enter. Leaving the context waits for write-back."""
        options = ",".join([access, "soft", "noatime", "log_level=error", *self.mount_options])
        with ExitStack() as stack:
            path = Path(tempfile.mkdtemp(prefix=MOUNT_PREFIX))
            stack.callback(path.rmdir)  # never recursive: it might still be mounted
            # Only has an effect if the client crashed; otherwise it unmounts by itself.
            stack.callback(lambda: subprocess.run(["umount", "-il", path], capture_output=True))
            client = stack.enter_context(
                running(self.client, self.address, path, "-f", "-o", options))
            deadline = time.monotonic() + START_SECONDS
            while not os.path.ismount(path):
                if client.poll() is not None or time.monotonic() > deadline:
                    raise MigrationError(f"cannot mount {self.address} with {self.client}")
                time.sleep(POLL_SECONDS)
            yield path
        if client.returncode != 0:
            raise MigrationError(f"the mount of {self.address} failed: status {client.returncode}")


class OldCluster(Cluster):
    def query(self, command: str) -> Any:
        # The command-line tool of dbbb53f occasionally aborts on a busy host.
        for _ in range(QUERY_ATTEMPTS):
            result = subprocess.run(
                [self.client.with_name("lumeofs"), command, "--json", "--metads", self.address],
                capture_output=True, text=True, errors="replace", check=False)
            if result.returncode >= 0:
                break
        try:
            return json.loads(result.stdout)
        except ValueError:
            raise MigrationError(f"cannot query the old cluster at {self.address}: "
                                 f"{result.stderr.strip()}") from None

    def other_clients(self) -> list[str]:
        return [f"{session['host']}:{session['mount']}" for session in self.query("sessions")
                if session["state"] == "live"
                and not Path(session["mount"]).name.startswith(MOUNT_PREFIX)]

    def check_readable(self) -> None:
        status = self.query("status")
        if not isinstance(status.get("chunkds"), list):
            raise MigrationError(f"{self.client.parent} does not contain release dbbb53f")
        if status["chunks"]["unreadable"]:
            raise MigrationError("the old cluster has unreadable data: "
                                 + "; ".join(status["problems"]))

    def wait_until_readable(self, starting: list[Process]) -> None:
        """Fails at once unless daemons were just started."""
        deadline = time.monotonic() + START_SECONDS
        while True:
            for daemon in starting:
                if daemon.poll() is not None:
                    raise MigrationError(f"{daemon.args!r} exited with status {daemon.returncode}")
            try:
                self.check_readable()
                return
            except MigrationError:
                if not starting or time.monotonic() > deadline:
                    raise
            time.sleep(POLL_SECONDS)
