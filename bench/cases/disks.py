# SPDX-License-Identifier: Apache-2.0
"""Cases in which work waits for disks."""

import mmap
import os
import random
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from tests.support.cluster.processes import opened

from ..rig.lumeofs import LumeoFS
from ..rig.payload import BLOCK, CREATE, DATA, MIB, page_aligned, write_durably
from .support import Outcome, Outcomes, Site, parallel, pids, read, seconds


def restart_metads(system: LumeoFS) -> None:
    """After a compaction, so that they read nothing to replay their logs."""
    rig = system.rig
    for node in 1, 2, 3:
        system.admin("raft", "compact", f"master-{node}")
    running = [one for one in rig.processes if one.pid in pids(system, "metad")]
    for process in running:
        process.terminate()
    for process in running:
        process.wait(60)
    won = system.incidents()["elections"]
    for metad in system.cluster.metads:
        metad.start()
    rig.wait_for_startup(lambda: system.incidents()["elections"] > won, "a leader")


def leader_p99_ms(descriptor: int, goes_on: Callable[[], bool]) -> float:
    times: list[float] = []
    while not times or goes_on():
        times.append(seconds(os.fstatvfs, descriptor))
        time.sleep(0.005)
    return sorted(times)[len(times) * 99 // 100] * 1e3


def cold_metadata_blocks_others(site: Site) -> Outcomes:
    """A host's latency while another lists 300 files whose rows are scattered on 8 ms disks."""
    with site.cluster(clients=2, disk_ms=8, meta_on_disk=True) as system:
        walker, other = system.mounts
        for directory in "all", "old":
            os.mkdir(walker / directory)
        for number in range(20_000):
            os.mknod(f"{walker}/all/f{number}")
        for number in random.Random(1).sample(range(20_000), 300):
            os.rename(f"{walker}/all/f{number}", f"{walker}/old/f{number}")
        system.drain()
        restart_metads(system)
        time.sleep(3)
        system.make_cold()
        with opened(other / "hot", CREATE) as descriptor, system.rig.limited():
            end = time.monotonic() + 3
            usual = leader_p99_ms(descriptor, lambda: time.monotonic() < end)
            elections = system.incidents()["elections"]
            with subprocess.Popen(["du", "-s", walker / "old"], stdout=subprocess.DEVNULL) as du:
                during = leader_p99_ms(descriptor, lambda: du.poll() is None)
            time.sleep(2.5)
        print(f"  (p99 before the listing: {usual:.1f} ms)")
        yield Outcome("p99 during the listing, ms", during, "<=", max(3 * usual, 20))
        yield Outcome("elections", system.incidents()["elections"] - elections, "<=", 0)


def parallel_synced_writes(site: Site) -> Outcomes:
    """Eight threads overwrite blocks with O_DIRECT and O_DSYNC, with 10 ms between the hosts."""
    block, flags = mmap.mmap(-1, BLOCK), os.O_WRONLY | os.O_DIRECT | os.O_DSYNC

    def write(task: tuple[int, int]) -> None:
        thread, descriptor = task
        for number in range(25):
            os.pwritev(descriptor, [block], (number * 8 + thread) * BLOCK)

    with site.cluster(rtt_ms=10) as system, ExitStack() as files:
        descriptors = []
        for number in range(8):
            write_durably(path := system.mounts[0] / str(number), DATA)
            descriptors.append(files.enter_context(opened(path, flags)))
        apart = seconds(parallel, write, enumerate(descriptors))
        together = seconds(parallel, write, enumerate(descriptors[:1] * 8))
    yield Outcome("rate in one file, relative to a file each", apart / together, ">=", 0.7)


def one_stream_four_disks(site: Site) -> Outcomes:
    """One writer, then one reader, on three servers with four disks of 8 ms and 5 MB/s."""

    def write(path: Path | str) -> None:
        with opened(path, CREATE) as descriptor:
            for data in [page_aligned(DATA)] * 512:
                os.write(descriptor, data)
            os.fsync(descriptor)

    with site.cluster(disks=4, disk_ms=8, disk_mbs=5) as system:
        for work, limit, target in (write, 4 * 5e6, 0.7), (read, 12 * 5e6, 0.5):
            system.make_cold()
            system.rig.wait_for_idle_disks()
            with system.rig.limited():
                rate = 512 * MIB / seconds(work, system.mounts[0] / "file")
            yield Outcome(f"{work.__name__}, share of the disks' rate", rate / limit, ">=", target)


def mixed_disks(site: Site) -> Outcomes:
    """Random reads after one of three replicas has changed from 0.1 ms to 8 ms."""
    block, places = mmap.mmap(-1, BLOCK), random.Random(1).sample(range(0, 48 * MIB, BLOCK), 2200)
    with site.cluster(disk_ms=8) as system:
        path, disks = system.mounts[0] / "file", system.rig.disks
        path.write_bytes(DATA * 48)
        system.make_cold()
        system.rig.wait_for_idle_disks()
        with opened(path, os.O_RDWR | os.O_DIRECT) as descriptor, system.rig.limited():

            def share_of_first(reads: int) -> float:
                before = [disk.totals().bytes_read for disk in disks]
                for _ in range(reads):
                    os.preadv(descriptor, [block], places.pop())
                served = [disk.totals().bytes_read - old for disk, old in zip(disks, before)]
                return served[0] / sum(served)

            for disk in disks:
                disk.set_speed(0.1, 2000)
            share_of_first(1100)
            disks[0].set_speed(8, 150)
            share_of_first(500)
            yield Outcome("share of the reads on the hard disk", share_of_first(600), "<=", 0.05)


CASES = [cold_metadata_blocks_others, parallel_synced_writes, one_stream_four_disks, mixed_disks]
