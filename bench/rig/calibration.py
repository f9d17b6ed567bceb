# SPDX-License-Identifier: Apache-2.0
"""Measures the emulated disks and links without a distributed file system."""

import mmap
import os
import random
import socket
import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.support.cluster.processes import opened

from .figures import Figure, timed
from .hardware import Rig
from .payload import BLOCK, DATA, MIB


def calibrate_disks(rig: Rig) -> Iterator[Figure]:
    def read(path: Path, size: int, offsets: list[int]) -> None:
        with opened(path, os.O_DIRECT) as descriptor, mmap.mmap(-1, size) as buffer:
            for offset in offsets:
                os.preadv(descriptor, [buffer], offset)

    def rate(size: int, offsets: list[int]) -> float:
        with rig.limited(), ThreadPoolExecutor(len(paths)) as pool:
            seconds = timed(lambda: list(pool.map(lambda path: read(path, size, offsets), paths)))
        return len(paths) * len(offsets) / seconds

    paths, hardware = [disk.path / "file" for disk in rig.disks], rig.hardware
    for disk, path in zip(rig.disks, paths):
        path.write_bytes(DATA * 64)
        disk.evict()
    scattered = rate(BLOCK, random.sample(range(0, 64 * MIB, BLOCK), 200))
    yield Figure("disks, random", scattered, "ops/s", len(paths) * 1e3 / hardware.disk_ms)
    in_order = rate(MIB, list(range(0, 64 * MIB, MIB))) * MIB / 1e6
    yield Figure("disks, sequential", in_order, "MB/s", len(paths) * hardware.disk_mbs)


def calibrate_link(rig: Rig) -> Iterator[Figure]:
    with rig.hosts[0].entered():
        listener = rig.enter_context(socket.create_server((rig.hosts[0].address, 0)))
    with rig.hosts[1].entered():
        near = rig.enter_context(socket.create_connection(listener.getsockname()))
    with listener.accept()[0] as far, rig.limited(), ThreadPoolExecutor() as pool:

        def ping() -> None:
            near.send(b".")
            far.send(far.recv(1))
            near.recv(1)

        trips = [timed(ping) for _ in range(200)]
        yield Figure("round trip", statistics.fmean(trips) * 1e3, "ms", rig.hardware.rtt_ms)
        pool.submit(near.sendall, DATA * 64)
        seconds = timed(lambda: far.recv(64 * MIB, socket.MSG_WAITALL))
        yield Figure("link", 64 * MIB / 1e6 / seconds, "MB/s", rig.hardware.mbit / 8)
