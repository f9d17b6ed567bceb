# SPDX-License-Identifier: Apache-2.0
"""Runs workloads on several file systems in interleaved rounds, and compares their medians."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

from ..rig.commands import RUN_ERRORS
from .report import Report
from .results import read_results
from .rounds import GROUPS, PROGRAM_FILES, QUICK_PROGRAM_FILES, run_rounds
from .targets import print_peers


def run(options: argparse.Namespace) -> None:
    """Measure the targets, append the results to a file, and report on that file."""
    run_rounds(options)
    Report(list(read_results(options.out))).print_medians(options.ref)


def report(options: argparse.Namespace) -> None:
    """Print the medians of one or more results files."""
    tables = Report([one for path in options.file for one in read_results(path)], options.order)
    tables.print_medians(options.ref)
    if options.detail:
        tables.print_details()


def targets(_: argparse.Namespace) -> None:
    """List the peers and their durability guarantees."""
    print_peers()


def add_run_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    lock = f"{tempfile.gettempdir()}/lumeofs-bench.lock"
    add("target", nargs="+", help="a peer (see `targets`), NAME=DIR, or NAME=DIR,REMOUNT-COMMAND")
    add("--other", type=Path, metavar="DIR", help="the programs of the target lumeofs-other")
    add("--other-options", default="", metavar="OPTION,...", help="its further mount options")
    add("--disk", type=Path, default="/var/tmp", metavar="DIR", help="where peers keep their data")
    add("--rounds", type=int, default=3, help="number of rounds")
    add("--first-round", type=int, default=0, help="number of the first round")
    add("--groups", default=",".join(GROUPS), help="groups of workloads")
    add("--out", type=Path, default="results.jsonl", help="results file; a run resumes from it")
    add("--quick", action="store_true", help="small sizes, about a minute per target and round")
    add("--no-remount", action="store_true", help="never remount; cold reads may hit client caches")
    add("--fsbench", default="", help="further arguments for fsbench, as one string")
    add("--program-files", type=int, default=0, metavar="N",
        help=f"size of the group programs; 0: {PROGRAM_FILES}, with --quick {QUICK_PROGRAM_FILES}")
    add("--lock", default=lock, help="file to lock while measuring; empty for none")
    add("--hold", type=int, default=180, help="seconds until the lock is released between runs")
    add("--max-run", type=int, default=340, help="time limit of one group on one target, seconds")
    add("--skip", default="", metavar="NAME:GROUP,...", help="runs to omit")


def add_report_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("file", type=Path, nargs="+")
    parser.add_argument("--order", default="", metavar="NAME,...", help="columns to show")
    parser.add_argument("--detail", action="store_true", help="add range, latency and CPU tables")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/dev bench compare", description=__doc__)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    for action in run, report, targets:
        command = commands.add_parser(
            action.__name__,
            help=action.__doc__,
            formatter_class=argparse.ArgumentDefaultsHelpFormatter,
        )
        command.set_defaults(action=action)
        if action is not targets:
            command.add_argument("--ref", default="moosefs", help="target that ratios refer to")
    add_run_options(commands.choices["run"])
    add_report_options(commands.choices["report"])
    return parser.parse_args()


def main() -> None:
    options = parse_arguments()
    if options.action is not run:  # which must remove its peers
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda caught, _: sys.exit(f"compare: {signal.strsignal(caught)}"))
    try:
        options.action(options)
    except RUN_ERRORS + (ValueError,) as error:
        sys.exit(f"compare: {error}")


if __name__ == "__main__":
    main()
