# SPDX-License-Identifier: Apache-2.0
"""Cases that create and change trees."""

import itertools
import os
import random
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from tests.support.cluster.processes import opened, run

from ..rig.payload import CREATE, DATA
from .support import (
    Outcome, Outcomes, Site, against_first, drained_seconds, make_tree, median_seconds, parallel,
    requests_per, seconds,
)


def untar_with_quota_or_acl(site: Site) -> Outcomes:
    """Unpacking below a roomy quota or a default ACL, with 5 ms between the hosts."""
    files, sizes, times = site.files or 300, random.Random(1), {}
    with site.cluster(rtt_ms=5) as system:
        source = system.rig.directory / "source"
        make_tree(source, files, 10, lambda: int(2 ** sizes.uniform(8, 16)))
        run("tar", "-C", source, "-cf", f"{source}.tar", ".")
        settings: dict[str, Callable[[Path], object]] = {
            "plain": lambda _: None,
            "directory quota": lambda top: os.setxattr(top, "lumeofs.quota.bytes", b"1T"),
            "default ACL": lambda top: run("setfacl", "-d", "-m", "g:100:rwx", top),
            "another user's quota":
                lambda _: system.admin("quota", "set", "--user", 4242, "--bytes", "1T"),
        }
        for name, prepare in settings.items():
            (top := system.mounts[0] / name).mkdir()
            system.drain()
            prepare(top)
            with requests_per(system, files, name):
                times[name] = drained_seconds(system, "tar", "-C", top, "-xf", f"{source}.tar")
    yield from against_first(times, 1.5)


def change_existing_tree(site: Site) -> Outcomes:
    """chown -R, and rm -rf of a tree that another host has walked, with sole_writer and 5 ms."""
    files, times = site.files or 400, {}
    with site.cluster("sole_writer", rtt_ms=5, clients=2) as system:
        own, other = system.mounts
        for name in "unseen", "owners", "seen":
            make_tree(own / name, files, 20)
        system.make_cold()
        run("du", "-s", other / "seen")
        time.sleep(3)
        commands: dict[str, list[object]] = {
            "rm -rf": ["rm", "-rf", own / "unseen"],
            "chown -R": ["chown", "-R", "1000:1000", own / "owners"],
            "rm -rf after another host's du": ["rm", "-rf", own / "seen"],
        }
        for name, command in commands.items():
            with requests_per(system, files, name):
                times[name] = drained_seconds(system, *command)
    yield from against_first(times, 1.5)


def remove_with_trash(site: Site) -> Outcomes:
    """rm -rf with and without the trash, in turns."""
    files, turns = site.files or 400, range(5)
    times: dict[str, list[float]] = {"off": [], "1d": []}
    with site.cluster() as system:
        for keep in times:
            for turn in turns:
                make_tree(system.mounts[0] / keep / str(turn), files, 20)
        system.drain()
        system.admin("trash", "time", "/1d", "1d")
        system.make_cold()
        for turn, keep in itertools.product(turns, times):
            tree = system.mounts[0] / keep / str(turn)
            times[keep].append(drained_seconds(system, "rm", "-rf", tree))
    medians = {f"trash {keep}": statistics.median(one) for keep, one in times.items()}
    yield from against_first(medians, 1.1)


def shared_directory(site: Site) -> Outcomes:
    """Three hosts, 10 ms apart, write small files into one directory."""
    files, modes = site.files or 80, itertools.cycle([0o600, 0o601])

    def create(mount: Path) -> list[float]:
        paths = (mount / f"shared/{mount.name}-{number}" for number in range(files))
        return [seconds(path.write_bytes, DATA[:1000]) for path in paths]

    def commit(descriptor: int) -> None:
        os.fchmod(descriptor, next(modes))
        os.fsync(descriptor)

    with site.cluster(rtt_ms=10, clients=3) as system:
        (system.mounts[0] / "shared").mkdir()
        system.drain()
        with opened(system.mounts[0] / "alone", CREATE) as descriptor:
            one_commit = median_seconds(15, commit, descriptor)
        with requests_per(system, 3 * files, "create"):
            created = statistics.median(itertools.chain(*parallel(create, system.mounts)))
    yield from against_first({"a commit": one_commit, "a file": created}, 2.2)


def tree_jobs(site: Site) -> Outcomes:
    """The leader clones a tree, changes its owner and removes it."""
    files = site.files or 50_000
    with site.cluster() as system:
        make_tree(system.mounts[0] / "tree", files, 100)
        system.make_cold()
        for line in "clone --recursive /tree /copy", "chown -R 1000:1000 /tree", "rm -r /tree":
            rate = files / seconds(system.admin, *line.split())
            yield Outcome(f"{line.split()[0]}, files/s", rate, ">=", 10_000)


CASES = [
    untar_with_quota_or_acl, change_existing_tree, remove_with_trash, shared_directory, tree_jobs,
]
