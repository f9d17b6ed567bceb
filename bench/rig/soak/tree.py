# SPDX-License-Identifier: Apache-2.0
"""A directory tree on several mounts, with a model of its contents. No error is retried."""

import os
import random
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from ..payload import MIB
from ..sandbox import opened
from .content import Content, between, fresh, overwritten, pieces, size_of

Model = dict[str, Content]  # by relative path


def verify_file(path: Path, content: Content) -> None:
    with open(path, "rb", buffering=MIB) as file:
        if (size := os.fstat(file.fileno()).st_size) != size_of(content):
            raise RuntimeError(f"{path} has {size} bytes instead of {size_of(content)}")
        for piece in pieces(content):
            offset = file.tell()
            if (found := file.read(len(piece))) != piece:
                equal = next((n for n, a in enumerate(found) if a != piece[n]), len(found))
                raise RuntimeError(f"{path} differs at byte {offset + equal}")
        if file.read(1):
            raise RuntimeError(f"{path} has data beyond its size")


def files_below(directory: Path) -> Iterator[Path]:
    for entry in list(os.scandir(directory)):
        yield from files_below(Path(entry)) if entry.is_dir() else [Path(entry)]


def verify_names(root: Path, model: Model) -> None:
    found = Counter(str(path.relative_to(root)) for path in files_below(root))
    if found != (expected := Counter(model.keys())):
        raise RuntimeError(f"{root} lacks {list(expected - found)}, has {list(found - expected)}")


class Tree:
    """Belongs to one thread. `mount` selects the mount that an operation uses."""

    def __init__(self, name: str, roots: list[Path], seed: int) -> None:
        self.name, self.roots = name, [root / name for root in roots]
        self.dice = random.Random(f"{seed} {name}")
        self.model: Model = {}
        self.counts: Counter[str] = Counter()
        self.roots[0].mkdir()

    def size(self, name: str) -> int:
        return size_of(self.model[name])

    def write_to(self, descriptor: int, name: str, offset: int, size: int) -> None:
        """The descriptor must be at `offset`, or append there."""
        new = fresh(self.dice, size)
        for piece in pieces(new):
            if os.write(descriptor, piece) != len(piece):
                raise RuntimeError(f"short write to {self.name}/{name}")
        self.model[name] = overwritten(self.model.get(name, ()), offset, new)
        self.counts["bytes written"] += size

    def create(self, mount: int, name: str, size: int, sync: bool) -> None:
        self._write(mount, name, os.O_CREAT | os.O_EXCL, 0, size, sync)
        self.counts["creates with fsync" if sync else "creates without fsync"] += 1

    def append(self, mount: int, name: str, size: int, sync: bool) -> None:
        self._write(mount, name, os.O_APPEND, self.size(name), size, sync)
        self.counts["appends"] += 1

    def overwrite(self, mount: int, name: str, size: int, sync: bool) -> None:
        offset = self.dice.randint(0, max(self.size(name) - size, 0))
        self._write(mount, name, 0, offset, size, sync)
        self.counts["overwrites"] += 1

    def truncate(self, mount: int, name: str) -> None:
        size = self.dice.randint(0, self.size(name))
        os.truncate(self.roots[mount] / name, size)
        self.model[name] = between(self.model[name], 0, size)
        self.counts["truncations"] += 1

    def rename(self, mount: int, name: str, new_name: str) -> None:
        os.rename(self.roots[mount] / name, self.roots[mount] / new_name)
        self.model[new_name] = self.model.pop(name)
        self.counts["renames"] += 1

    def delete(self, mount: int, name: str) -> None:
        os.unlink(self.roots[mount] / name)
        del self.model[name]
        self.counts["deletions"] += 1

    def verify(self, mount: int, name: str) -> None:
        verify_file(self.roots[mount] / name, self.model[name])
        self.counts["files verified"] += 1
        self.counts["bytes verified"] += self.size(name)

    def verify_listing(self, mount: int) -> None:
        verify_names(self.roots[mount], self.model)
        self.counts["listings verified"] += 1

    def _write(self, mount: int, name: str, flags: int, offset: int, size: int, sync: bool) -> None:
        with opened(self.roots[mount] / name, os.O_WRONLY | flags) as descriptor:
            os.lseek(descriptor, offset, os.SEEK_SET)
            self.write_to(descriptor, name, offset, size)
            if sync:
                os.fsync(descriptor)
