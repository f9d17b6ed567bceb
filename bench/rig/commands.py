# SPDX-License-Identifier: Apache-2.0
"""The commands of the rig."""

import argparse
import itertools
import os
import shutil
import signal
import sqlite3
import statistics
import subprocess
import sys
import tempfile
from collections import ChainMap
from collections.abc import Iterator
from dataclasses import fields
from typing import TypeVar

from tests.support.cluster.processes import run

from ..prerequisites import build, require_packages
from . import cephfs, gluster, lumeofs, moosefs
from .calibration import calibrate_disks, calibrate_link
from .figures import Figure, describe
from .hardware import Rig
from .records import Record, append_record, command_line, describe_hardware
from .scenarios import ONLY_FOR, SCENARIOS, check_settings
from .settings import Hardware, Load, Software
from .system import System

SYSTEMS: dict[str, type[System]] = {
    "lumeofs": lumeofs.LumeoFS,
    "moosefs": moosefs.MooseFS,
    "gluster": gluster.GlusterFS,
    "cephfs": cephfs.CephFS,
}
PEER_PACKAGES = {
    "moosefs": moosefs.PACKAGES,
    "gluster": gluster.PACKAGES,
    "cephfs": cephfs.PACKAGES,
}
PACKAGES = {
    "git": "git",
    "losetup": "mount",
    "mkfs.ext4": "e2fsprogs",
    "setpriv": "util-linux",
    "tc": "iproute2",
}
RUN_SECONDS_MAX = 1800
RUN_ERRORS = (OSError, RuntimeError, sqlite3.Error, subprocess.TimeoutExpired)
Settings = TypeVar("Settings", Hardware, Load, Software)


def settings(kind: type[Settings], arguments: argparse.Namespace) -> Settings:
    return kind(**{one.name: getattr(arguments, one.name) for one in fields(kind)})


def provide_lumeofs_programs(*names: str) -> None:
    """Builds the programs, unless the user has chosen a build."""
    if not os.environ.get("LUMEO_BIN"):
        build(*names)
    if missing := [name for name in names if not (lumeofs.LUMEO_BIN / name).exists()]:
        raise RuntimeError(f"LUMEO_BIN ({lumeofs.LUMEO_BIN}) lacks {', '.join(missing)}")


def prepare(hardware: Hardware, systems: list[str]) -> None:
    if os.geteuid() != 0:
        raise RuntimeError("this command needs root")
    require_packages(ChainMap(PACKAGES, *(PEER_PACKAGES.get(name, {}) for name in systems)))
    if "lumeofs" in systems:
        provide_lumeofs_programs(*lumeofs.PROGRAMS)
    if hardware.disk_ms or hardware.rtt_ms:
        build("slow_disk", "slow_link")


def run_system(name: str, arguments: argparse.Namespace) -> Iterator[Figure]:
    signal.alarm(RUN_SECONDS_MAX)
    with Rig(settings(Hardware, arguments)) as rig:
        try:
            rig.build()
            system = SYSTEMS[name](rig, settings(Software, arguments))
            yield from SCENARIOS[arguments.command].run(system, settings(Load, arguments))
        finally:
            for log in rig.directory.glob("*.log") if arguments.logs else []:
                (arguments.logs / name).mkdir(parents=True, exist_ok=True)
                shutil.copy(log, arguments.logs / name)


def print_medians(results: dict[str, dict[str, list[Figure]]]) -> None:
    for title, rounds in results.items():
        medians = {
            name: figures[0]._replace(value=statistics.median(one.value for one in figures))
            for name, figures in rounds.items()
        }
        parts = [f"{name} {describe(figure)}" for name, figure in medians.items()]
        if medians.keys() == {"lumeofs", "moosefs"} and medians["moosefs"].value:
            parts.append(f"ratio {medians['lumeofs'].value / medians['moosefs'].value:.2f}")
        print(f"{title}: {', '.join(parts)}")


def able_systems(arguments: argparse.Namespace, hardware: Hardware) -> list[str]:
    """The chosen systems, without those that cannot run this scenario."""
    able, supported = [], ONLY_FOR.get(arguments.command, list(SYSTEMS))
    for name in arguments.system:
        if name not in supported:
            print(f"{name} skipped: {arguments.command} runs only on {', '.join(supported)}")
        elif obstacle := SYSTEMS[name].obstacle(hardware):
            print(f"{name} skipped: {obstacle}")
        else:
            able.append(name)
    if not able:
        raise ValueError("no chosen system can run this scenario; change --system")
    return able


def record(arguments: argparse.Namespace, system: str, number: int, figure: Figure) -> Record:
    defaults = SCENARIOS[arguments.command].defaults
    return Record(
        label=system, w=figure.name, unit=figure.unit, value=figure.value, limit=figure.limit,
        round=number, command=command_line(arguments.command, defaults, vars(arguments)),
        hardware=describe_hardware(settings(Hardware, arguments)), streams=arguments.streams,
    )


def run_scenario(arguments: argparse.Namespace) -> None:
    hardware = settings(Hardware, arguments)
    check_settings(arguments.command, hardware, settings(Load, arguments))
    if arguments.rounds < 1:
        raise ValueError("--rounds must be at least 1")
    systems = able_systems(arguments, hardware)
    if arguments.out:
        arguments.out.open("a").close()  # fails before the first measurement
    prepare(hardware, systems)
    results: dict[str, dict[str, list[Figure]]] = {}
    failures = []
    for number, name in itertools.product(range(arguments.rounds), systems):
        print(name)
        try:
            for figure in run_system(name, arguments):
                print(f"  {figure.name}: {describe(figure)}")
                results.setdefault(figure.name, {}).setdefault(name, []).append(figure)
                if arguments.out:
                    append_record(arguments.out, record(arguments, name, number, figure))
        except RUN_ERRORS as error:
            cause: BaseException = error
            while cause.__context__:
                cause = cause.__context__
            if isinstance(cause, SystemExit):  # a signal aborted the mounts
                raise cause from None
            failures.append(f"{name} FAILED: {cause}")
    print_medians(results)
    if failures:
        sys.exit("\n".join(failures))


def calibrate(arguments: argparse.Namespace) -> None:
    """The bare disks and links, against their nominal speeds."""
    hardware = settings(Hardware, arguments)
    prepare(hardware, [])
    signal.alarm(RUN_SECONDS_MAX)
    with Rig(hardware) as rig:
        rig.build()
        for figure in *(calibrate_disks(rig) if arguments.disk_ms else []), *calibrate_link(rig):
            print(f"{figure.name}: {describe(figure)}")


def store_scale(arguments: argparse.Namespace) -> None:
    """Memory and start time of a chunk store with one large disk. Takes 4 GB of $TMPDIR per TB."""
    if arguments.chunks < 1 or arguments.kib not in range(4, 65536 + 1, 4):
        raise ValueError("--chunks must be positive, and --kib a multiple of 4 up to 65536")
    provide_lumeofs_programs("store_scale")
    program = lumeofs.LUMEO_BIN / "store_scale"
    with tempfile.TemporaryDirectory(prefix="rig-") as directory:
        print(run(program, directory, arguments.chunks, arguments.kib << 10), end="")
        print(run(program, directory), end="")
