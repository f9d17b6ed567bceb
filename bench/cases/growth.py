# SPDX-License-Identifier: Apache-2.0
"""Cases in which a call must cost the same at ten times the size."""

import fcntl
import os
import resource
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from tests.support.cluster.processes import opened

from ..rig.payload import BLOCK, CREATE, DATA, MIB
from .support import Outcomes, Site, against_first, make_tree, processor_seconds


def many_open_files(site: Site) -> Outcomes:
    """The mount's processor time for writes beside 10,000 idle descriptors."""
    files = site.files or 10_000
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files + 1000, hard_limit))

    def write(path: Path, size: int, count: int) -> None:
        with opened(path, CREATE) as descriptor:
            for _ in range(count):
                os.write(descriptor, DATA[:size])
            os.fsync(descriptor)
        path.unlink()

    with site.cluster() as system, ExitStack() as descriptors:
        top = system.mounts[0]
        paths = make_tree(top / "idle", files, 500, lambda: 0)
        (top / "quota").mkdir()
        os.setxattr(top / "quota", "lumeofs.quota.bytes", b"1T")
        system.make_cold()
        loads = {
            "4 KiB writes below a quota": partial(write, top / "quota/file", BLOCK, 3000),
            "1 MiB writes": partial(write, top / "file", MIB, 256),
        }
        alone = {name: processor_seconds(system, "mount", load) for name, load in loads.items()}
        for path in paths:
            descriptors.enter_context(opened(path))
        time.sleep(1.5)
        for name, load in loads.items():
            cost = processor_seconds(system, "mount", load)
            yield from against_first({"no open files": alone[name], name: cost}, 1.5)


def range_locks(site: Site) -> Outcomes:
    """Processor time to lock and unlock a byte of a file that two hosts lock."""
    costs = {}
    with site.cluster(clients=2) as system:
        own, other = (mount / "file" for mount in system.mounts)
        with opened(own, CREATE) as descriptor, opened(other, CREATE) as elsewhere:

            def lock_and_unlock() -> None:
                for command in [fcntl.LOCK_EX, fcntl.LOCK_UN] * 1000:
                    fcntl.lockf(descriptor, command, 1, 2)

            fcntl.lockf(elsewhere, fcntl.LOCK_EX, 1, 0)
            for count in 400, 4000:
                for number in range(count):
                    fcntl.lockf(descriptor, fcntl.LOCK_EX, 1, 4 + 2 * number)
                costs[f"{count} locks"] = processor_seconds(system, "mount metad", lock_and_unlock)
    yield from against_first(costs, 1.5)


def seek_hole(site: Site) -> Outcomes:
    """Processor time of SEEK_HOLE in sparse files."""

    def seek(descriptor: int, offsets: range) -> None:
        for number in range(2000):
            os.lseek(descriptor, offsets[number * len(offsets) // 2000], os.SEEK_HOLE)

    with site.cluster() as system:
        for unit, step, size in ("extents", 2 * BLOCK, 800), ("chunks", 64 * MIB, 50):
            costs = {}
            for count in size, 10 * size:
                name, offsets = f"{count} {unit}", range(0, count * step, step)
                with opened(system.mounts[0] / name, CREATE) as descriptor:
                    for offset in offsets:
                        os.pwrite(descriptor, DATA[:BLOCK], offset)
                    os.fsync(descriptor)
                    work = partial(seek, descriptor, offsets)
                    costs[name] = processor_seconds(system, "mount metad chunkd", work)
            yield from against_first(costs, 1.5)


CASES = [many_open_files, range_locks, seek_hole]
