# SPDX-License-Identifier: Apache-2.0
"""Timing, and the figures that a scenario reports."""

import statistics
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple

Task = Callable[[], object]


class Figure(NamedTuple):
    name: str
    value: float
    unit: str
    limit: float = 0  # of the hardware, in the same unit; 0: none


def describe(figure: Figure) -> str:
    text = f"{figure.value:.{0 if figure.value >= 100 else 1}f} {figure.unit}".strip()
    if figure.limit:
        text += f" ({figure.value / figure.limit:.2f} of {figure.limit:g})"
    return text


def timed(task: Task) -> float:
    began = time.monotonic()
    task()
    return time.monotonic() - began


@contextmanager
def repeating(tasks: Sequence[Task], pause: float) -> Iterator[list[float]]:
    """Repeats each task in the background. The list gathers their latencies."""
    latencies: list[float] = []
    over = threading.Event()

    def repeat(task: Task) -> None:
        while not over.wait(pause):
            latencies.append(timed(task))

    with ThreadPoolExecutor(len(tasks) or 1) as pool:
        futures = [pool.submit(repeat, task) for task in tasks]
        try:
            yield latencies
        finally:
            over.set()
    for future in futures:
        future.result()


def latency_figures(name: str, latencies: list[float]) -> Iterator[Figure]:
    if not latencies:
        raise RuntimeError(f"{name}: no operation finished; increase --seconds")
    yield Figure(f"{name}, count", len(latencies), "")
    yield Figure(f"{name}, max", max(latencies) * 1e3, "ms")
    yield Figure(f"{name}, median", statistics.median(latencies) * 1e3, "ms")
    yield Figure(f"{name}, mean", statistics.fmean(latencies) * 1e3, "ms")
