# SPDX-License-Identifier: Apache-2.0
"""The driver's containers on one node. A mount namespace stands for a container."""
import contextlib
import os
import signal
import subprocess
from pathlib import Path

from csi_client import Client
from lab import until

PROBE = "/run/probe.sock"
node, containers = Client("/run/node.sock"), []


def processes():
    """{pid: (session, name)}, without zombies."""
    found = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            head, tail = path.read_text().rsplit(") ", 1)
            if tail[0] != "Z":
                found[int(path.parent.name)] = int(tail.split()[3]), head.split("(", 1)[1]
    return found


class Container:
    def __init__(self, command, programs="bin", options=()):
        with open("/var/log/lumeofs/node.log", "a") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", "--propagation", "unchanged", f"{programs}/lumeofs-csi",
                 command, *options], stdout=log, stderr=log, start_new_session=True)
        containers.append(self)

    def pids(self, name=None):
        return [pid for pid, (session, its) in processes().items()
                if session == self.process.pid and name in (None, its)]

    def serves(self, count=1):
        clients = [pid for one in containers for pid in one.pids("lumeofs-fuse")]
        return len(clients) == count and clients == self.pids("lumeofs-fuse")

    def stop(self):
        self.process.terminate()
        assert self.process.wait(120) == 0 and not self.pids()
        containers.remove(self)


def kill(*victims):
    for number in signal.SIGSTOP, signal.SIGSTOP, signal.SIGKILL:
        for pid in [pid for one in victims for pid in one.pids()]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
    for one in victims:
        one.process.wait()
        containers.remove(one)


def start_plugin(programs="bin", options=("--probe-socket", PROBE)):
    Path(node.socket).unlink(missing_ok=True)
    plugin = Container("node", programs, ["--node-id", "one", "--endpoint", node.socket, *options])
    until(node.Probe)
    return plugin
