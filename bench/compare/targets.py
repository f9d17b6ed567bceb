# SPDX-License-Identifier: Apache-2.0
"""The directories to compare: peers by name, or any directory."""

import os
import shlex
from pathlib import Path
from typing import NamedTuple

PEER_SCRIPTS = Path(__file__).resolve().parent.parent / "peers"
PEERS_MNT = Path(os.environ.get("PEERS_MNT") or "/mnt/peers").resolve()
PEERS_DATA = Path(os.environ.get("PEERS_DATA") or "/var/tmp/peers").resolve()


class Target(NamedTuple):
    name: str
    directory: Path
    remount_command: str


class Peer(NamedTuple):
    script: str
    variant: str
    durability: str

    def start_command(self) -> str:
        return f"scripts/dev bench peer {self.script} start {self.variant}"


PEERS = {
    "local": Peer("limits", "local", "no replication; fsync: disk"),
    "bindfs": Peer("limits", "bindfs", "no replication; fsync: disk"),
    "ll": Peer("limits", "ll", "no replication; fsync: disk"),
    "ll-wb": Peer("limits", "ll-wb", "no replication; fsync: disk; close: kernel write-back"),
    "lumeofs": Peer(
        "lumeofs", "default",
        "3 replicas, TLS; close and fsync: disks of 3 chunkds; metadata: disks of 2 metads; "
        "in a directory that the mount has just created, close and metadata: client's memory",
    ),
    "lumeofs-sole": Peer(
        "lumeofs", "sole",
        "like lumeofs, with sole_writer; in any directory, metadata and the close of a new or "
        "appended file: client's memory",
    ),
    "lumeofs-site": Peer("lumeofs", "site", "like lumeofs, below a quota and a default ACL"),
    "lumeofs-other": Peer(
        "lumeofs", "other", "depends on LUMEO_BIN and LUMEO_MOUNT_OPTIONS at its start"
    ),
    "moosefs": Peer(
        "moosefs", "default",
        "3 replicas; close and fsync: page caches of 3 chunkservers; "
        "metadata: master's memory, log written in the background",
    ),
    "moosefs-durable": Peer(
        "moosefs", "durable",
        "3 replicas; close and fsync: page caches of 3 chunkservers, with an asynchronous flush; "
        "metadata: log synced before the reply",
    ),
    "gluster": Peer(
        "gluster", "default",
        "3 replicas; close: write-behind; fsync: disks of 3 bricks; "
        "metadata: page caches of 3 bricks",
    ),
    "gluster-tuned": Peer(
        "gluster", "tuned",
        "like gluster; the client caches metadata for up to 600 s, and the bricks invalidate it",
    ),
    "cephfs": Peer(
        "cephfs", "default",
        "3 replicas; close: client's cache; fsync: disks of 3 OSDs; "
        "metadata: MDS memory, journalled to 3 OSDs asynchronously",
    ),
}


def peer_target(name: str) -> Target:
    if name == "local":
        return Target(name, PEERS_DATA / name, "")
    remount = [
        "env", f"PEERS_MNT={PEERS_MNT}", f"PEERS_DATA={PEERS_DATA}",
        str(PEER_SCRIPTS / PEERS[name].script), "remount", PEERS[name].variant,
    ]
    return Target(name, PEERS_MNT / name, shlex.join(remount))


def parse_target(text: str) -> Target:
    """Parses PEER, NAME=DIR or NAME=DIR,REMOUNT-COMMAND, and checks that the target is ready."""
    name, has_directory, rest = text.partition("=")
    if has_directory:
        directory, _, remount_command = rest.partition(",")
        if not os.path.isdir(directory):
            raise ValueError(f"{name}: '{directory}' is not a directory")
        return Target(name, Path(directory).resolve(), remount_command)
    if name not in PEERS:
        raise ValueError(f"unknown peer '{name}'; use NAME=DIR or one of: {' '.join(PEERS)}")
    target = peer_target(name)
    if not (target.directory.is_dir() if name == "local" else target.directory.is_mount()):
        raise ValueError(f"{name} is not running; run: {PEERS[name].start_command()}")
    return target


def print_peers() -> None:
    for name, peer in PEERS.items():
        print(f"{name:16} {peer_target(name).directory}   start: {peer.start_command()}")
        print(f"{'':18} {peer.durability}")
