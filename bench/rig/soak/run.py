# SPDX-License-Identifier: Apache-2.0
"""One soak run: starts the workers, watches them, and judges the result."""

import threading
import time
from collections import Counter
from statistics import fmean

from ..disk import Disk
from . import applications, features, usage
from .cluster import Cluster
from .growth import excess_growth
from .replacement import replace_disk
from .tree import Tree, verify_file, verify_names
from .worker import Worker

PERIODS, SAMPLES_PER_PERIOD = 12, 30
JUDGED_SECONDS_MIN = 1800
MEMORY_TOLERANCE, SPACE_TOLERANCE = 0.05, 0.10
STEP_SECONDS_MAX = 120


class Run:
    def __init__(self, cluster: Cluster, spare: Disk, seconds: float, seed: int) -> None:
        self.cluster, self.seconds = cluster, seconds
        self.stopping = threading.Event()
        self.samples: list[usage.Sample] = []
        names = ["small0", "small1", "log", "large", "archive", "trash"]
        self.trees = [Tree(name, cluster.roots, seed) for name in names]
        small0, small1, log, large, archive, trash = self.trees
        loads = [
            applications.small_files(small0, 0),
            applications.small_files(small1, 1),
            applications.shared_log(log),
            applications.large_files(large),
            features.archive(archive, cluster),
            features.trash(trash, cluster),
        ]
        writers = [Worker(name, steps, self.stopping) for name, steps in zip(names, loads)]
        self.snapshots = features.Snapshots(cluster, self.trees, writers)
        replacing = replace_disk(cluster, spare, seconds / 2)
        self.replacement = Worker("replacement", replacing, self.stopping)
        snapshots = Worker("snapshots", self.snapshots.steps(), self.stopping)
        self.workers = [*writers, snapshots, self.replacement]

    def apply_load(self) -> None:
        began = time.monotonic()
        for worker in self.workers:
            worker.start()
        samples = SAMPLES_PER_PERIOD if self.seconds >= JUDGED_SECONDS_MIN else 2
        for period in range(PERIODS):
            if period == PERIODS * 3 // 4:
                self.early_counts = self.counts()
            for number in range(1, samples + 1):
                due = began + self.seconds * (period + number / samples) / PERIODS
                while (left := due - time.monotonic()) > 0:
                    self._watch(min(left, 1))
                self.samples.append(usage.sample(self.cluster))
            self._print_period(time.monotonic() - began, self.samples[-samples:])
        while self.replacement.is_alive():
            self._watch(1)
        self.stopping.set()
        while any(worker.is_alive() for worker in self.workers):
            self._watch(0.1)
        self._watch(0)

    def verify_from_fresh_mounts(self) -> None:
        self.cluster.make_cold()
        root = self.cluster.roots[0]
        models = {root / ".snap" / name: model for name, model in self.snapshots.models.items()}
        models[root] = features.combined_model(self.trees)
        for directory, model in models.items():
            verify_names(directory, model)
            for name, content in model.items():
                verify_file(directory / name, content)
        files = sum(map(len, models.values()))
        print(f"verified from a fresh mount: {files} files, in the live tree and the snapshots")

    def counts(self) -> Counter[str]:
        total: Counter[str] = Counter()
        for counts in self.snapshots.counts, *(tree.counts for tree in self.trees):
            total.update(dict(counts))  # a copy, because its worker may add a key
        return total

    def failures(self) -> list[str]:
        found = []
        if (health := self.cluster.status()["health"]) != "healthy":
            found.append(f"the cluster is {health}: {', '.join(self.cluster.problems())}")
        required, counts = applications.COUNTS + features.COUNTS, self.counts()
        if self.seconds < JUDGED_SECONDS_MIN:
            print(f"growth is not judged in runs shorter than {JUDGED_SECONDS_MIN} s")
            return found + [f"no {name}" for name in required if not counts[name]]
        late = counts - self.early_counts
        found += [f"no {name} in the last quarter" for name in required if not late[name]]
        for name in self.samples[0]:
            tolerance = SPACE_TOLERANCE if name in usage.SPACE else MEMORY_TOLERANCE
            if growth := excess_growth([sample[name] for sample in self.samples], tolerance):
                found.append(f"{name} has not levelled off: {growth}")
        return found

    def _watch(self, seconds: float) -> None:
        time.sleep(seconds)
        for worker in self.workers:
            worker.check(STEP_SECONDS_MAX)

    def _print_period(self, elapsed: float, samples: list[usage.Sample]) -> None:
        if len(samples) == len(self.samples):
            print("mean MiB per period: resident memory of each process, then space")
            print("minute", *(f"{name:>8}" for name in samples[0]), " problems")
        means = (fmean(sample[name] for sample in samples) for name in samples[0])
        problems = " ".join(self.cluster.problems()) or "-"
        print(f"{elapsed / 60:6.1f}", *(f"{mean:8.1f}" for mean in means), f" {problems}")
