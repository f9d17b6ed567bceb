# SPDX-License-Identifier: Apache-2.0
"""Compares storage classes on mixed disks with a cluster that has only flash."""

import json
import mmap
import os
import random
import time
from typing import Any

from ..rig.lumeofs import LumeoFS
from ..rig.payload import BLOCK, DATA, MIB, write_durably
from ..rig.sandbox import opened, wait_until
from .support import Outcome, Outcomes, Site

SPEEDS = {"ssd": (0.1, 2000), "hdd": (8, 150)}  # ms, MB/s
PHASE_SECONDS = 3


def classes(system: LumeoFS) -> dict[str, Any]:
    status = json.loads(system.admin("api", "GET", "/cluster/status"))
    return {one["name"]: one for one in status["capacity"]["classes"]}


def prepare(system: LumeoFS, names: list[str], cold_files: int) -> None:
    for number, host in enumerate(system.rig.servers, 101):
        for disk, name in zip(host.disks, names):
            system.admin("disk", "class", number, disk.path, name)
    wanted = 3 * names.count("ssd")
    wait_until(lambda: classes(system).get("ssd", {}).get("disks") == wanted, "the classes")
    system.admin("policy", "set", "/", "replica:3@ssd")
    (system.mounts[0] / "cold").mkdir()
    for number in range(cold_files):
        write_durably(system.mounts[0] / f"cold/{number}", DATA * 8)
    for name in "first", "second":
        write_durably(system.mounts[0] / name, DATA * 2 * cold_files)
    system.make_cold()
    system.rig.wait_for_idle_disks()
    for host in system.rig.servers:
        for disk, name in zip(host.disks, names):
            disk.set_speed(*SPEEDS[name])


def rates(system: LumeoFS, file: str) -> dict[str, float]:
    """No block is read twice, so no read comes from a cache."""
    size = (system.mounts[0] / file).stat().st_size
    block, places, found = mmap.mmap(-1, BLOCK), list(range(0, size, BLOCK)), {}
    random.Random(1).shuffle(places)
    with opened(system.mounts[0] / file, os.O_RDWR | os.O_DIRECT | os.O_DSYNC) as descriptor:
        for name, call in ("random reads", os.preadv), ("synced writes", os.pwritev):
            began, count = time.monotonic(), 0
            while count < len(places) and time.monotonic() - began < PHASE_SECONDS:
                call(descriptor, [block], places[count])
                count += 1
            found[name] = count / (time.monotonic() - began)
    print("  (" + ", ".join(f"{rate:.0f} {name}/s" for name, rate in found.items()) + ")")
    return found


def storage_classes(site: Site) -> Outcomes:
    """4 KiB I/O under an `ssd` policy, with one flash and one hard disk in each server."""
    cold_files = site.files or 32
    with site.cluster(disks=2, disk_ms=8) as system:
        prepare(system, ["ssd", "ssd"], cold_files)
        flash = rates(system, "first")
    with site.cluster(disks=2, disk_ms=8) as system:
        prepare(system, ["ssd", "hdd"], cold_files)
        mixed = {"at rest": rates(system, "first")}
        system.admin("policy", "set", "/cold", "replica:3@ssd,cold=1s,replica:3@hdd")
        wait_until(lambda: classes(system)["hdd"]["used_bytes"], "the first move")
        mixed["while cold data moves"] = rates(system, "second")
        moved = classes(system)["hdd"]["used_bytes"] / (3 * cold_files * 8 * MIB)
    for phase, found in mixed.items():
        for name, rate in found.items():
            yield Outcome(f"{name} {phase}, relative to all flash", rate / flash[name], ">=", 0.9)
    yield Outcome("share of the cold data that had moved at the end", moved, "<=", 0.99)


CASES = [storage_classes]
