# SPDX-License-Identifier: Apache-2.0
"""Owns the processes, mounts and files of one run, and removes them when the run ends."""

from __future__ import annotations

import ctypes
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

LIBC = ctypes.CDLL(None, use_errno=True)
MNT_DETACH = 2


def run(*command: object, **options: Any) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=600, **options)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(words)}: {done.stderr.strip()}")
    return str(done.stdout)


def checked(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def wait_until(condition: Callable[[], object], what: str, seconds: float = 90) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(0.1)


@contextmanager
def opened(path: Path | str, flags: int = os.O_RDONLY) -> Iterator[int]:
    descriptor = os.open(path, flags, 0o644)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def remove_mount_point(path: Path) -> None:
    LIBC.umount2(bytes(path), MNT_DETACH)  # fails if nothing is mounted any more
    if path.is_dir():
        path.rmdir()
    else:
        path.unlink()


def stop(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


def tree_ticks(pid: int) -> int:
    """Processor time of a process and its running descendants, such as a mount under its guard."""
    with suppress(FileNotFoundError, ProcessLookupError):
        row = Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return int(row[11]) + int(row[12]) + sum(tree_ticks(int(child)) for child in children)
    return 0


class Sandbox(ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.processes: list[subprocess.Popen[str]] = []
        self.log_paths: dict[int, Path] = {}
        self.directory = Path(tempfile.mkdtemp(prefix="rig-"))
        self.callback(remove_mount_point, self.directory)

    def start(self, name: str, *command: object, **options: Any) -> subprocess.Popen[str]:
        """Starts a program that ends with the run. Its output goes to NAME.log."""
        words = ["setpriv", "--pdeathsig", "KILL", *map(str, command)]
        with open(self.directory / f"{name}.log", "a") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **options}
            process = subprocess.Popen(words, text=True, process_group=0, **options)
        self.callback(stop, process)
        self.processes.append(process)
        self.log_paths[process.pid] = Path(log.name)
        return process

    def wait_for_startup(self, condition: Callable[[], object], what: str) -> None:
        """Like wait_until, but reports a failed program at once, with the end of its log."""

        def is_ready() -> object:
            for process in self.processes:
                if process.poll():
                    log = self.log_paths[process.pid]
                    tail = "\n".join(log.read_text().splitlines()[-3:])
                    raise RuntimeError(f"{log.stem} exited with {process.returncode}: {tail}")
            return condition()

        wait_until(is_ready, what)

    def make_mount_point(self, name: str) -> Path:
        path = self.directory / name
        path.mkdir()
        self.callback(remove_mount_point, path)
        return path

    def processor_seconds(self) -> float:
        """Processor time of this program and its daemons, excluding kernel threads."""
        ticks = sum(tree_ticks(one.pid) for one in self.processes if one.poll() is None)
        return ticks / os.sysconf("SC_CLK_TCK") + sum(os.times()[:4])
