# SPDX-License-Identifier: Apache-2.0
"""Measures LumeoFS and other file systems on emulated hosts with slow links and slow disks.

Each scenario builds the hosts, starts a system with three replicas, runs the workload, removes
everything, and prints its main figure last. Lines in parentheses show what the hardware did. If
the processor time approaches the elapsed time, this machine may be the limit.

Needs root. All disks are in memory. LUMEO_BIN names the directory of the LumeoFS programs to
measure; by default this tree is built and measured.
"""

import argparse
import math
import signal
import sys
from dataclasses import fields
from pathlib import Path
from typing import Any

from .commands import RUN_ERRORS, SYSTEMS, calibrate, run_scenario, store_scale
from .scenarios import SCENARIOS
from .settings import Hardware, Load, Software


def add_options(parser: argparse.ArgumentParser, kind: type) -> None:
    group = parser.add_argument_group(kind.__name__.lower())
    for one in fields(kind):
        how: dict[str, Any] = {"type": type(one.default)}
        if isinstance(one.default, bool):
            how = {"action": argparse.BooleanOptionalAction}
        text = one.metadata["help"] + " [%(default)s]"
        group.add_argument("--" + one.name.replace("_", "-"), default=one.default, help=text, **how)


def system_names(text: str) -> list[str]:
    names = list(SYSTEMS) if text == "all" else list(dict.fromkeys(text.split(",")))
    if not set(names) <= set(SYSTEMS):
        raise argparse.ArgumentTypeError(f"choose from {', '.join(SYSTEMS)}, or all")
    return names


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/dev bench rig",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    for name, (_, description, defaults) in SCENARIOS.items():
        command = commands.add_parser(name, help=description, description=description)
        command.add_argument(
            "--system", type=system_names, default="lumeofs,moosefs", metavar="NAME,...",
            help=f"any of {', '.join(SYSTEMS)}, or all [%(default)s]",
        )
        command.add_argument("--out", type=Path, help="append the figures to this file")
        command.add_argument("--rounds", type=int, default=1, help="interleaved; reports medians")
        command.add_argument("--logs", type=Path, help="keep the daemons' logs in this directory")
        add_options(command, Hardware)
        add_options(command, Load)
        add_options(command, Software)
        command.set_defaults(action=run_scenario, **defaults)
    command = commands.add_parser("calibrate", help=calibrate.__doc__)
    add_options(command, Hardware)
    command.set_defaults(action=calibrate, disk_ms=8, disk_mbs=20, disks=4, mbit=200, rtt_ms=2)
    command = commands.add_parser("store-scale", help=store_scale.__doc__)
    command.add_argument("--chunks", type=int, default=14901, help="default: 1 TB of full chunks")
    command.add_argument("--kib", type=int, default=65536, help="of each chunk; a multiple of 4")
    command.set_defaults(action=store_scale)
    arguments = parser.parse_args()
    for name, value in vars(arguments).items():
        if isinstance(value, (int, float)) and not 0 <= value < math.inf:
            parser.error(f"--{name.replace('_', '-')} must be a non-negative number")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM:
        signal.signal(number, lambda received, _: sys.exit(f"rig: {signal.strsignal(received)}"))
    try:
        arguments.action(arguments)
    except RUN_ERRORS + (ValueError,) as error:
        sys.exit(f"rig: {error}")


if __name__ == "__main__":
    main()
