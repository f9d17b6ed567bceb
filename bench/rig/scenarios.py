# SPDX-License-Identifier: Apache-2.0
"""The table of scenarios, with their defaults and the settings that they need."""

from collections.abc import Callable, Iterator
from typing import NamedTuple, TypeVar

from ..programs.services import DEFAULT_MIB, DEFAULT_SECONDS
from .figures import Figure
from .large_files import LargeFiles
from .settings import Hardware, Load
from .sharing import Sharing
from .small_files import SmallFiles
from .system import System
from .workload import Workload

W = TypeVar("W", bound=Workload)


class Scenario(NamedTuple):
    run: Callable[[System, Load], Iterator[Figure]]
    description: str | None
    defaults: dict[str, float]


def scenario(kind: type[W], method: Callable[[W], Iterator[Figure]], **defaults: float) -> Scenario:
    return Scenario(lambda system, load: method(kind(system, load)), method.__doc__, defaults)


SCENARIOS = {
    "write": scenario(LargeFiles, LargeFiles.write),
    "read": scenario(LargeFiles, LargeFiles.read),
    "random-read": scenario(
        LargeFiles, LargeFiles.random_read, disk_ms=8, clients=4, streams=32, mib=1024, seconds=15
    ),
    "random-write": scenario(
        LargeFiles, LargeFiles.random_write, disk_ms=8, disks=4, streams=4, mib=1024, seconds=45
    ),
    "sick-disk": scenario(
        LargeFiles, LargeFiles.sick_disk,
        disk_ms=8, disks=4, streams=4, files=48, mib=768, seconds=20,
    ),
    "repair": scenario(
        LargeFiles, LargeFiles.repair, disk_ms=8, servers=4, streams=4, mib=1024, seconds=10
    ),
    "elections": scenario(
        LargeFiles, LargeFiles.elections,
        disk_ms=8, meta_on_disk=True, streams=8, mib=768, sick_ms=0,
    ),
    "tree": scenario(SmallFiles, SmallFiles.tree, rtt_ms=2),
    "new-tree": scenario(SmallFiles, SmallFiles.new_tree, rtt_ms=2),
    "programs": scenario(SmallFiles, SmallFiles.programs, rtt_ms=2, files=300),
    "services": scenario(
        LargeFiles, LargeFiles.services, rtt_ms=2, mib=DEFAULT_MIB, seconds=DEFAULT_SECONDS
    ),
    "round-trips": scenario(SmallFiles, SmallFiles.round_trips, rtt_ms=20, files=15),
    "sharing": scenario(Sharing, Sharing.sharing, clients=2, seconds=1.5),
    "many-readers": scenario(Sharing, Sharing.many_readers, clients=11, files=500),
}
# Scenarios that depend on a system's administration or on-disk layout.
ONLY_FOR = {
    "repair": ["lumeofs"],
    "many-readers": ["lumeofs"],
    "sick-disk": ["lumeofs", "moosefs", "gluster"],
}


def check_settings(name: str, hardware: Hardware, load: Load) -> None:
    has_streams = name in ("write", "read", "random-read", "random-write", "repair")
    if has_streams and load.mib < load.streams:
        raise ValueError(f"{name} needs at least 1 MiB per stream; increase --mib")
    if name == "services" and not load.mib:
        raise ValueError("services needs a positive --mib")
    if name == "sick-disk" and (load.mib < 2 * load.files or not hardware.disk_ms):
        raise ValueError("sick-disk needs a positive --disk-ms and at least 2 MiB per file")
    if name in ("sharing", "many-readers") and hardware.clients < 2:
        raise ValueError(f"{name} needs at least 2 --clients")
    if name == "round-trips" and not hardware.rtt_ms:
        raise ValueError("round-trips needs a positive --rtt-ms")
