# SPDX-License-Identifier: Apache-2.0
"""Compares storage classes on mixed disks with a cluster that has only flash."""

import json
import mmap
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.support.cluster.processes import opened, wait_until

from ..rig.disk import Disk
from ..rig.lumeofs import LumeoFS
from ..rig.payload import BLOCK, DATA, MIB, write_durably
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
    for name in "first", "second", "third":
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


def rates_beside_plain_copies(system: LumeoFS, file: str, mib_rate: float) -> dict[str, float]:
    """The rig's own limit: each server's emulated disks carry a copy that bypasses LumeoFS."""
    ended = threading.Event()

    def copy(flash: Disk, hard: Disk) -> None:
        piece, began, count = mmap.mmap(-1, MIB), time.monotonic(), 0
        write_durably(flash.path / "plain", DATA)
        with (opened(flash.path / "plain", os.O_RDONLY | os.O_DIRECT) as source,
              opened(hard.path / "plain", os.O_WRONLY | os.O_CREAT | os.O_DIRECT) as target):
            while not ended.wait(began + count / mib_rate - time.monotonic()):
                os.preadv(source, [piece], 0)
                os.write(target, piece)
                count += 1

    with ThreadPoolExecutor(len(system.rig.servers)) as pool:
        copies = [pool.submit(copy, *host.disks) for host in system.rig.servers]
        try:
            return rates(system, file)
        finally:
            ended.set()
            for one in copies:
                one.result()


def hard_disk_mib(system: LumeoFS) -> float:
    """Written so far, per server."""
    return sum(host.disks[1].totals().bytes_written for host in system.rig.servers) / (3 * MIB)


def storage_classes(site: Site) -> Outcomes:
    """4 KiB I/O under an `ssd` policy, with one flash and one hard disk in each server."""
    cold_files = site.files or 32
    cold_bytes = 3 * cold_files * 8 * MIB
    with site.cluster(disks=2, disk_ms=8) as system:
        prepare(system, ["ssd", "ssd"], cold_files)
        flash = rates(system, "first")
    with site.cluster(disks=2, disk_ms=8) as system:
        prepare(system, ["ssd", "hdd"], cold_files)
        mixed = {"at rest": rates(system, "first")}
        system.admin("policy", "set", "/cold", "replica:3@ssd,cold=1s,replica:3@hdd")
        wait_until(lambda: classes(system)["hdd"]["used_bytes"], "the first move")
        began, written = time.monotonic(), hard_disk_mib(system)
        mixed["while cold data moves"] = rates(system, "second")
        mib_rate = (hard_disk_mib(system) - written) / (time.monotonic() - began)
        moved = classes(system)["hdd"]["used_bytes"] / cold_bytes
        wait_until(lambda: classes(system)["hdd"]["used_bytes"] >= cold_bytes, "the last move")
        system.rig.wait_for_idle_disks()
        plain = rates_beside_plain_copies(system, "third", max(mib_rate, 1))
    ratios = ", ".join(f"{name} {rate / flash[name]:.2f}" for name, rate in plain.items())
    print(f"  (each server moved {mib_rate:.0f} MiB/s; beside a plain copy at that rate: {ratios})")
    for phase, found in mixed.items():
        for name, rate in found.items():
            yield Outcome(f"{name} {phase}, relative to all flash", rate / flash[name], ">=", 0.9)
    yield Outcome("share of the cold data that had moved at the end", moved, "<=", 0.99)


CASES = [storage_classes]
