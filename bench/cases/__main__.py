# SPDX-License-Identifier: Apache-2.0
"""Runs workloads of real sites on the rig, and compares their figures with targets.

Needs root and an otherwise idle machine. LUMEO_BIN names the programs to measure; by default this
tree is built. The exit status is 1 if a target is missed.
"""

import argparse
import signal
import sys
from collections import defaultdict

from ..prerequisites import require_packages
from ..rig.commands import RUN_ERRORS, prepare
from ..rig.settings import Hardware
from . import change_log, caches, changes, classes, copies, disks, events, growth, repair
from .support import Outcome, Site

CASES = {
    case.__name__.replace("_", "-"): case
    for topic in (change_log, changes, copies, caches, growth, disks, repair, classes, events)
    for case in topic.CASES
}


def program_names(text: str) -> tuple[str, ...]:
    names = tuple(dict.fromkeys(text.split(",")))
    if not set(names) <= set(copies.PROGRAMS):
        raise argparse.ArgumentTypeError(f"choose from {', '.join(copies.PROGRAMS)}")
    return names


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/dev bench cases",
        description=__doc__,
        epilog="\n".join(f"{name}\n    {case.__doc__}" for name, case in CASES.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="CASE", help="default: all")
    parser.add_argument("--rounds", type=int, default=1, help="interleaved; judges the medians")
    parser.add_argument("--files", type=int, default=0, help="number of files, where it can vary")
    parser.add_argument("--tls", action="store_true", help="encrypt the connections")
    parser.add_argument(
        "--programs", type=program_names, default=(), metavar="NAME,...",
        help=f"for copy-round-trips: any of {', '.join(copies.PROGRAMS)}; default: all",
    )
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(CASES):
        parser.error("unknown case: " + ", ".join(sorted(unknown)))
    if arguments.rounds < 1 or (arguments.files != 0 and arguments.files < 10):
        parser.error("--rounds must be at least 1, and --files at least 10")
    return arguments


def run_cases(arguments: argparse.Namespace) -> bool:
    require_packages({"setfacl": "acl"})
    prepare(Hardware(disk_ms=1, rtt_ms=1), ["lumeofs"])
    rounds: defaultdict[str, list[Outcome]] = defaultdict(list)
    for name in (arguments.names or list(CASES)) * arguments.rounds:
        print(name)
        for one in CASES[name](Site(arguments.tls, arguments.files, arguments.programs)):
            print(f"  {one.name}: {one.value:.5g}")
            rounds[f"{name}: {one.name}"].append(one)
    medians = {title: sorted(ones)[len(ones) // 2] for title, ones in rounds.items()}
    for title, one in medians.items():
        verdict = "met" if one.is_met() else "MISSED"
        print(f"{verdict:6} {title}: {one.value:.5g} (target {one.relation} {one.target:g})")
    return all(one.is_met() for one in medians.values())


def main() -> None:
    arguments = parse_arguments()
    sys.stdout = open(sys.stdout.fileno(), "w", buffering=1, closefd=False)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGALRM:
        signal.signal(number, lambda caught, _: sys.exit(f"cases: {signal.strsignal(caught)}"))
    try:
        sys.exit(0 if run_cases(arguments) else 1)
    except RUN_ERRORS as error:
        sys.exit(f"cases: {error}")


if __name__ == "__main__":
    main()
