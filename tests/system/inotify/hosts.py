# SPDX-License-Identifier: Apache-2.0
"""A watching mount, and `mnt` as the other host."""
import itertools
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from lab import sh
from mounts import Mount
from watcher import Watcher

KEY = "key_file=/etc/lumeofs/watcher/client.key"
NUMBERS = itertools.count()


def prepare() -> None:
    sh("""lumeofs changes keep 1h
          lumeofs token create --name watcher --root | lumeofs join - --etc /etc/lumeofs/watcher""")


def new_directory() -> str:
    name = f"place{next(NUMBERS)}"
    sh(f"mkdir mnt/{name} && sync mnt/{name}")
    return name


@contextmanager
def watching(options: str = "inotify", before: tuple[str, ...] = ()) -> Iterator[tuple[Mount, str]]:
    """Yields the watching mount of a new directory, and that directory on the other host."""
    name = new_directory()
    mount = Mount(name, f"{KEY},{options}", before, f":/{name}")
    yield mount, f"mnt/{name}"
    sh(f"umount.fuse.lumeofs {mount.path}")  # a replay may be under way
    assert mount.guard.wait(60) == 0


def catch_up(here: str, there: str) -> None:
    with Watcher(here, ["."]) as watcher:
        watcher.through(there)


def changes_by_watcher(there: str) -> list[dict[str, Any]]:
    lines = sh(f"lumeofs changes list /{os.path.basename(there)} --json").splitlines()
    changes = [json.loads(line) for line in lines]
    assert "lab" in {change.get("key") for change in changes}
    return [change for change in changes if change.get("key") == "watcher"]
