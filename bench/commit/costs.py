# SPDX-License-Identifier: Apache-2.0
"""Measures the processor time and the system calls of changes in existing directories."""

import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.cluster.processes import run, wait_until

from ..prerequisites import BUILD_BIN
from .systems import System

Figures = dict[str, float]

TRAILING_WORK_SECONDS = 0.15  # for releases, and for followers that lag
# Waits and timers, and SQLite's page writes.
UNCOUNTED_CALLS = {"epoll_wait", "epoll_pwait", "read", "timerfd_settime", "pwrite64", "total"}
BACKGROUND_CALLS_MAX = 0.5  # per operation; a rarer call is not part of a commit


def load(operation: str, count: int, directories: list[Path]) -> tuple[float, float]:
    """Returns the elapsed seconds, and the processor seconds of the calling program."""
    elapsed, used = run(BUILD_BIN / "commit_load", operation, count, *directories).split()
    return float(elapsed), float(used)


def thread_files(pids: list[int], name: str) -> Iterator[str]:
    for pid in pids:
        for task in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                yield (task / name).read_text()


def processor_seconds(pids: list[int]) -> float:
    return sum(int(text.split()[0]) for text in thread_files(pids, "schedstat")) / 1e9


def processor_time(system: System, operation: str, count: int, directories: list[Path]) -> Figures:
    roles, operations = system.roles(), count * len(directories)
    before = {role: processor_seconds(pids) for role, pids in roles.items()}
    elapsed, caller = load(operation, count, directories)
    time.sleep(TRAILING_WORK_SECONDS)
    used = {role: processor_seconds(pids) - before[role] for role, pids in roles.items()}
    if system.roles() != roles:
        raise RuntimeError("the leader changed or a process restarted; repeat on an idle machine")
    used["all processes"] = sum(used.values()) + caller
    figures = {f"{role}, µs": seconds * 1e6 / operations for role, seconds in used.items()}
    return figures | {"per second": operations / elapsed}


@contextmanager
def traced(pids: list[int], summary: Path) -> Iterator[dict[str, int]]:
    """Counts system calls by name. The result is filled at the end of the block."""
    def is_attached() -> bool:
        return not any("TracerPid:\t0\n" in text for text in thread_files(pids, "status"))

    calls: dict[str, int] = {}
    command = ["strace", "-q", "-f", "-c", "-U", "name,calls", "-o", str(summary)]
    with subprocess.Popen([*command, *(f"--attach={pid}" for pid in pids)]) as tracer:
        try:
            wait_until(is_attached, "strace to attach", 20)
            yield calls
        finally:
            tracer.send_signal(signal.SIGINT)
    rows = map(str.split, summary.read_text().splitlines())
    calls |= {row[0]: int(row[1]) for row in rows if row[1].isdigit()}
    if not calls:
        raise RuntimeError("strace counted no system call")


def system_calls(system: System, operation: str, count: int, directories: list[Path]) -> Figures:
    roles, operations = system.roles(), count * len(directories)
    with traced(roles["leader"], system.directory / "leader.calls") as leader:
        with traced(roles["mount"], system.directory / "mount.calls") as mount:
            load(operation, count, directories)
    counted = {
        f"leader's {name}": calls / operations for name, calls in sorted(leader.items())
        if name not in UNCOUNTED_CALLS and calls / operations >= BACKGROUND_CALLS_MAX
    }
    polls = mount.get("poll", 0) / operations
    return {"mount's poll": polls, "leader's system calls": sum(counted.values())} | counted
