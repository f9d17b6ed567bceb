# SPDX-License-Identifier: Apache-2.0
"""Hosts and their links. A host is a network namespace on a bridge that has no other link."""

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .processes import LIBC, Supervisor, checked, opened, run

CLONE_NEWNET = 0x40000000
OWN_NAMESPACE = "/proc/thread-self/ns/net"


@contextmanager
def returning_to_own_namespace() -> Iterator[None]:
    with opened(OWN_NAMESPACE) as before:
        try:
            yield
        finally:
            checked(LIBC.setns(before, CLONE_NEWNET))


class Namespace:
    """A new network namespace that lives as long as the supervisor, or with `own` the caller's."""

    address = "127.0.0.1"

    def __init__(self, supervisor: Supervisor, own: bool = False) -> None:
        self.supervisor = supervisor
        self.descriptor = supervisor.enter_context(opened(OWN_NAMESPACE))
        # The path also works in other processes, and in threads with their own descriptors.
        self.path = f"/proc/{os.getpid()}/fd/{self.descriptor}"
        if not own:
            self._create()

    def _create(self) -> None:
        with returning_to_own_namespace():
            checked(LIBC.unshare(CLONE_NEWNET))
            with opened(OWN_NAMESPACE) as created:
                os.dup2(created, self.descriptor, inheritable=False)
        self.run("ip link set lo up")

    @contextmanager
    def entered(self) -> Iterator[None]:
        with returning_to_own_namespace(), opened(self.path) as descriptor:
            checked(LIBC.setns(descriptor, CLONE_NEWNET))
            yield

    def run(self, line: str, **options: Any) -> str:
        with self.entered():
            return run(*line.split(), **options)

    def start(self, name: str, *command: object, **options: Any) -> subprocess.Popen[str]:
        with self.entered():
            return self.supervisor.start(name, *command, **options)


class Switch(Namespace):
    """The bridge `lan`. Its port for each host has that host's name."""

    def __init__(self, supervisor: Supervisor, *interfaces: str, own: bool = False) -> None:
        super().__init__(supervisor, own)
        self.ports = 0
        self.run("ip link add lan address 02:00:00:00:00:01 up type bridge")
        for interface in interfaces:
            self.run(f"ip address add {interface} dev lan")


class Host(Namespace):
    """`interface` is the address of eth0 with its prefix length, or empty for none."""

    mtu = 1500

    def __init__(self, switch: Switch, name: str, interface: str = "") -> None:
        super().__init__(switch.supervisor)
        self.switch, self.name, self.interface = switch, name, interface
        self.address = interface.partition("/")[0]
        switch.ports += 1
        self.hardware_address = (0x020001 << 24 | switch.ports).to_bytes(6).hex(":")
        self._connect()

    def _make_link(self) -> None:
        self.switch.run(f"ip link add {self.name} type veth peer name eth0 netns {self.path}")

    def _connect(self) -> None:
        self._make_link()
        self.switch.run(f"ip link set {self.name} mtu {self.mtu} master lan up")
        self.run(f"ip link set eth0 address {self.hardware_address} mtu {self.mtu} up")
        if self.interface:
            self.run(f"ip address add {self.interface} dev eth0")

    def register(self) -> None:
        """Makes the name known to `ip netns exec` and `ip -n`. /run must be private."""
        name = Path("/run/netns", self.name)
        name.parent.mkdir(exist_ok=True)
        name.touch()
        run("mount", "--no-canonicalize", "--bind", self.path, name)

    def with_hostname(self) -> list[object]:
        """A prefix for a command that must see this host's name."""
        return ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', self.name]

    def unplug(self) -> None:
        self.switch.run(f"ip link set {self.name} down")

    def reboot(self) -> None:
        """Connects the host again, with the same addresses but none of its earlier sockets."""
        self.switch.run(f"ip link delete {self.name}")
        self._create()
        self._connect()

    def cut(self, others: Sequence[Namespace], incoming: bool, outgoing: bool) -> None:
        """Drops the packets from or to the others until `heal`."""
        addresses = ", ".join(other.address for other in others)
        rules = ["flush ruleset", "table inet cut {"]
        for hook, field, wanted in ("input", "saddr", incoming), ("output", "daddr", outgoing):
            if wanted and others:
                rules.append(f"chain {hook} {{ type filter hook {hook} priority 0; "
                             f"ip {field} {{ {addresses} }} drop; }}")
        self.run("nft -f -", input="\n".join([*rules, "}"]))

    def heal(self) -> None:
        self.run("nft flush ruleset")
