# SPDX-License-Identifier: Apache-2.0
"""Compares the inotify events of a mount with those of a local directory."""
import ctypes
import os
import select
import struct
import tempfile
from typing import NamedTuple

from lab import sh

KINDS = {2: "MODIFY", 4: "ATTRIB", 8: "CLOSE_WRITE", 0x40: "MOVED_FROM", 0x80: "MOVED_TO",
         0x100: "CREATE", 0x200: "DELETE", 0x400: "DELETE_SELF", 0x800: "MOVE_SELF"}
IS_DIRECTORY, OVERFLOW = 1 << 30, 0x4000
LIBC = ctypes.CDLL(None)
SCENE = "mkdir a b c a/kept a/kept/deep; echo 0 | tee a/conf a/log c/outside c/alone; mkfifo a/pipe"
WATCHED = ["a", "b", "a/conf", "a/log", "a/kept", "a/kept/deep", "a/pipe", "c/alone"]
STEPS = ["echo one >a/new", "echo two >>a/conf", "chmod 600 a/conf", "mkdir a/sub",
         "ln -s new a/link", "mv a/new a/renamed", "mv a/renamed b/", "mv a/sub b/",
         "mv c/outside a/", "mv a/outside c/", "rm a/link", "rmdir b/sub", "mv b/renamed a/conf",
         "mv a/log a/log.1", "echo three >>a/log.1", "rm a/log.1", "echo four >>c/alone",
         "rm c/alone", "chmod 600 a/pipe", "mv a/pipe b/", "rm b/pipe", "chmod 700 a/kept",
         "mkdir a/kept/deep/x", "echo five >a/x", "ln -s x a/y", "mv a/x a/y", "rm a/y"]
# These events are weakened on a machine that is too slow for a moment, so each has several tries.
MOVES = [("a/kept", "a/moved"), ("a/moved", "b/moved")]


class Event(NamedTuple):
    kind: str
    watch: str
    name: str = ""
    is_directory: bool = False
    cookie: int = 0


class Watcher:
    def __init__(self, top: str, names: list[str]) -> None:
        self.descriptor = LIBC.inotify_init1(os.O_CLOEXEC)
        self.watches = {LIBC.inotify_add_watch(self.descriptor, f"{top}/{name}".encode(),
                                               sum(KINDS)): name for name in names}
        assert min(self.watches) > 0
        self.unread: list[Event] = []

    def __enter__(self) -> "Watcher":
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self.descriptor)

    def read(self, seconds: float) -> bool:
        if not select.select([self.descriptor], [], [], seconds)[0]:
            return False
        buffer, offset = os.read(self.descriptor, 1 << 20), 0
        while offset < len(buffer):
            watch, mask, cookie, length = struct.unpack_from("iIII", buffer, offset)
            name = buffer[offset + 16:offset + 16 + length].rstrip(b"\0").decode()
            offset += 16 + length
            assert not mask & OVERFLOW
            if kind := KINDS.get(mask & 0xFFF):
                self.unread.append(
                    Event(kind, self.watches[watch], name, bool(mask & IS_DIRECTORY), cookie))
        return True

    def until(self, kind: str, name: str) -> list[Event]:
        """Returns the events before this one."""
        index = 0
        while True:
            while index == len(self.unread):
                assert self.read(60), f"no {kind} of {name} after {self.unread[-20:]}"
            if (self.unread[index].kind, self.unread[index].name) == (kind, name):
                before, self.unread = self.unread[:index], self.unread[index + 1:]
                return before
            index += 1

    def through(self, directory: str) -> list[Event]:
        """Returns all events of the changes so far. It writes to a watched directory, through the
        mount that made them: the close is the last record of all."""
        with tempfile.NamedTemporaryFile(dir=directory, prefix="marker", delete=False) as marker:
            os.fsync(marker.fileno())
        name = os.path.basename(marker.name)
        events = [event for event in self.until("CLOSE_WRITE", name) if event.name != name]
        cookies = list(dict.fromkeys([0] + [event.cookie for event in events]))
        return [event._replace(cookie=cookies.index(event.cookie)) for event in events]


def merged(events: list[Event]) -> list[Event]:
    """A file system may report one write as several."""
    return [event for index, event in enumerate(events)
            if event.kind != "MODIFY" or event not in events[:index]]


def compare_with_local(watching: str, changing: str) -> None:
    """Both are the same empty directory, on two mounts."""
    with tempfile.TemporaryDirectory() as local:
        sh(f"for top in {local} {os.path.abspath(changing)}; do cd $top; {SCENE}; mkdir m; done")
        with Watcher(watching, ["m"]) as settling:
            settling.through(changing + "/m")
        with Watcher(local, WATCHED + ["m"]) as model, Watcher(watching, WATCHED + ["m"]) as real:

            def difference(step: str) -> str:
                sh(f"for top in {local} {os.path.abspath(changing)}; do cd $top; {step}; done")
                expected = merged(model.through(local + "/m"))
                found = merged(real.through(changing + "/m"))
                assert expected
                return "" if found == expected else f"{step}:\n{found}\ninstead of\n{expected}"

            for step in STEPS:
                assert not (wrong := difference(step)), wrong
            for old, new in MOVES:
                tries = 1
                while wrong := difference(f"mv {old} {new}"):
                    assert (tries := tries + 1) <= 10, wrong
                    difference(f"mv {new} {old}")
            assert not (wrong := difference("rm -r b/moved")), wrong
