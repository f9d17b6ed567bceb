# SPDX-License-Identifier: Apache-2.0
"""Runs the group "programs" in a directory, and prints one JSON line for each, as fsbench does."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from ..programs.catalog import GROUP, Job
from ..programs.inputs import Inputs
from ..rig.figures import timed
from .machine import busy_and_total_ticks, wait_until_idle
from .results import Result

LEASES_EXPIRE_SECONDS = 12
WRITE_BACK_SECONDS_MAX = 3


def measure(label: str, name: str, job: Job) -> Result:
    """A program that fails, or whose result is wrong, has the value 0."""
    count = job.program.operations(job.inputs)
    result = Result(
        label=label, w=name, unit=job.program.unit, value=0, n=count, secs=0, p50_us=0, p99_us=0,
        errors=0, cpu_s=0,
    )
    try:
        job.warm_up()
        busy_before, _ = busy_and_total_ticks()
        result["secs"] = timed(job.run)
        result["cpu_s"] = (busy_and_total_ticks()[0] - busy_before) / os.sysconf("SC_CLK_TCK")
        job.verify()
        result["value"] = count / result["secs"]
    except (OSError, RuntimeError) as error:
        print(f"compare: {label} {name}: {error}", file=sys.stderr)
        result["errors"] = 1
    return result


def run_group(options: argparse.Namespace, inputs: Inputs) -> None:
    (top := options.directory / f"programs.{os.getpid()}").mkdir()
    jobs = {name: Job(program, inputs, top / name) for name, program in GROUP.items()}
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
    parser.add_argument("--files", type=int, required=True)
    parser.add_argument("--remount", metavar="COMMAND")
    options = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="programs-") as local:
            run_group(options, Inputs(Path(local), options.files))
    except (OSError, RuntimeError, subprocess.SubprocessError) as error:
        sys.exit(f"compare: {error}")


if __name__ == "__main__":
    main()
