# SPDX-License-Identifier: Apache-2.0
"""The socket between a mount's guard and its client.

The numbers are those of release 0.2.0. They are not read from the schema, because the guard of a
mount is never replaced.
"""
import errno
import os
import socket
import struct
from typing import NamedTuple

KINDS = ("none", "start_first", "start_successor", "start_after_crash", "mount", "mounted",
         "detach", "serving", "unmount", "done", "upgrade", "ready", "state", "failed", "replaced",
         "stopping")
SLOTS = ("life", "device", "abort", "lifeline", "state")
LINK_FD = 3


class Packet(NamedTuple):
    message: bytes
    fds: list

    def field(self, index, layout):
        """A scalar of the FlatBuffers table GuardMessage."""
        table, = struct.unpack_from("<I", self.message)
        vtable = table - struct.unpack_from("<i", self.message, table)[0]
        size, = struct.unpack_from("<H", self.message, vtable)
        offsets = struct.unpack_from(f"<{size // 2 - 2}H", self.message, vtable + 4)
        offset = offsets[index] if index < len(offsets) else 0
        return struct.unpack_from(layout, self.message, table + offset)[0] if offset else 0

    def kind(self):
        number = self.field(0, "<B")
        return KINDS[number] if number < len(KINDS) else str(number)

    def number(self):
        return self.field(3, "<Q")

    def slots(self):
        return [name for bit, name in enumerate(SLOTS) if self.field(1, "<I") >> bit & 1]

    def descriptor(self, slot):
        return self.fds[self.slots().index(slot)]

    def send(self, link):
        socket.send_fds(link, [self.message], self.fds)


def receive(link):
    """Returns None when the other end has closed."""
    message, fds, _, _ = socket.recv_fds(link, 1 << 16, 32)
    return Packet(message, fds) if message else None


def copy_memory(source, target):
    """Between descriptors. It keeps the holes, which are most of a journal."""
    os.ftruncate(target, os.fstat(source).st_size)
    end = 0
    while True:
        try:
            start = os.lseek(source, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:
                return
            raise
        end = os.lseek(source, start, os.SEEK_HOLE)
        os.pwrite(target, os.pread(source, end - start, start), start)


def start_client(program, arguments):
    """Executes a client as the guard does. Returns its process ID and the guard's end."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with theirs:
        return os.posix_spawn(program, [program, *arguments], os.environ, file_actions=[
            (os.POSIX_SPAWN_DUP2, theirs.fileno(), LINK_FD)]), ours
