# SPDX-License-Identifier: Apache-2.0
"""Runs the workloads in interleaved rounds, and appends their results to a file."""

import argparse
import json
import shlex
import subprocess
import sys
import time
from collections import ChainMap
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

from ..prerequisites import BUILD_BIN, build, require_packages
from ..programs import catalog, services
from .machine import MachineLock, wait_until_idle
from .results import JOB_GROUPS, read_results
from .targets import Target, check_targets, name_of, open_target

GROUPS = ("meta", "small", "data", "real", "existing", *JOB_GROUPS)
PROGRAM_FILES, QUICK_PROGRAM_FILES = 2000, 300
QUICK_SERVICE_MIB, QUICK_SERVICE_SECONDS = 96, 1
PACKAGES = {
    "real": {"git": "git", "tar": "tar"},
    "programs": catalog.PACKAGES,
    "services": services.PACKAGES,
}


class Run(NamedTuple):
    round: int
    group: str
    target: str

    def __str__(self) -> str:
        return f"round {self.round} {self.group} {self.target}"


def pending_runs(options: argparse.Namespace) -> Iterator[Run]:
    """Each round starts one target later. Runs that the results file already has are omitted."""
    targets = list(map(name_of, options.target))
    groups = options.groups.split(",")
    if not set(groups) <= set(GROUPS):
        raise ValueError(f"--groups takes a subset of {','.join(GROUPS)}")
    if options.program_files < 0:
        raise ValueError("--program-files must not be negative")
    options.out.touch()
    done = {(r.get("round"), r.get("group"), r["label"]) for r in read_results(options.out)}
    for number in range(options.first_round, options.first_round + options.rounds):
        first = number % len(targets)
        for group in groups:
            for target in targets[first:] + targets[:first]:
                skipped = f"{target}:{group}" in options.skip.split(",")
                if not skipped and (number, group, target) not in done:
                    yield Run(number, group, target)


def group_command(options: argparse.Namespace, run: Run, target: Target) -> list[str]:
    if run.group in JOB_GROUPS:
        files = options.program_files or (QUICK_PROGRAM_FILES if options.quick else PROGRAM_FILES)
        mib = QUICK_SERVICE_MIB if options.quick else services.DEFAULT_MIB
        seconds = QUICK_SERVICE_SECONDS if options.quick else services.DEFAULT_SECONDS
        command = [sys.executable, "-P", "-m", "bench.compare.programs", "--group", run.group]
        command += [f"--size={files if run.group == 'programs' else mib}", f"--seconds={seconds}"]
    else:
        command = [str(BUILD_BIN / "fsbench"), "--groups", run.group]
        command += (["--quick"] if options.quick else []) + shlex.split(options.fsbench)
    command += ["--label", target.name]
    if target.remount_command and not options.no_remount:
        command += ["--remount", target.remount_command]
    return [*command, str(target.directory)]


def execute(options: argparse.Namespace, run: Run, target: Target) -> bool:
    """Returns False if --max-run stopped the group. Its finished workloads are still recorded."""
    background_load = wait_until_idle()
    started = time.time()
    try:
        command = group_command(options, run, target)
        output = subprocess.check_output(command, timeout=options.max_run)
        finished = True
    except subprocess.TimeoutExpired as timeout:
        output, finished = timeout.output or b"", False
    except subprocess.CalledProcessError as error:
        # A failed remount may have exposed the underlying directory to all later runs.
        raise RuntimeError(f"{run}: exited with {error.returncode}") from None
    lines = output.split(b"\n")[:-1]
    context = dict(round=run.round, group=run.group, bg=round(background_load, 3), at=int(started))
    with options.out.open("a") as results:
        results.writelines(json.dumps(json.loads(line) | context) + "\n" for line in lines)
    summary = f"{len(lines)} workloads in {time.time() - started:.0f} s"
    print(f"{run}: {summary}, background load {background_load:.0%}", file=sys.stderr)
    return finished


def run_rounds(options: argparse.Namespace) -> None:
    check_targets(options)
    runs = list(pending_runs(options))
    require_packages(ChainMap(*(PACKAGES.get(run.group, {}) for run in runs)))
    if any(run.group not in JOB_GROUPS for run in runs):
        build("fsbench")
    lock = MachineLock(options.lock, options.hold)
    with ExitStack() as stack:
        targets = {name_of(text): open_target(text, options, stack) for text in options.target}
        for run in runs:
            with lock.held():
                if not execute(options, run, targets[run.target]):
                    print(f"compare: {run}: stopped after {options.max_run} s", file=sys.stderr)
