# SPDX-License-Identifier: Apache-2.0
"""Samples memory, space and the placement of data, and judges their growth."""
import json
import os
import random
import re
import shutil
from collections import Counter
from contextlib import suppress
from pathlib import Path
from statistics import fmean

from content import MIB
from lab import sh, until
from machines import CACHE_MIB, query
from tests.support.cluster.processes import resident_bytes

MEMORY_TOLERANCE, SPACE_TOLERANCE, SLACK_MIB = 0.05, 0.10, 1
# These grow in steps of 64 MiB, and may take one: a disk from 264 MiB on, the log to a spare file.
STEP_TOLERANCES = {"ssd": 0.25, "hdd": 0.25, "raft-log": 1}
PLACES = ["replicas on ssd", "replicas on hdd", "shards on hdd"]


def processor_seconds():
    """Of all processes of the lab, and of those that they have reaped."""
    ticks = 0
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(FileNotFoundError, ProcessLookupError):
            fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def allocated_bytes(directory):
    total = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def excess_growth(series, tolerance):
    """Compares the mean of the last quarter with the higher of the two before it."""
    ends = [len(series) * number // 4 for number in range(1, 5)]
    second, third, last = (fmean(series[start:end]) for start, end in zip(ends, ends[1:]))
    if last <= max(second, third) * (1 + tolerance) + SLACK_MIB:
        return None
    return f"{second:.1f}, {third:.1f} and {last:.1f} MiB in the last three quarters"


def places_of(user, name):
    """None if the file does not exist."""
    def ask():
        command = f"lumeofs file info /users/{user.name}/{name} --json 2>/dev/null"
        answer = json.loads(sh(command, status=None))
        assert "chunks" in answer or answer["error"]["code"] == "not_found", answer
        return answer

    if "error" in (answer := until(ask)):
        return None
    places = set()
    for chunk in answer["chunks"]:
        for replica in chunk["replicas"]:
            kind = "shards" if replica["role"] in ("data", "parity") else "replicas"
            places.add(f"{kind} on {replica['class']}")
    return places


class Resources:
    """Memory is that of the host which keeps its power, because a restart would hide a leak."""

    def __init__(self, site, survivor, users):
        self.site, self.survivor, self.users = site, survivor, users
        self.dice, self.counts = random.Random(random.getrandbits(64)), Counter()
        self.samples, self.printed = [], 0

    def sample(self):
        machines = self.site.machines
        # The kernel of a busy machine drops the pages of the program files.
        used = {part.name: sum(resident_bytes(pid, "RssAnon") for pid in part.pids())
                for part in self.survivor.processes}
        used["chunks"] = sum(node.get("used_bytes", 0) for node in query("nodes")["items"])
        used["ssd"] = sum(shutil.disk_usage(one.flash.path).used for one in machines)
        used["hdd"] = sum(shutil.disk_usage(one.hard_disk.path).used for one in machines)
        for name, directory in ("database", "state"), ("raft-log", "raft"):
            used[name] = max(allocated_bytes(one.metadata.data / directory) for one in machines)
        used["cache"] = allocated_bytes(self.survivor.cache.data)
        assert used["cache"] <= (CACHE_MIB + SLACK_MIB) * MIB, f"the cache takes {used['cache']}"
        metrics = sh(f"lumeofs metrics {self.survivor.mount.point}", r"^lumeofs_cache_up\S* 1$")
        self.counts["hits of the disk cache"] = int(
            re.search(r"^lumeofs_cache_hits_total\S* (\d+)$", metrics, re.M)[1])
        used["quotas"] = sum(one["used_bytes"] for one in query("quota report")["items"]
                             if one["kind"] == "user")
        self.samples.append({name: size / MIB for name, size in used.items()})
        for user in self.users:
            self._sample_placement(user)

    def _sample_placement(self, user):
        for name in self.dice.sample(list(model := user.model), min(len(model), 1)):
            if (places := places_of(user, name)) is None:  # it may just have been removed
                assert user.pending or user.model is not model, f"{user.name}/{name} is missing"
            self.counts.update(f"files seen with {place}" for place in places or ())

    def print_means(self, elapsed):
        samples, is_first = self.samples[self.printed:], not self.printed
        self.printed = len(self.samples)
        if is_first:
            print("minute", *(f"{name:>8}" for name in samples[0]), " (mean MiB)")
        means = (fmean(sample[name] for sample in samples) for name in samples[0])
        print(f"{elapsed / 60:6.1f}", *(f"{mean:8.1f}" for mean in means), "",
              *sorted(self.site.problems()))

    def growth(self):
        tolerances = {part.name: MEMORY_TOLERANCE for part in self.survivor.processes}
        tolerances.update(STEP_TOLERANCES)
        for name in self.samples[0]:
            tolerance = tolerances.get(name, SPACE_TOLERANCE)
            if growth := excess_growth([sample[name] for sample in self.samples], tolerance):
                yield f"{name} has not levelled off: {growth}"
