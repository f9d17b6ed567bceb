# SPDX-License-Identifier: Apache-2.0
"""The directories to compare: peers by name, or any directory."""

import argparse
import os
import shlex
import sys
import threading
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from tests.support.cluster.processes import run

from ..prerequisites import require_packages
from ..rig.commands import RUN_ERRORS, SYSTEMS, prepare
from ..rig.hardware import LocalRig
from ..rig.lumeofs import LUMEO_BIN, PROGRAMS, LumeoFS
from ..rig.settings import Hardware, Software
from ..rig.system import System


class Target(NamedTuple):
    name: str
    directory: Path
    remount_command: str


MOUNT_OPTIONS = "idmap,nosuid,nodev"  # with the rig's allow_other, those of `lumeofs dev up`
DURABILITY = {
    "lumeofs":
        "3 replicas, TLS; close and fsync: disks of 3 chunkds; metadata: disks of 2 metads; "
        "in a directory that the mount has just created, close and metadata: client's memory",
    "lumeofs-sole":
        "like lumeofs, with sole_writer; in any directory, metadata and the close of a new or "
        "appended file: client's memory",
    "lumeofs-site": "like lumeofs, below a quota and a default ACL",
    "lumeofs-other": "like lumeofs, with the programs of --other and the --other-options",
    "moosefs":
        "3 replicas; close and fsync: page caches of 3 chunkservers; "
        "metadata: master's memory, log written in the background",
    "gluster":
        "3 replicas; close: write-behind; fsync: disks of 3 bricks; "
        "metadata: page caches of 3 bricks, and cached by the client for up to 600 s",
    "cephfs":
        "3 replicas; close: client's cache; fsync: disks of 3 OSDs; "
        "metadata: MDS memory, journalled to 3 OSDs asynchronously",
}


def name_of(text: str) -> str:
    return text.partition("=")[0]


def check_targets(options: argparse.Namespace) -> None:
    """Also builds the programs that the peers need."""
    if len(set(map(name_of, options.target))) < len(options.target):
        raise ValueError("two targets have the same name")
    peers = [text for text in options.target if "=" not in text]
    if unknown := [name for name in peers if name not in DURABILITY]:
        known = " ".join(DURABILITY)
        raise ValueError(f"unknown peer '{unknown[0]}'; use NAME=DIR or one of: {known}")
    if (options.other or options.other_options) and "lumeofs-other" not in peers:
        raise ValueError("--other and --other-options apply only to the target lumeofs-other")
    if options.other and not all((options.other / name).exists() for name in PROGRAMS):
        raise ValueError(f"--other must contain {', '.join(PROGRAMS)}")
    if "lumeofs-site" in peers:
        require_packages({"setfacl": "acl"})
    if peers:
        prepare(Hardware(), [name.partition("-")[0] for name in peers])


def start_peer(name: str, rig: LocalRig, options: argparse.Namespace) -> System:
    if name in ("moosefs", "gluster", "cephfs"):
        return SYSTEMS[name](rig, Software())
    further = {"lumeofs-sole": "sole_writer", "lumeofs-other": options.other_options}.get(name)
    software = Software(True, f"{MOUNT_OPTIONS},{further}" if further else MOUNT_OPTIONS)
    programs = options.other.resolve() if name == "lumeofs-other" and options.other else LUMEO_BIN
    system = LumeoFS(rig, software, programs)
    if name == "lumeofs-site":
        os.setxattr(system.mounts[0], "lumeofs.quota.bytes", b"100G")
        os.setxattr(system.mounts[0], "lumeofs.quota.inodes", b"10000000")
        run("setfacl", "-d", "-m", "g:100:rwx", system.mounts[0])
    return system


def serve_remounts(system: System) -> str:
    """Returns a shell command that makes this process remount the system."""
    request, reply = system.rig.directory / "remount", system.rig.directory / "remounted"
    os.mkfifo(request)
    os.mkfifo(reply)

    def serve() -> None:
        while request.read_text():
            status = 1
            try:
                system.remount()
                status = 0
            except RUN_ERRORS as error:
                print(f"compare: {error}", file=sys.stderr)
            finally:
                reply.write_text(str(status))

    threading.Thread(target=serve, daemon=True).start()
    return f'echo >{shlex.quote(str(request))} && exit "$(cat {shlex.quote(str(reply))})"'


def open_target(text: str, options: argparse.Namespace, stack: ExitStack) -> Target:
    """Takes PEER, NAME=DIR or NAME=DIR,REMOUNT-COMMAND. A peer runs until the stack closes."""
    name, has_directory, rest = text.partition("=")
    if has_directory:
        directory, _, remount_command = rest.partition(",")
        if not os.path.isdir(directory):
            raise ValueError(f"{name}: '{directory}' is not a directory")
        return Target(name, Path(directory).resolve(), remount_command)
    rig = stack.enter_context(LocalRig(options.disk.resolve()))
    rig.build()
    system = start_peer(name, rig, options)
    return Target(name, system.mounts[0], serve_remounts(system))


def print_peers() -> None:
    for name, durability in DURABILITY.items():
        print(f"{name:14} {durability}")
