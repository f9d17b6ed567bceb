# SPDX-License-Identifier: Apache-2.0
"""Each class of fanotify listener beside an inotify watcher (V8 in docs/design/INOTIFY.md)."""
import ctypes
import errno
import os
import select
import struct
import threading
from contextlib import ExitStack, suppress

from lab import sh, until
from watcher import Watcher

LIBC = ctypes.CDLL(None, use_errno=True)
CLOEXEC_NONBLOCK, AT_FDCWD, ALLOW = 3, -100, 1
NOTIFICATION, CONTENT, PRE_CONTENT, FID_AND_NAME = 0, 4, 8, 0xE00
INODE, MOUNT, FILESYSTEM = 1, 0x11, 0x101  # with FAN_MARK_ADD
MODIFY, CLOSE_WRITE, CLOSE_NOWRITE, OPEN, CREATE, OPEN_PERM = 2, 8, 0x10, 0x20, 0x100, 0x10000
ANY_USE = MODIFY | CLOSE_WRITE | CLOSE_NOWRITE | OPEN | 0x48000000  # also children and directories


class Listener:
    """It gets descriptors, and allows every access."""

    def __init__(self, top: str, group: int, mark: int, mask: int) -> None:
        assert os.path.ismount(top)  # or it would decide about the host's files
        self.descriptor = LIBC.fanotify_init(CLOEXEC_NONBLOCK | group, os.O_RDONLY)
        assert self.descriptor >= 0
        marked = LIBC.fanotify_mark(self.descriptor, mark, ctypes.c_uint64(mask), AT_FDCWD,
                                    top.encode())
        self.refusal = ctypes.get_errno() if marked != 0 else 0
        self.errors: list[OSError] = []
        self.events: list[tuple[int, str, bytes | None]] = []  # mask, path, contents
        self.ends = False
        self.thread = threading.Thread(target=self.listen)

    def __enter__(self) -> "Listener":
        return self

    def __exit__(self, *_: object) -> None:
        self.ends = True
        if self.thread.ident:
            self.thread.join()
        os.close(self.descriptor)

    def listen(self) -> None:
        while not self.ends:
            if select.select([self.descriptor], [], [], 0.05)[0]:
                self.drain()

    def drain(self) -> None:
        while True:
            try:
                mask, file = struct.unpack_from("8xQi", os.read(self.descriptor, 24))
            except BlockingIOError:
                return
            except OSError as error:
                self.errors.append(error)
                continue
            contents = None
            with suppress(OSError):
                contents = os.pread(file, 99, 0)
            path = os.readlink(f"/proc/self/fd/{file}").removesuffix(" (deleted)")
            self.events.append((mask, path, contents))
            if mask & OPEN_PERM:
                os.write(self.descriptor, struct.pack("iI", file, ALLOW))
            os.close(file)

    def has(self, mask: int, path: str, contents: bytes | None) -> bool:
        return any(one[0] & mask and one[1:] == (path, contents) for one in self.events)

    def handles(self) -> set[tuple[str, bytes]]:
        """Of a FID_AND_NAME group: the name and the child's handle in each event that has both."""
        found, buffer = set(), os.read(self.descriptor, 1 << 20)
        while buffer:
            length, = struct.unpack_from("I", buffer)
            rest, buffer, records = buffer[24:length], buffer[length:], {}
            while rest:
                kind, size, handle_bytes = struct.unpack_from("BxH8xI", rest)
                records[kind] = rest[12:20 + handle_bytes], rest[20 + handle_bytes:size]
                rest = rest[size:]
            if {1, 2} <= set(records):
                found.add((records[2][1].split(b"\0")[0].decode(), records[1][0]))
        return found


def change(watcher: Watcher, changing: str, script: str) -> set[str]:
    """Returns the names that inotify has reported as closed."""
    sh(f"cd {changing}; {script}")
    return {event.name for event in watcher.through(changing) if event.kind == "CLOSE_WRITE"}


def check_descriptors(top: str, changing: str, watcher: Watcher) -> None:
    with ExitStack() as stack:
        listeners = {(group, mark): stack.enter_context(
                         Listener(top, group, mark, ANY_USE | (OPEN_PERM if group else 0)))
                     for group in (NOTIFICATION, CONTENT, PRE_CONTENT)
                     for mark in (INODE, MOUNT, FILESYSTEM)}
        for listener in listeners.values():
            assert not listener.refusal
            listener.thread.start()
        assert {"new", "known"} <= change(watcher, changing, """
            echo text | tee new known; chmod 600 new known; mkdir sub; mv new sub; rm -r sub""")
        for (group, mark), listener in listeners.items():
            assert not listener.errors, (group, mark, listener.errors)
            paths = {path for _, path, _ in listener.events}
            assert paths <= {top, f"{top}/known"}, (group, mark, paths)
            until(lambda listener=listener: listener.has(CLOSE_WRITE, f"{top}/known", b"text\n"))
            assert listener.has(OPEN_PERM, f"{top}/known", b"text\n") == bool(group)


def check_handles(top: str, changing: str, watcher: Watcher) -> None:
    for mark in INODE, MOUNT, FILESYSTEM:
        with Listener(top, FID_AND_NAME, mark, ANY_USE) as listener:
            # FUSE has no file system ID. Linux 6.8 began to accept marks on its inodes.
            if listener.refusal in (errno.ENODEV, errno.EXDEV):
                continue
            assert not listener.refusal
            names = {f"{mark}-a", f"{mark}-b", "known"}
            assert names <= change(watcher, changing, f"echo text | tee {' '.join(names)}")
            found = listener.handles()
        assert names <= {name for name, _ in found}
        assert len({handle for _, handle in found}) == len(found), found
        root = os.open(top, os.O_RDONLY)
        for name, handle in found:
            file = LIBC.open_by_handle_at(root, handle, os.O_RDONLY)
            if file < 0:
                assert ctypes.get_errno() == errno.ESTALE and name != "known"
                continue
            assert os.path.sameopenfile(file, other := os.open(f"{top}/{name}", os.O_RDONLY))
            os.close(other)
            os.close(file)
        os.close(root)


def check_removed_file(top: str, changing: str, watcher: Watcher) -> None:
    """The listener reads its event only when the file is gone."""
    with Listener(top, NOTIFICATION, INODE, ANY_USE & ~(OPEN | CLOSE_NOWRITE)) as listener:
        assert "known" in change(watcher, changing, "echo more >>known")
        change(watcher, changing, "rm known")

        def has_lost_file() -> bool:
            listener.drain()
            return bool(listener.errors or listener.events)

        until(has_lost_file)
        assert not listener.errors, listener.errors
        assert listener.has(CLOSE_WRITE, f"{top}/known", None), listener.events


def check_listeners(watching: str, changing: str) -> None:
    """Both are the same empty directory, and the first is the root of its mount."""
    top = os.path.abspath(watching)
    with Watcher(top, ["."]) as settling:
        change(settling, changing, "echo old >known")
    with Watcher(top, [".", "known"]) as watcher:
        for check in check_descriptors, check_handles, check_removed_file:
            check(top, changing, watcher)
