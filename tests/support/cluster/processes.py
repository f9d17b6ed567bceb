# SPDX-License-Identifier: Apache-2.0
"""Runs commands, starts programs, and polls conditions."""

import ctypes
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

LIBC = ctypes.CDLL(None, use_errno=True)


def run(*command: object, check: bool = True, **options: Any) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=600, **options)
    if check and done.returncode != 0:
        raise RuntimeError(f"{' '.join(words)}: {(done.stderr or done.stdout).strip()}")
    return str(done.stdout)


def checked(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def wait_until(
    condition: Callable[[], Any], what: str, seconds: float = 90, pause: float = 0.1,
    tolerated: tuple[type[Exception], ...] = (),
) -> Any:
    """Returns the first true result. A tolerated exception is raised only after the deadline."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
        except tolerated:
            if time.monotonic() > deadline:
                raise
        else:
            if time.monotonic() > deadline:
                raise TimeoutError(f"waited {seconds:g} s for {what}")
        time.sleep(pause)


@contextmanager
def opened(path: Path | str, flags: int = os.O_RDONLY) -> Iterator[int]:
    descriptor = os.open(path, flags, 0o644)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def children(pid: int) -> list[int]:
    return list(map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))


def resident_bytes(pid: int, field: str = "VmRSS") -> int:
    return int(Path(f"/proc/{pid}/status").read_text().split(f"{field}:")[1].split()[0]) << 10


def stop(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


class Supervisor(ExitStack):
    """Owns programs and their logs. Closing it kills them."""

    # Linux shares the processors equally between sessions.
    grouping: Mapping[str, object] = {"start_new_session": True}

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory
        self.processes: list[subprocess.Popen[str]] = []
        self.log_paths: dict[int, Path] = {}

    def log_of(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def start(self, name: str, *command: object, **options: Any) -> subprocess.Popen[str]:
        """The program also ends with the calling thread."""
        words = ["setpriv", "--pdeathsig", "KILL", *map(str, command)]
        with self.log_of(name).open("a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            options = {**streams, **self.grouping, **options}
            process = subprocess.Popen(words, text=True, **options)
        self.callback(stop, process)
        self.processes.append(process)
        self.log_paths[process.pid] = self.log_of(name)
        return process

    def exit_error(self, process: subprocess.Popen[str]) -> RuntimeError:
        log = self.log_paths[process.pid]
        tail = "\n".join(log.read_text(errors="replace").splitlines()[-10:])
        return RuntimeError(f"{log.stem} exited with {process.returncode}:\n{tail}")
