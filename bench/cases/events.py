# SPDX-License-Identifier: Apache-2.0
"""Cases about inotify events of other hosts."""

import ctypes
import os
import select
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from .support import Outcome, Outcomes, Site

IN_CLOSE_WRITE = 8


@contextmanager
def watched_directory(site: Site, options: str = "inotify") -> Iterator[tuple[Path, int]]:
    """A directory of the first host, and the second host's watch for closes in it."""
    with site.cluster(options, clients=2) as system:
        system.admin("changes", "keep", "1h")
        writer, watcher = (mount / "inbox" for mount in system.mounts)
        writer.mkdir()
        system.drain()
        libc = ctypes.CDLL(None)
        events = libc.inotify_init1(os.O_CLOEXEC)
        try:
            libc.inotify_add_watch(events, bytes(watcher), IN_CLOSE_WRITE)
            # The mounts learn with a delay that the log is on.
            while not select.select([events], [], [], 1)[0]:
                (writer / "first").write_bytes(b"x")
            yield writer, events
        finally:
            os.close(events)


def await_close(events: int, name: str) -> None:
    while select.select([events], [], [], 60)[0]:
        buffer, offset = os.read(events, 1 << 20), 0
        while offset < len(buffer):
            start, length = offset + 16, struct.unpack_from("I", buffer, offset + 12)[0]
            offset = start + length
            if buffer[start:offset].rstrip(b"\0") == name.encode():
                return
    raise TimeoutError(f"no event for {name}")


def event_delay(site: Site) -> Outcomes:
    """The time from a close on one host to its event on another."""
    delays = []
    with watched_directory(site) as (directory, events):
        for number in range(site.files or 200):
            with open(directory / str(number), "wb", buffering=0) as file:
                file.write(b"x" * 100)
                began = time.monotonic()
            await_close(events, str(number))
            delays.append(1000 * (time.monotonic() - began))
    delays.sort()
    print(f"  (median: {delays[len(delays) // 2]:.0f} ms)")
    yield Outcome("p99, ms", delays[len(delays) * 99 // 100], "<=", 200)


def write_files(directory: Path, count: int) -> float:
    began = time.monotonic()
    for number in range(count):
        (directory / str(number)).write_bytes(b"x" * 100)
    return time.monotonic() - began


def event_rate(site: Site) -> Outcomes:
    """One host writes small files into a watched directory as fast as it can."""
    files = site.files or 3000
    for options in "inotify", "inotify,sole_writer":
        with watched_directory(site, options) as (place, events), ProcessPoolExecutor(1) as pool:
            began = time.monotonic()
            writing = pool.submit(write_files, place, files)
            await_close(events, str(files - 1))
            followed, written = time.monotonic() - began, writing.result()
        print(f"  (files/s: {files / written:.0f} written, {files / followed:.0f} followed)")
        yield Outcome(f"{options}: delay at the end, ms", 1000 * (followed - written), "<=", 200)


CASES = [event_delay, event_rate]
