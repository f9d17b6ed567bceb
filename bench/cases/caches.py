# SPDX-License-Identifier: Apache-2.0
"""Cases about what a mount caches and fetches ahead."""

import itertools
import math
import mmap
import os
import random
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from tests.support.cluster.processes import opened, run

from ..rig.lumeofs import LumeoFS
from ..rig.payload import BLOCK, DATA, MIB
from .support import (
    Outcome, Outcomes, Site, against_first, make_tree, median_seconds, parallel, pids,
    processor_seconds, read, received_bytes, requests_per, scan, seconds,
)


def peak_mount_mib(system: LumeoFS) -> float:
    texts = (Path(f"/proc/{pid}/status").read_text() for pid in pids(system, "mount"))
    return sum(int(text.split("VmHWM:")[1].split()[0]) for text in texts) / 1024


def data_set_epochs(site: Site) -> Outcomes:
    """Shuffled passes over files of 6,000 bytes that fit into the page cache."""
    files, received = site.files or 22_000, {}
    # Any number of files gets the share of the default budget that each of 500,000 has.
    with site.cluster(f"metadata_cache_mb={max(1, 256 * files // 500_000)}") as system:
        # The rig's disks are in memory, so a large set consists of clones of its first tree.
        trees = [system.mounts[0] / str(tree) for tree in range(math.ceil(files / 25_000))]
        first = make_tree(trees[0], files // len(trees), 500, lambda: 6000)
        system.drain()
        for tree in trees[1:]:
            system.admin("clone", "--recursive", "/0", f"/{tree.name}")
        names = [os.path.relpath(path, trees[0]) for path in first]
        paths = [f"{tree}/{name}" for tree in trees for name in names]
        system.make_cold()

        def read_all() -> None:
            parallel(lambda part: list(map(read, paths[part::8])), range(8))

        for name in "the first", "bytes of the second pass":
            random.Random(name).shuffle(paths)
            with requests_per(system, files, name):
                received[name] = float(received_bytes(system, read_all))
        print(f"  (the mount's peak memory: {peak_mount_mib(system):.0f} MiB)")
    yield from against_first(received, 0.01)


def scan_beyond_name_cache(site: Site) -> Outcomes:
    """Processor time and memory of repeated scans over more files than a cache of 16 MiB holds."""
    files, costs = site.files or 140_000, {}
    with site.cluster("metadata_cache_mb=16") as system:
        top = system.mounts[0]

        def fill(part: int) -> None:
            os.mkdir(f"{top}/{part}")
            for number in range(files // 4):
                os.mknod(f"{top}/{part}/f{number}")

        parallel(fill, range(4))
        system.make_cold()
        for name in "the first", "second scan", "third scan":
            with requests_per(system, files, name):
                costs[name] = processor_seconds(system, "mount metad", lambda: scan(top))
        yield Outcome("the mount's peak memory, MiB", peak_mount_mib(system), "<=", 16 + 100)
    yield from against_first(costs, 1)


def two_viewers_one_file(site: Site) -> Outcomes:
    """Two descriptors read different parts of one file at the same pace."""
    part, step = 16 * MIB, MIB // 8
    with site.cluster() as system:
        (film := system.mounts[0] / "film").write_bytes(DATA * 48)
        system.make_cold()

        def watch() -> None:
            with opened(film) as first, opened(film) as second:
                for offset in range(0, part, step):
                    os.pread(first, step, offset)
                    os.pread(second, step, 2 * part + offset)
                    time.sleep(0.02)
                time.sleep(0.5)

        fetched = received_bytes(system, watch)
    yield from against_first({"those read": 2 * part, "bytes fetched": fetched}, 2.5)


def warm_queries(site: Site) -> Outcomes:
    """Repeated queries about unchanged files, with 10 ms between the hosts."""
    with site.cluster(rtt_ms=10) as system:
        top, numbers = system.mounts[0], itertools.count()
        file, other, *_ = make_tree(top / "v1", 10, 10)
        os.symlink("v1", top / "current")
        os.setxattr(file, "user.kind", b"x")
        system.make_cold()
        os.listdir(top / "v1/d0")
        queries: dict[str, Callable[[], object]] = {
            "stat": lambda: os.stat(file),
            "stat through a link": lambda: os.stat(top / "current/d0/f0"),
            "listxattr": lambda: os.listxattr(other),
            "getxattr": lambda: os.getxattr(file, "user.kind"),
            "a missing name": lambda: os.path.exists(f"{file}.{next(numbers)}"),
        }
        for name, query in queries.items():
            yield Outcome(f"{name}, round trips", median_seconds(30, query) / 0.01, "<=", 0.1)


def cold_stat(site: Site) -> Outcomes:
    """du, and stat by path as in git and make, on a fresh mount with 5 ms between the hosts."""
    files, times = site.files or 2000, {}
    with site.cluster(rtt_ms=5) as system:
        paths = make_tree(top := system.mounts[0] / "tree", files, 1000)
        loads: dict[str, Callable[[], object]] = {
            "a listing": lambda: scan(top),
            "du": lambda: run("du", "-s", top),
            "stat by path": lambda: list(map(os.stat, paths)),
        }
        for name, load in loads.items():
            system.make_cold()
            with requests_per(system, files, name):
                times[name] = seconds(load)
    yield from against_first(times, 2)


def data_set_shuffled(site: Site) -> Outcomes:
    """A fresh mount lists files of 20 to 200 KB and reads them in random order, with 10 ms."""
    with site.cluster(rtt_ms=10) as system:
        top, generator = system.mounts[0] / "set", random.Random(1)
        paths = make_tree(top, 1500, 750, lambda: generator.randint(20_000, 200_000))
        system.make_cold()
        list(os.walk(top))
        generator.shuffle(paths)
        with requests_per(system, 600, "read"):
            times = [seconds(read, path) for path in paths[:600]]
        with opened(paths[-1], os.O_RDONLY | os.O_DIRECT) as descriptor:
            bare = median_seconds(50, os.preadv, descriptor, [mmap.mmap(-1, BLOCK)], 0)
    # In the second half, the mount has had time to recognise the pattern.
    yield from against_first({"a direct read": bare, "a file": statistics.median(times[300:])}, 1.3)


CASES = [
    data_set_epochs, scan_beyond_name_cache, two_viewers_one_file, warm_queries, cold_stat,
    data_set_shuffled,
]
