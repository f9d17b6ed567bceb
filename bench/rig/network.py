# SPDX-License-Identifier: Apache-2.0
"""Hosts whose links have a bandwidth and a delay."""

import fcntl
import os
import struct
from pathlib import Path

from tests.support.cluster.network import Host, Namespace, Switch
from tests.support.cluster.processes import opened

from .disk import Disk

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


def make_tap(namespace: Namespace, device: str) -> int:
    with namespace.entered():
        tap = namespace.supervisor.enter_context(opened("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK))
        fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", device.encode(), TAP_WITHOUT_HEADER))
    return tap


class RigHost(Host):
    """The link of a delayed host is two tap devices, which slow_link.cc connects."""

    mtu = 9000

    def __init__(self, switch: Switch, number: int, delayed: bool) -> None:
        self.delayed = delayed
        self.disks: list[Disk] = []
        self.taps: list[int] = []
        super().__init__(switch, f"host{number}", f"10.77.0.{number}/24")

    def _make_link(self) -> None:
        if self.delayed:
            self.taps = [make_tap(self, "eth0"), make_tap(self.switch, self.name)]
        else:
            super()._make_link()

    def set_bandwidth(self, mbit: float) -> None:
        queue = f"tbf rate {mbit}mbit burst {max(20, mbit // 8):.0f}kb latency 20ms"
        for side, device in (self, "eth0"), (self.switch, self.name):
            side.run(f"tc qdisc replace dev {device} root {queue if mbit else 'pfifo'}")

    def traffic(self) -> tuple[int, int]:
        """Bytes received and sent."""
        with self.entered():
            words = Path("/proc/thread-self/net/dev").read_text().split("eth0:")[1].split()
        return int(words[0]), int(words[8])
