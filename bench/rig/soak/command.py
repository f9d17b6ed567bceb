# SPDX-License-Identifier: Apache-2.0
"""Runs a verified mixed load on two mounts, with TLS, snapshots, erasure coding, the trash and a
disk replacement. Fails on any error or mismatch, or if memory or space do not level off.
"""

import argparse
import shutil
import signal
import sys
import time
from pathlib import Path

from ..commands import RUN_SECONDS_MAX, prepare, settings
from ..disk import Disk
from ..hardware import Rig
from ..settings import Hardware
from .cluster import SOFTWARE, Cluster
from .run import Run

SECONDS_MIN = 180
# Small disks bound the rig's memory, and fill their share for deleted chunks early.
HARDWARE = Hardware(
    servers=4, clients=2, disks=2, disk_mib=704, disk_ms=8, disk_mbs=100, mbit=1000, rtt_ms=1
)


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seconds", type=float, default=3600, help="of load [%(default)s]")
    parser.add_argument("--seed", type=int, default=1, help="of the load [%(default)s]")
    parser.add_argument("--logs", type=Path, help="keep the daemons' logs in this directory")
    parser.set_defaults(action=soak, **vars(HARDWARE))


def print_totals(run: Run, cores: float) -> None:
    for name, count in sorted((dict(run.counts()) | run.cluster.incidents()).items()):
        print(f"{count:14,} {name}")
    steps = (f"{worker.name} {worker.longest_step:.1f} s" for worker in run.workers)
    print(f"longest steps: {', '.join(steps)}")
    print(f"processor: {cores:.2f} cores")


def soak_on(rig: Rig, arguments: argparse.Namespace) -> list[str]:
    spare = Disk(rig, "spare", True, rig.hardware.disk_mib << 20)
    rig.disks.append(spare)
    run = Run(Cluster(rig, SOFTWARE), spare, arguments.seconds, arguments.seed)
    began, before = time.monotonic(), rig.processor_seconds()
    try:
        with rig.limited():
            run.apply_load()
    except BaseException:
        run.stopping.set()
        run.cluster.abort_mounts()
        raise
    finally:
        print_totals(run, (rig.processor_seconds() - before) / (time.monotonic() - began))
    run.verify_from_fresh_mounts()
    return run.failures()


def soak(arguments: argparse.Namespace) -> None:
    """A long, verified, mixed load, under which memory and space must level off."""
    hardware = settings(Hardware, arguments)
    if hardware.clients != 2 or hardware.disks < 2 or not hardware.disk_ms:
        raise ValueError("soak needs 2 --clients, at least 2 --disks and a positive --disk-ms")
    if hardware.meta_on_disk:
        raise ValueError("soak pulls a data disk, so it cannot use --meta-on-disk")
    if arguments.seconds < SECONDS_MIN:
        raise ValueError(f"soak needs at least {SECONDS_MIN} --seconds to use every feature")
    prepare(hardware, ["lumeofs"])
    signal.alarm(int(arguments.seconds) + RUN_SECONDS_MAX)
    with Rig(hardware) as rig:
        try:
            rig.build()
            failures = soak_on(rig, arguments)
        finally:
            for log in rig.directory.glob("*.log") if arguments.logs else []:
                arguments.logs.mkdir(parents=True, exist_ok=True)
                shutil.copy(log, arguments.logs)
    if failures:
        sys.exit("\n".join(f"FAILED: {failure}" for failure in failures))
    print("passed")
