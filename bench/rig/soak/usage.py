# SPDX-License-Identifier: Apache-2.0
"""Samples the memory and the space that a cluster uses, in MiB."""

import shutil
from contextlib import suppress
from pathlib import Path

from ..payload import MIB
from .cluster import Cluster

Sample = dict[str, float]
SPACE = ("chunks", "disks", "database", "raft-log")


def resident_bytes(pid: int, field: str = "VmRSS") -> int:
    """Includes the children: a mount's client is the child of its guard."""
    own = int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) << 10
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return own + sum(resident_bytes(int(child), field) for child in children)


def allocated_bytes(directory: Path) -> int:
    total = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def sample(cluster: Cluster) -> Sample:
    used = {}
    for process in cluster.rig.processes:
        name = cluster.rig.log_paths[process.pid].stem
        host, _, program = name.removeprefix("host").partition("-")
        if program in ("metad", "chunkd", "mount"):
            if process.poll() is not None:
                raise RuntimeError(f"{name} exited with {process.returncode}")
            used[program + host] = resident_bytes(process.pid)
    used["chunks"] = sum(node.get("used_bytes", 0) for node in cluster.query("nodes")["items"])
    bays = [disk.path for host in cluster.rig.servers for disk in host.disks]
    used["disks"] = sum(shutil.disk_usage(path).used for path in bays if path.is_mount())
    for name, directory in ("database", "state"), ("raft-log", "raft"):
        used[name] = max(allocated_bytes(path / directory) for path in cluster.metadata_directories)
    return {name: size / MIB for name, size in used.items()}
