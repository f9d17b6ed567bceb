# SPDX-License-Identifier: Apache-2.0
"""Cases about the cost of writing and reading the change log."""

import json
import os
import random
import statistics
import time
from collections import defaultdict

from tests.support.cluster.processes import run

from .support import (
    Outcome, Outcomes, Site, against_first, drained_seconds, make_tree, median_seconds, seconds,
)


def change_log_writes(site: Site) -> Outcomes:
    """Creating, unpacking and removing files with the change log on and off, in turns."""
    files, sizes = site.files or 2000, random.Random(1)
    times: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    with site.cluster() as system:
        source = system.rig.directory / "source"
        make_tree(source, files, 20, lambda: int(2 ** sizes.uniform(8, 15)))
        run("tar", "-C", source, "-cf", f"{source}.tar", ".")
        for turn, keep in enumerate(["0", "1h", "1h", "0"] * 2 + ["0", "1h"]):
            system.admin("changes", "keep", keep)
            time.sleep(1.1)  # the mount hears of it with its next renewal
            (top := system.mounts[0] / str(turn)).mkdir()
            created = seconds(make_tree, top / "empty", files, 500, lambda: 0)
            times["create", keep].append(created + seconds(system.drain))
            times["untar", keep].append(
                drained_seconds(system, "tar", "-C", top, "-xf", f"{source}.tar"))
            times["rm -rf", keep].append(drained_seconds(system, "rm", "-rf", top))
    for name in "create", "untar", "rm -rf":
        off, on = (statistics.median(times[name, keep]) for keep in ("0", "1h"))
        print(f"  ({name}: {off:.3f} s with the log off, {on:.3f} s with it on)")
        yield Outcome(f"{name}, speed with the log on against off", off / on, ">=", 0.9)


def change_log_reads(site: Site) -> Outcomes:
    """Listing 100 changes among ten times as many files and records."""
    costs: defaultdict[str, dict[str, float]] = defaultdict(dict)
    with site.cluster() as system:
        system.admin("changes", "keep", "1h")

        def cursor() -> str:
            system.drain()
            return system.admin("changes", "cursor").strip()

        def read(path: str, after: str) -> None:
            lines = system.admin("changes", "list", path, "--from-root", "--after", after, "--json")
            assert [json.loads(line)["change"] for line in lines.splitlines()] == ["added"] * 100

        for others in site.files or 5000, 10 * (site.files or 5000):
            top = system.mounts[0] / str(others)
            for name in "watched", "last", "other":
                (top / name).mkdir(parents=True)
            start = cursor()
            for change in range(100):
                os.mknod(top / f"watched/{change}")
                (directory := top / f"other/{change}").mkdir()
                for number in range(others // 100):
                    os.mknod(f"{directory}/{number}")
            end = cursor()
            for change in range(100):
                os.mknod(top / f"last/{change}")
            system.drain()
            costs["at the end"][f"{others} files"] = median_seconds(21, read, "/", end)
            costs["below a path"][f"{others} records between them"] = median_seconds(
                21, read, f"/{others}/watched", start)
    for name, cost in costs.items():
        print(f"  ({name}: {', '.join(f'{one * 1000:.1f} ms' for one in cost.values())})")
        yield from against_first(cost, 1.2)


CASES = [change_log_writes, change_log_reads]
