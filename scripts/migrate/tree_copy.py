# SPDX-License-Identifier: Apache-2.0
"""Copies a tree with rsync, and protects destinations that hold other data."""
import os
import stat
import sys
import tempfile
from pathlib import Path

from clusters import MigrationError, running
from tree_compare import MARKER, walk

CONTROL_DIRECTORY = ".lumeofs"
RSYNC_FILES_VANISHED = 24


def claim_destination(destination: Path, cluster_id: str) -> None:
    """The copy deletes surplus files, so it accepts only an empty tree or its unfinished work."""
    if MARKER in os.listxattr(destination):
        if os.getxattr(destination, MARKER) != cluster_id.encode():
            raise MigrationError("the destination holds an unfinished copy of another cluster")
    elif os.listdir(destination):
        raise MigrationError("the destination is not empty and holds no unfinished migration. "
                             "Choose an empty volume or directory, or use verify")
    try:
        os.setxattr(destination, MARKER, cluster_id.encode())
    except OSError as error:
        raise MigrationError(f"cannot write to the destination as root ({error.strerror}). "
                             "Use a key from `lumeofs token create --root`") from error


def release_destination(destination: Path) -> None:
    os.removexattr(destination, MARKER)


def shadow_control_directory(source: Path, destination: Path) -> None:
    """A real entry called .lumeofs can only be created by renaming another entry to that name."""
    if CONTROL_DIRECTORY not in os.listdir(source) or CONTROL_DIRECTORY in os.listdir(destination):
        return
    if stat.S_ISDIR((source / CONTROL_DIRECTORY).lstat().st_mode):
        os.rename(tempfile.mkdtemp(dir=destination), destination / CONTROL_DIRECTORY)
    else:
        raise MigrationError(f"the name /{CONTROL_DIRECTORY} is now reserved for a directory; "
                             "rename that file in the old cluster")


def copy_times(source: Path, destination: Path) -> None:
    """rsync's --atimes skips directories and drops nanoseconds."""
    for path, status in walk(source):
        os.utime(destination / path, ns=(status.st_atime_ns, status.st_mtime_ns),
                 follow_symlinks=False)


def copy_tree(source: Path, destination: Path, final: bool, checksum: bool) -> None:
    shadow_control_directory(source, destination)
    options = ["--archive", "--hard-links", "--xattrs", "--sparse", "--numeric-ids", "--delete",
               "--modify-window=-1", f"--filter=-x {MARKER}", "--filter=-x system.*"]
    if checksum:
        options.append("--checksum")
    if sys.stdout.isatty():
        options.append("--info=progress2")
    remove_stale_links(source, destination)
    with running("rsync", *options, f"{source}/", f"{destination}/") as rsync:
        status = rsync.wait()
    if status != 0 and (final or status != RSYNC_FILES_VANISHED):
        raise MigrationError(f"rsync failed with status {status}; "
                             "fix the cause shown above and repeat the command")
    if final:
        copy_times(source, destination)


def remove_stale_links(source: Path, destination: Path) -> None:
    """rsync does not separate hard links that became independent files since an earlier pass."""
    origins: dict[int, int] = {}
    for path, status in walk(destination):
        if stat.S_ISDIR(status.st_mode) or status.st_nlink == 1:
            continue
        try:
            origin = (source / path).lstat().st_ino
        except (FileNotFoundError, NotADirectoryError):
            continue  # rsync deletes it
        if origins.setdefault(status.st_ino, origin) != origin:
            (destination / path).unlink()
