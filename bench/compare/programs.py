# SPDX-License-Identifier: Apache-2.0
"""Runs the programs or the services in a directory, and prints JSON lines as fsbench does."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from ..programs.catalog import program_jobs
from ..programs.inputs import Inputs
from ..programs.job import BaseJob
from ..programs.services import service_jobs
from ..rig.commands import RUN_ERRORS
from ..rig.figures import timed
from .machine import busy_and_total_ticks, wait_until_idle
from .results import JOB_GROUPS, Result

LEASES_EXPIRE_SECONDS = 12
WRITE_BACK_SECONDS_MAX = 3


def measure(label: str, name: str, job: BaseJob) -> Result:
    """A program that fails, or whose result is wrong, has the value 0."""
    result = Result(
        label=label, w=name, unit=job.unit, value=0, n=0, secs=0, p50_us=0, p99_us=0, errors=0,
        cpu_s=0,
    )
    try:
        with job:
            job.warm_up()
            busy_before, _ = busy_and_total_ticks()
            result["secs"] = timed(job.run)
            result["cpu_s"] = (busy_and_total_ticks()[0] - busy_before) / os.sysconf("SC_CLK_TCK")
            job.verify()
        result["n"], result["value"] = job.operations, job.operations / result["secs"]
    except RUN_ERRORS as error:
        print(f"compare: {label} {name}: {error}", file=sys.stderr)
        result["errors"] = 1
    return result


def run_group(options: argparse.Namespace, local: Path) -> None:
    (top := options.directory / f"{options.group}.{os.getpid()}").mkdir()
    if options.group == "programs":
        jobs = program_jobs(top, Inputs(local, options.size))
    else:
        jobs = service_jobs(top, options.size, options.seconds)
    if options.remount:
        subprocess.check_call(["bash", "-c", options.remount], cwd="/", stdout=subprocess.DEVNULL)
    else:
        time.sleep(LEASES_EXPIRE_SECONDS)
    for name, job in jobs.items():
        wait_until_idle(WRITE_BACK_SECONDS_MAX)
        print(json.dumps(measure(options.label, name, job)), flush=True)
    shutil.rmtree(top)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="an absolute path")
    parser.add_argument("--label", required=True)
    parser.add_argument("--group", choices=JOB_GROUPS, required=True)
    parser.add_argument("--size", type=int, required=True, help="files, or MiB of each service")
    parser.add_argument("--seconds", type=float, required=True, help="of each service")
    parser.add_argument("--remount", metavar="COMMAND")
    options = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="programs-") as local:
            run_group(options, Path(local))
    except RUN_ERRORS + (subprocess.SubprocessError,) as error:
        sys.exit(f"compare: {error}")


if __name__ == "__main__":
    main()
