# SPDX-License-Identifier: Apache-2.0
"""Scenarios with sequential and random I/O on large files."""

import os
import random
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from tests.support.cluster.processes import opened

from ..prerequisites import require_packages
from ..programs.services import PACKAGES, service_jobs
from .figures import Figure, Task, latency_figures, repeating, timed
from .payload import BLOCK, CREATE, DATA, MIB, page_aligned, write_durably
from .system import REPLICAS
from .workload import Workload


class LargeFiles(Workload):
    @property
    def stream_bytes(self) -> int:
        return self.load.mib // self.load.streams * MIB

    @property
    def total_mb(self) -> float:
        return self.stream_bytes * self.load.streams / 1e6

    def bandwidth_limit(self, replicas: int) -> float:
        """MB/s with saturated disks or links, if each byte involves `replicas` servers."""
        hardware, limits = self.hardware, []
        if hardware.disk_ms:
            limits.append(len(self.rig.disks) * hardware.disk_mbs / replicas)
        if hardware.mbit and not (hardware.local and replicas == 1):
            links = min(hardware.clients, hardware.servers / (replicas - hardware.local))
            limits.append(links * hardware.mbit / 8)
        return min(limits, default=0)

    @contextmanager
    def streams(self, flags: int, work: Callable[[int, int], None]) -> Iterator[list[Task]]:
        """Opens the file of each stream. Its task is work(descriptor, first offset)."""
        with ExitStack() as files:
            tasks: list[Task] = []
            for number in range(self.load.streams):
                mount = self.system.mounts[number % len(self.system.mounts)]
                name, part = (0, number) if self.load.shared else (number, 0)
                descriptor = files.enter_context(opened(mount / f"stream{name}", flags))
                tasks.append(partial(work, descriptor, part * self.stream_bytes))
            yield tasks

    def write_range(self, descriptor: int, first: int) -> None:
        data = page_aligned(DATA[: self.load.io_kib << 10])
        for offset in range(first, first + self.stream_bytes, len(data)):
            if os.pwrite(descriptor, data, offset) != len(data):
                raise RuntimeError("short write")
        os.fsync(descriptor)

    def read_range(self, descriptor: int, first: int) -> None:
        data = DATA[: self.load.io_kib << 10]
        for offset in range(first, first + self.stream_bytes, len(data)):
            if os.pread(descriptor, len(data), offset) != data:
                raise RuntimeError("wrong data")

    def prepare_streams(self) -> None:
        """Writes one file at a time, so that each is contiguous on the disks."""
        with self.streams(CREATE, self.write_range) as tasks:
            for task in tasks:
                self.run_parallel([task])
        self.system.make_cold()

    def write_to_disks(self, writers: Sequence[Task]) -> None:
        """Includes the write-back of servers that acknowledge from their page cache."""
        if self.system.fsync_reaches_disks:
            return self.run_parallel(writers)
        syncs = [disk.sync for disk in self.rig.disks]
        with repeating(syncs, 0.5):
            self.run_parallel(writers)
        self.run_parallel(syncs)

    def write(self) -> Iterator[Figure]:
        """Sequential writes, until all replicas are on the disks."""
        with self.streams(CREATE, self.write_range) as tasks:
            seconds = self.measure(partial(self.write_to_disks, tasks))
        yield Figure("write", self.total_mb / seconds, "MB/s", self.bandwidth_limit(REPLICAS))

    def read(self) -> Iterator[Figure]:
        """Cold sequential reads."""
        self.prepare_streams()
        with self.streams(os.O_RDONLY, self.read_range) as tasks:
            seconds = self.measure(*tasks)
        yield Figure("read", self.total_mb / seconds, "MB/s", self.bandwidth_limit(1))

    def random_read(self) -> Iterator[Figure]:
        """Cold random 4 KiB reads; at most one from each 128 KiB, so that no cache helps."""
        self.prepare_streams()
        latencies: list[float] = []
        over = threading.Event()

        def work(descriptor: int, first: int) -> None:
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_RANDOM)
            offsets = range(first, first + self.stream_bytes, 128 << 10)
            end = time.monotonic() + self.load.seconds
            for offset in random.Random(descriptor).sample(offsets, len(offsets)):
                if over.is_set() or time.monotonic() > end:
                    break
                latencies.append(timed(partial(os.pread, descriptor, BLOCK, offset)))
            over.set()

        with self.streams(os.O_RDONLY, work) as tasks:
            seconds = self.measure(*tasks)
        limit = len(self.rig.disks) * 1e3 / self.hardware.disk_ms if self.hardware.disk_ms else 0
        yield Figure("random read", len(latencies) / seconds, "ops/s", limit)

    def random_write(self) -> Iterator[Figure]:
        """Random 4 KiB overwrites, each with an fdatasync, for longer than a checkpoint period."""
        self.prepare_streams()
        latencies: list[float] = []

        def overwrite(descriptor: int, first: int) -> None:
            offset = first + random.randrange(0, self.stream_bytes, BLOCK)
            os.pwrite(descriptor, DATA[:BLOCK], offset)
            os.fdatasync(descriptor)

        def work(descriptor: int, first: int) -> None:
            self.for_seconds(partial(overwrite, descriptor, first), latencies)

        with self.streams(os.O_WRONLY, work) as tasks:
            seconds = self.measure(partial(self.write_to_disks, tasks))
        yield from latency_figures("overwrite", latencies)
        yield Figure("random write", len(latencies) / seconds, "ops/s")

    def repair(self) -> Iterator[Figure]:
        """The p99 latency of small reads and synced writes while a server's data is copied."""
        self.prepare_streams()

        def access(descriptor: int) -> None:
            offset = random.randrange(0, self.stream_bytes, BLOCK)
            if random.random() < 0.5:
                os.pread(descriptor, BLOCK, offset)
            else:
                os.pwrite(descriptor, DATA[:BLOCK], offset)
                os.fdatasync(descriptor)

        def p99_ms(*beside: Task) -> float:
            latencies: list[float] = []

            def work(descriptor: int, _: int) -> None:
                self.for_seconds(partial(access, descriptor), latencies)

            with self.streams(os.O_RDWR, work) as tasks:
                self.measure(*beside, *tasks)
            return sorted(latencies)[len(latencies) * 99 // 100] * 1e3

        at_rest, copying = p99_ms(), p99_ms(self.system.start_copying)
        yield Figure("p99 at rest", at_rest, "ms")
        yield Figure("p99 while copying", copying, "ms")
        yield Figure("slowdown", copying / at_rest, "times")

    def elections(self) -> Iterator[Figure]:
        """Elections, and the latency of a durable create, while streams write on the same disks."""
        before = self.system.incidents().get("elections", 0)
        latencies: list[float] = []

        def create() -> None:
            write_durably(self.system.mounts[0] / f"empty{time.monotonic_ns()}", b"")

        def work(writers: list[Task]) -> None:
            if self.load.sick_ms:  # the first host bootstraps the cluster and leads it
                self.rig.disks[0].set_speed(self.load.sick_ms, self.hardware.disk_mbs)
            with repeating([create], 0.1) as seen:
                self.write_to_disks([*writers, partial(time.sleep, self.load.seconds)])
            latencies.extend(seen)

        with self.streams(CREATE, self.write_range) as tasks:
            self.measure(partial(work, tasks))
        yield from latency_figures("create+fsync", latencies)
        yield Figure("elections", self.system.incidents().get("elections", 0) - before, "")

    def sick_disk(self) -> Iterator[Figure]:
        """Latency of unaffected files while files on one very slow disk are read."""
        sick, size = self.rig.disks[-1], self.load.mib // self.load.files * MIB
        paths = [self.system.mounts[0] / f"marked-{n:05}" for n in range(self.load.files)]
        for path in paths:
            write_durably(path, path.name.encode().ljust(MIB, b".") * (size // MIB))
        marks = set(re.findall(rb"marked-\d{5}", b"".join(map(Path.read_bytes, sick.files()))))
        print(f"  ({len(marks)} of {len(paths)} files have a replica on the sick disk)")
        healthy = [path for path in paths if path.name.encode() not in marks]
        affected = [path for path in paths if path not in healthy]
        if not affected or len(healthy) < 2:
            raise RuntimeError("too few affected or unaffected files; increase --files or --disks")

        def access(choice: list[Path], flags: int) -> None:
            offset = random.randrange(MIB, size, BLOCK)
            with opened(random.choice(choice), flags) as descriptor:
                if flags == os.O_RDONLY:
                    os.pread(descriptor, BLOCK, offset)
                else:
                    os.pwrite(descriptor, DATA[:BLOCK], offset)
                    os.fsync(descriptor)

        for state, access_ms in ("before", self.hardware.disk_ms), ("sick", self.load.sick_ms):
            self.system.make_cold()
            reads: list[float] = []
            writes: list[float] = []
            loads = [(affected, os.O_RDONLY, list[float]())] * self.load.streams
            loads += [(healthy[::2], os.O_RDONLY, reads), (healthy[1::2], os.O_WRONLY, writes)]
            self.measure(
                partial(sick.set_speed, access_ms, self.hardware.disk_mbs),
                *(partial(self.for_seconds, partial(access, choice, flags), seen)
                  for choice, flags, seen in loads),
            )
            yield from latency_figures(f"{state}: healthy write+fsync", writes)
            yield from latency_figures(f"{state}: healthy read", reads)

    def services(self) -> Iterator[Figure]:
        """PostgreSQL, SQLite, mixed reads and writes, and shared mappings, each on --mib MiB."""
        require_packages(PACKAGES)
        jobs = service_jobs(self.system.mounts[0], self.load.mib, self.load.seconds)
        yield from self.run_jobs("services", jobs)
