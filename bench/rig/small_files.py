# SPDX-License-Identifier: Apache-2.0
"""Scenarios with many small files."""

import random
import statistics
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from tests.support.cluster.processes import run

from ..prerequisites import require_packages
from ..programs.catalog import PACKAGES, program_jobs
from ..programs.inputs import Inputs
from .figures import Figure, Task, timed
from .payload import DATA, write_durably
from .workload import Workload


class SmallFiles(Workload):
    def make_tree(self) -> Path:
        """A git repository with ten files in each directory. Half are larger than 4 KiB."""
        source, generator = self.rig.directory / "source", random.Random(1)
        for number in range(self.load.files):
            path = source / f"d{number // 100}" / f"d{number // 10}" / f"f{number}"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(generator.randbytes(int(2 ** generator.uniform(8, 16))))
        for command in "init", "add .", "-c user.name=rig -c user.email=rig commit -m tree":
            run("git", "-C", source, *command.split())
        return source

    def tree(self) -> Iterator[Figure]:
        """Untar, du, cold and repeated reading, git status, and rm -rf of a tree of small files."""
        source, mount = self.make_tree(), self.system.mounts[0]
        archive, tree, clone = source.with_suffix(".tar"), mount / source.name, mount / "clone"
        run("tar", "-C", source.parent, "--exclude=.git", "-cf", archive, source.name)
        paths = [tree / path.relative_to(source) for path in source.glob("d*/d*/f*")]
        rates: list[float] = []

        def rate(name: str, task: Task) -> Figure:
            rates.append(self.load.files / self.measure_with_drain(task))
            return Figure(name, rates[-1], "files/s")

        def read_all() -> None:
            for path in paths:
                path.read_bytes()

        yield rate("untar", partial(run, "tar", "-C", mount, "-xf", archive))
        self.system.make_cold()
        walk = self.measure(partial(run, "du", "-s", tree))
        yield Figure("du, cold", self.load.files / walk, "files/s")
        self.system.make_cold()
        yield rate("cold read", partial(run, "tar", "-C", tree, "-cf", archive, "."))
        read_all()
        yield rate("repeated read", read_all)
        status = partial(run, "git", "-C", clone, "status")
        run("git", "clone", "--no-local", source, clone)
        time.sleep(1.1)  # git rereads files that are as recent as its index
        status()
        self.system.make_cold()
        yield rate("git status, cold", status)
        yield rate("git status, warm", status)
        yield rate("rm -rf, cold", partial(run, "rm", "-rf", tree))
        yield Figure("geometric mean", statistics.geometric_mean(rates), "files/s")

    def new_tree(self) -> Iterator[Figure]:
        """Untar, cp -r and git clone from a local disk, each into a new directory."""
        source, mount = self.make_tree(), self.system.mounts[0]
        archive, repository = source.with_suffix(".tar"), source.with_suffix(".git")
        (source / ".git").rename(repository)
        run("tar", "-C", source.parent, "-cf", archive, source.name)
        for name, task in {
            "untar": partial(run, "tar", "-C", mount, "-xf", archive),
            "cp -r": partial(run, "cp", "-r", source, mount / "copy"),
            "git clone": partial(run, "git", "clone", "--no-local", repository, mount / "clone"),
        }.items():
            yield Figure(name, self.load.files / self.measure_with_drain(task), "files/s")

    def programs(self) -> Iterator[Figure]:
        """Real programs: rsync, unzip, copytree, git checkout, make, grep, an import and SQLite."""
        require_packages(PACKAGES)
        inputs = Inputs(self.rig.directory / "inputs", self.load.files)
        yield from self.run_jobs("programs", program_jobs(self.system.mounts[0], inputs))

    def round_trips(self) -> Iterator[Figure]:
        """Round trips per small file: its median latency divided by the round-trip time."""

        def count(name: str, directory: Path, task: Callable[[Path], object]) -> Figure:
            times = [timed(partial(task, directory / f"f{n}")) for n in range(self.load.files)]
            return Figure(name, statistics.median(times) * 1e3 / self.hardware.rtt_ms, "trips")

        for kib in 2, 64:
            plain, synced = (self.system.mounts[0] / f"{kind}{kib}" for kind in ("plain", "synced"))
            plain.mkdir()
            synced.mkdir()
            data = DATA[: kib << 10]
            write = partial(Path.write_bytes, data=data)
            yield count(f"{kib} KiB create+write+close", plain, write)
            yield count(f"{kib} KiB, with fsync", synced, partial(write_durably, data=data))
            self.system.make_cold()
            yield count(f"{kib} KiB open+read+close, cold", plain, Path.read_bytes)
            count("updates the access times", plain, Path.read_bytes)
            time.sleep(0.2)
            yield count(f"{kib} KiB open+read+close, again", plain, Path.read_bytes)
