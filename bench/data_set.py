# SPDX-License-Identifier: Apache-2.0
"""Reads a data set in random order from a mount's disk cache, from ext4 and from SeaweedFS's cache.

Needs root, a build and SeaweedFS's program `weed` in PATH. Everything runs in a network namespace
without a route out, and lies on the disk of TMPDIR. The host's page cache is dropped before each
epoch. The figures are medians of interleaved rounds. The exit status is 1 if a target is missed.
"""
import argparse
import os
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, os.path.dirname(__file__) + "/../tests/support/lab")
from gateways import loopback_bytes  # type: ignore  # noqa: E402
from lab import Lab, run_apart, sh, until  # type: ignore  # noqa: E402

sys.path.insert(0, os.path.dirname(__file__) + "/..")
from bench.s3 import judge, medians, seaweedfs, seconds_of  # noqa: E402

SAMPLE_BYTES = 110 << 10
CACHE_MIB = 16_384


@contextmanager
def seaweedfs_mount(directory: str) -> Iterator[None]:
    sh(f"mkdir {directory} weed-cache")
    command = ["weed", "-logdir=weed", "mount", "-filer=127.0.0.1:18888", f"-dir={directory}",
               "-cacheDir=weed-cache", f"-cacheCapacityMB={CACHE_MIB}", "-localSocket=mount.sock"]
    with seaweedfs(), open("/var/log/lumeofs/weed.log", "ab") as log:
        with subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True) as mount:
            try:
                until(lambda: os.path.ismount(directory))
                yield
            finally:
                mount.terminate()


def epoch(tree: Path, names: list[str], readers: int) -> tuple[float, float]:
    """Returns the samples per second, and the share of their bytes that crossed the network."""
    def read(part: list[str]) -> None:
        block = bytearray(1 << 18)
        for name in part:
            with open(tree / name, "rb", 0) as file:
                assert file.readinto(block) == SAMPLE_BYTES

    order = random.sample(names, len(names))
    time.sleep(3)  # the caches finish their writes
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("1")
    before = loopback_bytes()
    seconds = seconds_of(read, [order[i::readers] for i in range(readers)], readers)
    return len(names) / seconds, (loopback_bytes() - before) / (len(names) * SAMPLE_BYTES)


def compare(trees: dict[str, Path], names: list[str], readers: int, rounds: int) -> list[bool]:
    results = [[epoch(tree, names, readers) for tree in trees.values()] for _ in range(rounds)]
    rates, shares = {}, {}
    for name, column in zip(trees, zip(*results)):
        rates[name], shares[name] = medians(column)
        print(f"{readers} reading, {name}: {rates[name]:.0f} samples/s, {shares[name]:.3f} fetched")
    return [judge("share that is fetched again", shares["LumeoFS"], "<", 0.02),
            judge("against ext4", rates["LumeoFS"] / rates["ext4"], ">=", 0.5),
            judge("against SeaweedFS", rates["LumeoFS"] / rates["SeaweedFS"], ">=", 2)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/dev bench data-set", description=__doc__)
    parser.add_argument("--samples", type=int, default=5_000, help="of 110 KiB each")
    parser.add_argument("--rounds", type=int, default=3)
    given = parser.parse_args()
    if not shutil.which("weed"):
        sys.exit("bench: weed is missing; it is in conda-forge's package seaweedfs")

    def measure(lab: Lab) -> None:
        names = [f"{number % 50}/{number}" for number in range(given.samples)]
        trees = {"LumeoFS": Path("loader/set"), "ext4": Path("set"), "SeaweedFS": Path("peer/set")}
        for name in names:
            Path("set", name).parent.mkdir(parents=True, exist_ok=True)
            Path("set", name).write_bytes(os.urandom(SAMPLE_BYTES))
        lab.up(3)
        sh(f"""lumeofs upload set /set && mkdir loader cache
               lumeofs-fuse $LUMEOFS_METADS loader -o cache_dir=$PWD/cache,cache_size={CACHE_MIB}M
               lumeofs warmup loader/set""")
        with seaweedfs_mount("peer"):
            sh("cp -r set peer")
            for tree in trees.values():
                epoch(tree, names, 4)
            met = [all(compare(trees, names, readers, given.rounds)) for readers in (1, 4)]
        sys.exit(0 if all(met) else 1)
    run_apart(measure)


if __name__ == "__main__":
    main()
