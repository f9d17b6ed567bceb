# SPDX-License-Identifier: Apache-2.0
"""Measures what a change in an existing directory costs, against an empty replicated file system.

Needs root and an otherwise idle machine. LUMEO_BIN names the programs to measure; by default this
tree is built. The exit status is 1 if a target is missed.
"""

import argparse
import os
import signal
import sys
from pathlib import Path
from statistics import median

from ..compare.report import abbreviate, print_table
from ..prerequisites import build, require_packages
from ..rig.commands import RUN_ERRORS, provide_lumeofs_programs
from ..rig.lumeofs import LUMEO_BIN, PROGRAMS
from ..rig.sandbox import Sandbox
from .costs import Figures, processor_time, system_calls
from .systems import Cluster, Floor, System

THREADS = 16
# The steps with the same number of threads work on the same files.
STEPS = [
    ("create", THREADS, processor_time),
    ("rename", THREADS, processor_time),
    ("unlink", THREADS, processor_time),
    ("create", 1, processor_time),
    ("rename", 1, processor_time),
    ("unlink", 1, system_calls),
]


def directories(system: System, round_number: int, threads: int) -> list[Path]:
    return [system.mount / f"d{round_number}-{threads}/t{thread}" for thread in range(threads)]


def run_round(system: System, number: int, files: int) -> Figures:
    figures: Figures = {}
    for operation, threads, measure in STEPS:
        count = files // 4 if threads == 1 else files // threads
        costs = measure(system, operation, count, directories(system, number, threads))
        figures |= {f"{operation}_{threads}t: {name}": value for name, value in costs.items()}
    return figures


def run_rounds(systems: dict[str, System], rounds: int, files: int) -> dict[str, Figures]:
    """Returns the medians of each system. Each round starts one system later."""
    for system in systems.values():
        for number in range(rounds):
            for path in directories(system, number, 1) + directories(system, number, THREADS):
                path.mkdir(parents=True)
        system.age_directories()
    names = list(systems)
    results: dict[str, list[Figures]] = {name: [] for name in names}
    for number in range(rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            print(f"round {number} {name}", file=sys.stderr)
            results[name].append(run_round(systems[name], number, files))
    titles = dict.fromkeys(title for ones in results.values() for one in ones for title in one)
    return {
        name: {title: median(one.get(title, 0) for one in ones) for title in titles}
        for name, ones in results.items()
    }


def print_medians(medians: dict[str, Figures]) -> None:
    others = [name for name in medians if name != "lumeofs"]
    rows = []
    for title, value in medians["lumeofs"].items():
        values = [medians[name][title] for name in others]
        ratios = [f"{value / other:.2f}" if other else "-" for other in values]
        rows.append([title, *map(abbreviate, [value, *values]), *ratios])
    header = ["figure", "lumeofs", *others, *(f"× {name}" for name in others)]
    print_table("Processor time and system calls per operation (medians).", header, rows)


def judge(ours: Figures, floor: Figures) -> bool:
    create = f"create_{THREADS}t: all processes, µs"
    targets = [
        ("processor time per create, relative to the floor", ours[create] / floor[create], 4.5),
        ("the leader's system calls per unlink", ours["unlink_1t: leader's system calls"], 11),
        ("the mount's polls per unlink", ours["unlink_1t: mount's poll"], 1.2),
    ]
    for title, value, most in targets:
        print(f"{'met' if value <= most else 'MISSED':6} {title}: {value:.2f} (target <= {most})")
    return all(value <= most for _, value, most in targets)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/dev bench commit", description=__doc__)
    add = parser.add_argument
    add("--other", type=Path, metavar="DIR", help="the programs of a second build to compare with")
    add("--rounds", type=int, default=5, help="interleaved; default: %(default)s")
    add("--files", type=int, default=1600,
        help=f"for {THREADS} threads together; one thread takes a quarter; default: %(default)s")
    add("--disk", type=Path, default="/var/tmp", metavar="DIR",
        help="where the servers keep their data; default: %(default)s")
    options = parser.parse_args()
    if options.rounds < 1 or options.files < THREADS:
        parser.error(f"--rounds must be at least 1, and --files at least {THREADS}")
    if options.other and not all((options.other / name).exists() for name in PROGRAMS):
        parser.error(f"--other must contain {', '.join(PROGRAMS)}")
    if os.geteuid() != 0:
        parser.error("it needs root")
    return options


def main() -> None:
    options = parse_arguments()
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda caught, _: sys.exit(f"commit: {signal.strsignal(caught)}"))
    require_packages({"ip": "iproute2", "setpriv": "util-linux", "strace": "strace"})
    try:
        provide_lumeofs_programs(*PROGRAMS)
        build("empty_fs", "commit_load")
        with Sandbox() as sandbox:
            disk = options.disk.resolve()
            systems = {"lumeofs": Cluster(sandbox, disk, LUMEO_BIN), "floor": Floor(sandbox, disk)}
            if options.other:
                systems["other"] = Cluster(sandbox, disk, options.other.resolve())
            medians = run_rounds(systems, options.rounds, options.files)
    except RUN_ERRORS as error:
        sys.exit(f"commit: {error}")
    print_medians(medians)
    sys.exit(0 if judge(medians["lumeofs"], medians["floor"]) else 1)


if __name__ == "__main__":
    main()
