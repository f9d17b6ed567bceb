# SPDX-License-Identifier: Apache-2.0
"""Runs fsbench in interleaved rounds, and appends its results to a file."""

import argparse
import json
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import NamedTuple

from ..prerequisites import BUILD_BIN, build, require_packages
from .machine import MachineLock, wait_until_idle
from .results import read_results
from .targets import Target, parse_target

GROUPS = ("meta", "small", "data", "real", "existing")


class Run(NamedTuple):
    round: int
    group: str
    target: Target

    def __str__(self) -> str:
        return f"round {self.round} {self.group} {self.target.name}"


def pending_runs(options: argparse.Namespace) -> Iterator[Run]:
    """Each round starts one target later. Runs that the results file already has are omitted."""
    targets = [parse_target(text) for text in options.target]
    if len({target.name for target in targets}) < len(targets):
        raise ValueError("two targets have the same name")
    groups = options.groups.split(",")
    if not set(groups) <= set(GROUPS):
        raise ValueError(f"--groups takes a subset of {','.join(GROUPS)}")
    options.out.touch()
    done = {(r.get("round"), r.get("group"), r["label"]) for r in read_results(options.out)}
    for number in range(options.first_round, options.first_round + options.rounds):
        first = number % len(targets)
        for group in groups:
            for target in targets[first:] + targets[:first]:
                skipped = f"{target.name}:{group}" in options.skip.split(",")
                if not skipped and (number, group, target.name) not in done:
                    yield Run(number, group, target)


def fsbench_command(options: argparse.Namespace, run: Run) -> list[str]:
    command = [str(BUILD_BIN / "fsbench"), "--label", run.target.name, "--groups", run.group]
    if options.quick:
        command.append("--quick")
    command += shlex.split(options.fsbench)
    if run.target.remount_command and not options.no_remount:
        command += ["--remount", run.target.remount_command]
    return [*command, str(run.target.directory)]


def execute(options: argparse.Namespace, run: Run) -> bool:
    """Returns False if --max-run stopped fsbench. Its finished workloads are still recorded."""
    background_load = wait_until_idle()
    started = time.time()
    try:
        output = subprocess.check_output(fsbench_command(options, run), timeout=options.max_run)
        finished = True
    except subprocess.TimeoutExpired as timeout:
        output, finished = timeout.output or b"", False
    except subprocess.CalledProcessError as error:
        # A failed remount may have exposed the underlying directory to all later runs.
        raise RuntimeError(f"{run}: fsbench exited with {error.returncode}") from None
    lines = output.split(b"\n")[:-1]
    context = dict(round=run.round, group=run.group, bg=round(background_load, 3), at=int(started))
    with options.out.open("a") as results:
        results.writelines(json.dumps(json.loads(line) | context) + "\n" for line in lines)
    summary = f"{len(lines)} workloads in {time.time() - started:.0f} s"
    print(f"{run}: {summary}, background load {background_load:.0%}", file=sys.stderr)
    return finished


def run_rounds(options: argparse.Namespace) -> None:
    runs = list(pending_runs(options))
    if any(run.group == "real" for run in runs):
        require_packages({"git": "git", "tar": "tar"})
    build("fsbench")
    lock = MachineLock(options.lock, options.hold)
    for run in runs:
        with lock.held():
            if not execute(options, run):
                print(f"compare: {run}: stopped after {options.max_run} s", file=sys.stderr)
