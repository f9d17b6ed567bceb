# SPDX-License-Identifier: Apache-2.0
"""Checks for installed programs, and builds this tree's programs on demand."""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

BUILD = Path(os.environ.get("BUILD") or Path(__file__).parent.parent / "build").resolve()
BUILD_BIN = BUILD / "bin"


def require_packages(package_by_program: Mapping[str, str]) -> None:
    missing = {package for name, package in package_by_program.items() if not shutil.which(name)}
    if missing:
        sys.exit(f"bench: missing packages; run: apt-get install {' '.join(sorted(missing))}")


def build(*targets: str) -> None:
    if not targets:
        return
    jobs = os.environ.get("JOBS") or str(len(os.sched_getaffinity(0)))
    if subprocess.call(["ninja", "-C", str(BUILD), "-j", jobs, *targets], stdout=sys.stderr):
        sys.exit(f"bench: cannot build {' '.join(targets)}")
