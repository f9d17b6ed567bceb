# SPDX-License-Identifier: Apache-2.0
"""Mounts whose program can be replaced, and whose client can be killed."""
import errno
import json
import os
import re
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

from journals import kill_with_damaged_journal
from lab import BUILD, sh, until

FUSE = f"{BUILD}/bin/lumeofs-fuse"
INSTALLED = "installed/lumeofs-fuse"
IN_POD = ["unshare", "--pid", "--fork", "--mount-proc", "--propagation", "unchanged"]


def has_kernel(*version):
    return tuple(map(int, os.uname().release.split(".")[:2])) >= version


def install(script=None):
    """As a package does: the running program's file stays as it is."""
    os.makedirs("installed", exist_ok=True)
    if script is None:
        os.symlink(FUSE, "installed/new")
    else:
        Path("installed/new").write_text(f"#!/bin/bash\n{script}\n", encoding="utf-8")
        os.chmod("installed/new", 0o755)
    os.rename("installed/new", INSTALLED)


def children_of(pid):
    children = []
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            name, rest = (path / "stat").read_bytes().rsplit(b")", 1)
            if name.endswith(b"(lumeofs-fuse") and int(rest.split()[1]) == pid:
                children.append(int(path.name))
    return children


def is_mounted(path):
    return f" {os.path.abspath(path)} " in Path("/proc/self/mountinfo").read_text(encoding="utf-8")


@contextmanager
def fails_with(*codes):
    try:
        yield
    except OSError as error:
        assert error.errno in codes, error
    else:
        raise AssertionError("expected " + " or ".join(errno.errorcode[one] for one in codes))


def synced(path, data, flags=os.O_RDWR):
    file = os.open(path, flags | os.O_CREAT)
    os.write(file, data)
    os.fsync(file)
    return file


class Mount:
    def __init__(self, path, options="", before=(), source=""):
        self.path, self.log = path, f"/var/log/lumeofs/{os.path.basename(path)}.log"
        os.makedirs(path, exist_ok=True)
        install()
        self.guard = subprocess.Popen(
            [*before, INSTALLED, os.environ["LUMEOFS_METADS"] + source, path, "-f", "-o",
             f"allow_other,log_file={self.log},{options}"])
        until(lambda: is_mounted(path))
        os.statvfs(path)

    def clients(self):
        return children_of(self.guard.pid)

    def client(self):
        return until(lambda: len(found := self.clients()) == 1 and found[0])

    def kill_client(self, how=signal.SIGKILL):
        os.kill(victim := self.client(), how)
        until(lambda: victim not in self.clients())

    def kill_client_with_damaged_journal(self):
        kill_with_damaged_journal(victim := self.client())
        until(lambda: victim not in self.clients())

    def session(self):
        return re.search(r"session (\d+)", Path(self.path, ".lumeofs/mount").read_text())[1]

    def upgrade(self, options=""):
        """Returns the pause in milliseconds."""
        answer = sh(f"lumeofs upgrade mount {self.path} --json {options}")
        return json.loads(answer)["items"][0]["pause_ms"]

    def unmount(self, status=0):
        sh(f"umount --internal-only {self.path}")
        assert self.guard.wait(60) == status


def mount_in_pod(name, options=""):
    """The client has a PID namespace of its own, and its mount propagates out."""
    if not is_mounted("pod"):
        sh("mkdir pod; mount -t tmpfs none pod; mount --make-shared pod")
    return Mount(f"pod/{name}", options, IN_POD)
