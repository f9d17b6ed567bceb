# SPDX-License-Identifier: Apache-2.0
"""Keeps other work on this machine out of a measurement."""

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

IDLE_LOAD_MAX = 0.12
IDLE_WAIT_SECONDS = 20
SAMPLE_SECONDS = 0.5
LOCK_HANDOVER_SECONDS = 2


def busy_and_total_ticks() -> tuple[int, int]:
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    user, nice, system, _, _, irq, softirq, _ = ticks
    return user + nice + system + irq + softirq, sum(ticks)


def wait_until_idle(seconds_max: float = IDLE_WAIT_SECONDS) -> float:
    """Waits for the previous run's deletions and write-back. Returns the remaining load, 0 to 1."""
    os.sync()
    deadline = time.monotonic() + seconds_max
    while True:
        busy_before, total_before = busy_and_total_ticks()
        time.sleep(SAMPLE_SECONDS)
        busy, total = busy_and_total_ticks()
        load = (busy - busy_before) / max(1, total - total_before)
        if load <= IDLE_LOAD_MAX or time.monotonic() > deadline:
            return load


class MachineLock:
    """A file lock that spans consecutive runs, and is offered to others every `hold_seconds`."""

    def __init__(self, path: str, hold_seconds: float) -> None:
        self.descriptor = os.open(path, os.O_RDONLY | os.O_CREAT, 0o644) if path else None
        self.hold_seconds = hold_seconds
        self.release_at: float | None = None

    @contextmanager
    def held(self) -> Iterator[None]:
        if self.descriptor is None:
            yield
            return
        if self.release_at is None:
            fcntl.flock(self.descriptor, fcntl.LOCK_EX)
            self.release_at = time.monotonic() + self.hold_seconds
        yield
        if time.monotonic() > self.release_at:
            fcntl.flock(self.descriptor, fcntl.LOCK_UN)
            self.release_at = None
            time.sleep(LOCK_HANDOVER_SECONDS)
