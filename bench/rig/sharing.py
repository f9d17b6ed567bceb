# SPDX-License-Identifier: Apache-2.0
"""Scenarios in which several hosts use the same files."""

import itertools
import os
import statistics
import subprocess
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from tests.support.cluster.processes import opened, stop

from .figures import Figure, Task, repeating, timed
from .workload import Workload

LINE = b"x" * 99 + b"\n"
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND
IDLE_READER = 'exec sleep infinity <"$0"'
TAIL = 'exec tail -s 0.2 -f "$0"'
POLL = 'while :; do test -e "$0/done"; sleep 0.1; done'


def append_line(path: Path | str) -> None:
    descriptor = os.open(path, APPEND)
    os.write(descriptor, LINE)
    os.close(descriptor)


class Sharing(Workload):
    def new_path(self) -> Path:
        return self.system.mounts[0] / uuid.uuid4().hex

    def rate(self, step: Task) -> float:
        self.system.drain()
        latencies: list[float] = []
        seconds = self.measure(partial(self.for_seconds, step, latencies))
        return len(latencies) / seconds

    @contextmanager
    def on_second_host(self, script: str, path: Path) -> Iterator[None]:
        remote = self.system.mounts[1] / path.name
        process = self.rig.start("observer", "sh", "-c", script, remote, stdout=subprocess.DEVNULL)
        time.sleep(0.3)
        yield
        if process.poll():
            raise RuntimeError(f"`{script}` exited with {process.returncode}")
        stop(process)

    def appends(self, observer: str = ":") -> float:
        path = self.new_path()
        with opened(path, APPEND) as log:
            os.write(log, LINE * 100)
            with self.on_second_host(observer, path):
                return self.rate(partial(os.write, log, LINE))

    def creates(self, observer: str = ":") -> float:
        directory, numbers = self.new_path(), itertools.count()
        directory.mkdir()
        with self.on_second_host(observer, directory):
            return self.rate(lambda: append_line(f"{directory}/{next(numbers)}"))

    def sharing(self) -> Iterator[Figure]:
        """A writer's speed while another host watches, relative to its speed alone."""
        alone = self.appends()
        yield Figure("appends, alone", alone, "calls/s")
        yield Figure("appends, idle reader", 100 * self.appends(IDLE_READER) / alone, "%")
        yield Figure("appends, tail -f", 100 * self.appends(TAIL) / alone, "%")
        alone = self.creates()
        yield Figure("creates, alone", alone, "files/s")
        yield Figure("creates, polled directory", 100 * self.creates(POLL) / alone, "%")
        log = self.new_path()
        log.write_bytes(LINE * 100)
        reopens = self.rate(partial(append_line, log))
        yield Figure("open+append+close, against creates", 100 * reopens / alone, "%")

    def many_readers(self) -> Iterator[Figure]:
        """Server memory and the cost of a recall when all hosts but one cache the same tree."""
        writer, *readers = self.system.mounts
        names = [Path(f"d{number // 10}/f{number}") for number in range(self.load.files)]
        for name in names:
            (writer / name.parent).mkdir(exist_ok=True)
            (writer / name).write_bytes(LINE)
        self.system.make_cold()

        def read_tree(mount: Path) -> None:
            for name in names:
                (mount / name).read_bytes()

        read_tree(writer)  # fills the server's own caches
        before = self.system.metadata_memory()
        self.measure(*(partial(read_tree, mount) for mount in readers))
        growth = max(now - then for now, then in zip(self.system.metadata_memory(), before))
        yield Figure("leader memory, growth", growth / 1e6, "MB")
        yield Figure("per reader and file", growth / len(readers) / len(names), "bytes")

        time.sleep(1.1)  # the kernels' caches expire, which would add a constant delay
        visits = itertools.cycle(mount / name for name in reversed(names) for mount in readers)
        changed = names[::10]
        with self.rig.limited(), repeating([lambda: next(visits).read_bytes()], 0.01):
            creates = [timed((writer / name.with_name("new")).touch) for name in changed]
            appends = [timed(partial(append_line, writer / name)) for name in changed]
        if any((mount / changed[-1]).read_bytes() != 2 * LINE for mount in readers):
            raise RuntimeError("a reader returned stale data")
        yield Figure("create in a cached directory", statistics.median(creates) * 1e3, "ms")
        yield Figure("append to a cached file", statistics.median(appends) * 1e3, "ms")
