# SPDX-License-Identifier: Apache-2.0
"""What the cases share: a cluster, trees of files, and counters."""

import os
import re
import signal
import statistics
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from tests.support.cluster.processes import children, opened, run

from ..rig.figures import timed
from ..rig.hardware import Rig
from ..rig.lumeofs import LumeoFS
from ..rig.payload import CREATE, DATA
from ..rig.settings import Hardware, Software

CASE_SECONDS_MAX = 1800
Item = TypeVar("Item")
Value = TypeVar("Value")


class Outcome(NamedTuple):
    name: str
    value: float
    relation: str  # "<=" or ">="
    target: float

    def is_met(self) -> bool:
        return self.value <= self.target if self.relation == "<=" else self.value >= self.target


Outcomes = Iterator[Outcome]


class Site(NamedTuple):
    tls: bool
    files: int  # 0: each case's own number
    programs: tuple[str, ...] = ()  # empty: all of a case

    @contextmanager
    def cluster(self, options: str = "", **hardware: Any) -> Iterator[LumeoFS]:
        seconds_max = CASE_SECONDS_MAX + self.files // 100
        signal.alarm(seconds_max + 10)
        with Rig(Hardware(**hardware)) as rig:
            rig.build()
            system = LumeoFS(rig, Software(self.tls, options))
            watchdog = threading.Timer(seconds_max, system.abort_mounts)
            watchdog.start()
            rig.callback(watchdog.cancel)
            yield system


def seconds(work: Callable[..., object], *arguments: object) -> float:
    return timed(lambda: work(*arguments))


def median_seconds(count: int, work: Callable[..., object], *arguments: object) -> float:
    return statistics.median(seconds(work, *arguments) for _ in range(count))


def drained_seconds(system: LumeoFS, *command: object) -> float:
    """Includes the write-back of what the command has changed."""
    return seconds(run, *command) + seconds(system.drain)


def against_first(costs: dict[str, float], target: float) -> Outcomes:
    first, *others = costs
    for name in others:
        yield Outcome(f"{name}, relative to {first}", costs[name] / costs[first], "<=", target)


def parallel(work: Callable[[Item], Value], items: Iterable[Item]) -> list[Value]:
    with ThreadPoolExecutor(64) as pool:
        return list(pool.map(work, items))


def make_tree(
    top: Path, files: int, per_directory: int, size: Callable[[], int] = lambda: 100
) -> list[str]:
    paths = [f"{top}/d{number // per_directory}/f{number}" for number in range(files)]
    for number, path in enumerate(paths):
        if number % per_directory == 0:
            os.makedirs(os.path.dirname(path))
        with opened(path, CREATE) as descriptor:
            os.write(descriptor, DATA[: size()])
    return paths


def read(path: Path | str) -> None:
    with opened(path) as descriptor:
        while os.read(descriptor, 1 << 18):
            pass


def scan(top: Path) -> None:
    """Gets the attributes of a tree of make_tree while it lists them."""
    for directory in os.listdir(top):
        for entry in os.scandir(top / directory):
            entry.stat()


@contextmanager
def requests_per(system: LumeoFS, count: int, title: str) -> Iterator[None]:
    """Prints the metads' requests per file. Unlike times, they do not depend on the load."""

    def totals() -> Counter[str]:
        found: Counter[str] = Counter()
        pattern = r'^lumeofs_requests_total{op="(\w+)".*node_id="master.* (\d+)$'
        for kind, number in re.findall(pattern, system.admin("metrics"), re.M):
            found[kind] += int(number)
        del found["renew"]
        return found

    before = totals()
    yield
    used = totals() - before
    kinds = [f"{kind} {n / count:.2f}" for kind, n in used.most_common() if n >= count / 200]
    print(f"  ({title}: {used.total() / count:.2f} requests per file; {', '.join(kinds)})")


def pids(system: LumeoFS, program: str) -> list[int]:
    """The running processes of "metad", "chunkd" or "mount", with their descendants."""
    rig = system.rig
    running = (one.pid for one in rig.processes if one.poll() is None)
    found = [pid for pid in running if rig.log_paths[pid].stem.endswith("-" + program)]
    for pid in found:
        found += children(pid)
    return found


def processor_seconds(system: LumeoFS, programs: str, work: Callable[[], object]) -> float:
    def used() -> int:
        nanoseconds = 0
        for pid in (pid for program in programs.split() for pid in pids(system, program)):
            for task in Path(f"/proc/{pid}/task").iterdir():
                with suppress(FileNotFoundError, ProcessLookupError):
                    nanoseconds += int((task / "schedstat").read_text().split()[0])
        return nanoseconds

    before = used()
    work()
    return (used() - before) / 1e9


def received_bytes(system: LumeoFS, work: Callable[[], object]) -> int:
    """By the first client."""
    host = system.rig.clients[0]
    before = host.traffic()[0]
    work()
    return host.traffic()[0] - before
