# SPDX-License-Identifier: Apache-2.0
"""Emulated hosts and their links.

A host is an unnamed network namespace. All hosts connect to a bridge in one more such namespace,
so no packet can leave the rig.
"""

from __future__ import annotations

import fcntl
import os
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .disk import Disk
from .sandbox import LIBC, Sandbox, checked, opened, run

CLONE_NEWNET = 0x40000000
TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002
MTU = 9000


class Namespace:
    """A network namespace that lives for as long as the rig."""

    OWN = "/proc/thread-self/ns/net"

    def __init__(self, sandbox: Sandbox) -> None:
        with opened(self.OWN) as before:
            checked(LIBC.unshare(CLONE_NEWNET))
            self.descriptor = sandbox.enter_context(opened(self.OWN))
            checked(LIBC.setns(before, CLONE_NEWNET))
        self.path = f"/proc/{os.getpid()}/fd/{self.descriptor}"
        self.sandbox = sandbox

    @contextmanager
    def entered(self) -> Iterator[None]:
        with opened(self.OWN) as before:
            checked(LIBC.setns(self.descriptor, CLONE_NEWNET))
            try:
                yield
            finally:
                checked(LIBC.setns(before, CLONE_NEWNET))

    def run(self, line: str) -> str:
        with self.entered():
            return run(*line.split())

    def start(self, name: str, *command: object, **options: Any) -> subprocess.Popen[str]:
        with self.entered():
            return self.sandbox.start(name, *command, **options)

    def make_tap(self, device: str) -> int:
        with self.entered():
            tap = self.sandbox.enter_context(opened("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK))
            fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", device.encode(), TAP_WITHOUT_HEADER))
        return tap


class Host(Namespace):
    def __init__(self, sandbox: Sandbox, switch: Namespace, number: int, delayed: bool) -> None:
        super().__init__(sandbox)
        self.switch = switch
        self.name, self.address = f"host{number}", f"10.77.0.{number}"
        self.disks: list[Disk] = []
        self.taps: list[int] = []
        if delayed:
            self.taps = [self.make_tap("eth0"), switch.make_tap(self.name)]
        else:
            switch.run(f"ip link add {self.name} type veth peer name eth0 netns {self.path}")
        switch.run(f"ip link set {self.name} mtu {MTU} master bridge0 up")
        self.run(f"ip address add {self.address}/24 dev eth0")
        self.run(f"ip link set eth0 mtu {MTU} up")
        self.run("ip link set lo up")

    def set_bandwidth(self, mbit: float) -> None:
        queue = f"tbf rate {mbit}mbit burst {max(20, mbit // 8):.0f}kb latency 20ms"
        for side, device in (self, "eth0"), (self.switch, self.name):
            side.run(f"tc qdisc replace dev {device} root {queue if mbit else 'pfifo'}")

    def traffic(self) -> tuple[int, int]:
        """Bytes received and sent."""
        with self.entered():
            words = Path("/proc/thread-self/net/dev").read_text().split("eth0:")[1].split()
        return int(words[0]), int(words[8])
