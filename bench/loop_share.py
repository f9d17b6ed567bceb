# SPDX-License-Identifier: Apache-2.0
"""Measures which share of a program's processor time its event loop takes in I/O.

The loop is the only part that cannot use a second core, so its time bounds the throughput on any
number of cores. Writes and reads files in DIR, a mount of a cluster on this machine, under `perf`.
Needs root, and drops the page cache.
"""

import argparse
import mmap
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from .prerequisites import require_packages

PROGRAMS = "lumeofs-fuse", "lumeofs-chunkd"
SAMPLES_PER_SECOND = 499
MIB = 1 << 20
SMALL_READS = 100_000


def write(path: Path, mib: int, misalignment: int) -> None:
    block = memoryview(mmap.mmap(-1, MIB + misalignment))[misalignment:]
    block[:] = os.urandom(MIB)
    with path.open("wb", buffering=0) as file:
        for _ in range(mib):
            file.write(block)
        os.fsync(file.fileno())


def read(path: Path) -> None:
    block = bytearray(MIB)
    with path.open("rb", buffering=0) as file:
        while file.readinto(block):
            pass


def read_at_random(path: Path) -> None:
    subprocess.run(["fio", "--name=reads", f"--filename={path}", "--readonly", "--rw=randread",
                    "--bs=4k", "--direct=1", "--ioengine=libaio", "--iodepth=32", "--norandommap",
                    f"--io_size={4 * SMALL_READS}k"], stdout=subprocess.DEVNULL, check=True)


def sample(task: Callable[[Path], None], paths: Sequence[Path]) -> list[str]:
    """Runs the task on all paths at once. Returns a call stack for each sample of the machine."""
    with tempfile.TemporaryDirectory() as directory:
        profile = Path(directory) / "perf.data"
        # OpenSSL has no frame pointers, so the stacks are unwound from debug information.
        record = ["perf", "record", "-q", "-a", "-e", "cpu-clock", "-F", str(SAMPLES_PER_SECOND),
                  "--call-graph", "dwarf,16384", "-o", str(profile), "--", "sh", "-c", "echo; cat"]
        with subprocess.Popen(record, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as perf:
            if perf.stdout is None or not perf.stdout.readline():
                sys.exit("perf cannot record on this machine")
            with ThreadPoolExecutor(len(paths)) as pool:
                list(pool.map(task, paths))
        script = ["perf", "script", "-i", str(profile), "--no-inline", "-F", "comm,ip,sym"]
        return subprocess.check_output(script, text=True, stderr=subprocess.DEVNULL).split("\n\n")


def report(workload: str, stacks: Sequence[str], amount: float, unit: str) -> None:
    total: Counter[str] = Counter()
    loop: Counter[str] = Counter()
    for stack in stacks:
        program = stack.strip().partition("\n")[0].strip()
        total[program] += 1
        loop[program] += "RealLoop::drain" in stack or "RealLoop::own_thread" in stack
    for program in PROGRAMS:
        if total[program] == 0:
            sys.exit(f"{program} did not run on this machine")
        seconds = total[program] / SAMPLES_PER_SECOND / amount
        share = loop[program] / total[program]
        print(f"{workload}, all {program}: {seconds:.2f} {unit}, {share:.0%} on the loop")


def main() -> None:
    parser = argparse.ArgumentParser("scripts/dev bench loop-share", description=__doc__)
    parser.add_argument("directory", metavar="DIR", type=Path)
    parser.add_argument("--streams", type=int, default=4, help="default: 4")
    parser.add_argument("--mib", type=int, default=128, help="for each stream; default: 128")
    parser.add_argument("--unaligned", action="store_true",
                        help="write from a buffer that does not begin with a page")
    options = parser.parse_args()
    if options.streams < 1 or options.mib < 1:
        parser.error("--streams and --mib must be positive")
    if os.geteuid() != 0:
        parser.error("it needs root")
    require_packages({"perf": "linux-perf", "fio": "fio"})
    gib = options.streams * options.mib / 1024
    with tempfile.TemporaryDirectory(dir=options.directory) as directory:
        paths = [Path(directory) / str(number) for number in range(options.streams)]
        task = partial(write, mib=options.mib, misalignment=16 if options.unaligned else 0)
        report("write", sample(task, paths), gib, "s/GiB")
        time.sleep(1)  # the write leases end
        Path("/proc/sys/vm/drop_caches").write_text("1")
        report("read", sample(read, paths), gib, "s/GiB")
        stacks = sample(read_at_random, paths[:1])
        report("4 KiB reads, 32 in flight", stacks, SMALL_READS / 1e6, "µs per read")


if __name__ == "__main__":
    main()
