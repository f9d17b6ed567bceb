# SPDX-License-Identifier: Apache-2.0
"""Compares two trees without relying on the program that made the copy."""
import errno
import os
import stat
from collections.abc import Iterator
from pathlib import Path

# Extended attribute on the root of an unfinished copy; its value is the old cluster's id.
MARKER = "trusted.lumeofs-migration"
CHUNK_BYTES = 64 << 20  # the granularity at which both releases report holes
READ_BYTES = 1 << 20


def walk(root: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yields every entry, including the root, with a relative path. Follows no symbolic link."""
    pending = [Path()]
    while pending:
        path = pending.pop()
        status = (root / path).lstat()
        yield path, status
        if stat.S_ISDIR(status.st_mode):
            pending += (path / name for name in os.listdir(root / path))


def attributes(path: Path, status: os.stat_result) -> dict[str, object]:
    is_directory = stat.S_ISDIR(status.st_mode)
    return {
        "mode": status.st_mode,
        "owner": (status.st_uid, status.st_gid),
        "modification time": status.st_mtime_ns,
        "access time": status.st_atime_ns,
        "device number": status.st_rdev,
        "size": None if is_directory else status.st_size,
        "link count": None if is_directory else status.st_nlink,
        "link target": os.readlink(path) if stat.S_ISLNK(status.st_mode) else None,
        "extended attributes": {
            name: os.getxattr(path, name, follow_symlinks=False)
            for name in os.listxattr(path, follow_symlinks=False) if name != MARKER},
    }


def chunk_has_data(descriptor: int, offset: int) -> bool:
    try:
        return os.lseek(descriptor, offset, os.SEEK_DATA) < offset + CHUNK_BYTES
    except OSError as error:
        if error.errno != errno.ENXIO:
            raise
        return False


def content_difference(original: int, copy: int, size: int) -> str | None:
    for chunk in range(0, size, CHUNK_BYTES):
        if not chunk_has_data(original, chunk):
            if chunk_has_data(copy, chunk):
                return f"the hole at offset {chunk} contains data in the copy"
            continue
        for offset in range(chunk, min(size, chunk + CHUNK_BYTES), READ_BYTES):
            if os.pread(original, READ_BYTES, offset) != os.pread(copy, READ_BYTES, offset):
                return f"different contents in the MiB at offset {offset}"
    return None


class TreeComparison:
    def __init__(self, source: Path, destination: Path) -> None:
        self.source, self.destination = source, destination
        self.entries = self.file_bytes = 0
        self.copied_inodes: dict[int, int] = {}  # only files with several links

    def differences(self) -> Iterator[tuple[Path, str]]:
        for path, status in walk(self.source):
            self.entries += 1
            try:
                for difference in self.compare_entry(path, status):
                    yield path, difference
            except OSError as error:
                yield path, f"cannot be compared: {error.strerror}"

    def compare_entry(self, path: Path, status: os.stat_result) -> Iterator[str]:
        original, copy = self.source / path, self.destination / path
        copy_status = copy.lstat()
        if stat.S_IFMT(status.st_mode) != stat.S_IFMT(copy_status.st_mode):
            yield "different file type"
            return
        expected, found = attributes(original, status), attributes(copy, copy_status)
        yield from (f"different {name}" for name in expected if expected[name] != found[name])
        if stat.S_ISDIR(status.st_mode):
            for name in sorted(set(os.listdir(copy)) - set(os.listdir(original))):
                yield f"{name!r} exists only in the copy"
            return
        if status.st_ino in self.copied_inodes:
            if self.copied_inodes[status.st_ino] != copy_status.st_ino:
                yield "different hard links"
            return
        if status.st_nlink > 1:
            self.copied_inodes[status.st_ino] = copy_status.st_ino
        if stat.S_ISREG(status.st_mode):
            self.file_bytes += status.st_size
            with original.open("rb", 0) as left, copy.open("rb", 0) as right:
                if difference := content_difference(left.fileno(), right.fileno(), status.st_size):
                    yield difference
