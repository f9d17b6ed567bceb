# SPDX-License-Identifier: Apache-2.0
"""Pulls a data disk, and replaces it as docs/DISKS.md describes for a disk that has failed."""

import time
from collections.abc import Callable
from typing import Any

from ..disk import Disk
from ..sandbox import run
from .cluster import Cluster
from .worker import Steps

NODE = "datanode-1"
SWAP_SECONDS = 20
STAGE_SECONDS_MAX = 600


def waiting_for(condition: Callable[[], object], what: str) -> Steps:
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > STAGE_SECONDS_MAX:
            raise TimeoutError(f"waited {STAGE_SECONDS_MAX} s for {what}")
        yield 2
    print(f"  ({what} after {time.monotonic() - began:.0f} s)")


def replace_disk(cluster: Cluster, spare: Disk, delay: float) -> Steps:
    old = cluster.rig.servers[0].disks[0]

    def listed() -> Any:
        disks = cluster.query("disk", "list", NODE)["disks"]
        return next(disk for disk in disks if disk["path"].startswith(str(old.path)))

    yield delay
    if not (chunks := listed()["chunks"]):
        raise RuntimeError("the disk to pull has no chunks")
    print(f"  (pulling a disk of {NODE} with {chunks} chunks)")
    old.pull()
    yield from waiting_for(lambda: "DISK_FAILED" in cluster.problems(), "DISK_FAILED")
    run("umount", "--lazy", old.path)
    yield SWAP_SECONDS
    spare.move_to(old.path)
    cluster.admin("disk", "replace", NODE, old.path)
    cluster.admin("recovery", "--wait")
    yield from waiting_for(lambda: cluster.status()["health"] == "healthy", "a healthy cluster")
    yield from waiting_for(lambda: listed()["chunks"], "chunks on the new disk")
