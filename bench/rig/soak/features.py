# SPDX-License-Identifier: Apache-2.0
"""The load that uses erasure coding, the trash and snapshots, and checks that each one works."""

import itertools
import os
import time
from collections import Counter, deque
from contextlib import ExitStack
from pathlib import Path

from ..payload import MIB
from .cluster import ROOT, TRASH_SECONDS, Cluster
from .content import size_of
from .tree import Model, Tree, verify_file, verify_names
from .worker import Steps, Worker

ARCHIVE_FILES = 8
TRASH_MINIMUM_AGE = 65  # the trash purges younger files first
BACKGROUND_SECONDS_MAX = 300  # for encoding a cold file, or purging an expired one
SNAPSHOTS_KEPT, SNAPSHOT_PAUSE_SECONDS = 2, 40
COUNTS = [
    "chunks erasure-coded", "erasure-coded files overwritten", "trash restores",
    "trash entries expired", "snapshots taken", "snapshots verified and deleted",
]


def count_coded_chunks(path: Path) -> int:
    """0 until all chunks of the file are erasure-coded."""
    chunks = os.getxattr(path, "lumeofs.chunks").decode().splitlines()
    return len(chunks) if all("ec:2+1" in chunk for chunk in chunks) else 0


def archive(tree: Tree, cluster: Cluster) -> Steps:
    """Rotates small erasure-coded files. One file with a full chunk stays for the whole run."""
    cluster.admin("policy", "set", f"/{ROOT}/{tree.name}", "ec:2+1,cold=1s")
    tree.create(0, "permanent", 66 * MIB, sync=True)
    replicated_since = {"permanent": time.monotonic()}
    for step in itertools.count():
        mount = tree.dice.randrange(2)
        for name, since in list(replicated_since.items()):
            if chunks := count_coded_chunks(tree.roots[mount] / name):
                tree.counts["chunks erasure-coded"] += chunks
                tree.verify(mount, name)
                del replicated_since[name]
            elif time.monotonic() - since > BACKGROUND_SECONDS_MAX:
                raise TimeoutError(f"{name} is not erasure-coded after {BACKGROUND_SECONDS_MAX} s")
        coded = [name for name in tree.model if name not in (*replicated_since, "permanent")]
        if step % 4 == 0:
            tree.create(mount, str(step), tree.dice.randint(2 * MIB, 5 * MIB), sync=False)
            replicated_since[str(step)] = time.monotonic()
        elif len(coded) > ARCHIVE_FILES:
            tree.delete(mount, coded[0])
        elif coded and step % 12 == 11:
            name = tree.dice.choice(coded)
            tree.overwrite(mount, name, 50_000, sync=True)
            tree.verify(1 - mount, name)
            tree.counts["erasure-coded files overwritten"] += 1
            replicated_since[name] = time.monotonic()
        elif coded:
            tree.verify(mount, tree.dice.choice(coded))
        yield 5


def trash(tree: Tree, cluster: Cluster) -> Steps:
    """Deletes files. Restores every second one, and waits for the others to expire."""
    directory = f"/{ROOT}/{tree.name}"
    created: deque[tuple[int, float]] = deque()
    deleted: dict[str, float] = {}
    for step in itertools.count():
        tree.create(step % 2, str(step), int(2 ** tree.dice.uniform(10, 21)), sync=False)
        created.append((step, time.monotonic()))
        yield 5
        if time.monotonic() - created[0][1] < TRASH_MINIMUM_AGE:
            yield 5
            continue
        number, _ = created.popleft()
        name, path = str(number), f"{directory}/{number}"
        content, deleted_at = tree.model[name], time.monotonic()
        tree.delete(tree.dice.randrange(2), name)
        yield 5
        if number % 2:
            cluster.admin("trash", "restore", path)
            tree.model[name] = content
            tree.verify(0, name)
            tree.verify(1, name)
            tree.counts["trash restores"] += 1
            tree.delete(0, name)
        else:
            deleted[path] = deleted_at
        listed = {item["path"] for item in cluster.query("trash", "list", directory)["items"]}
        for path, since in list(deleted.items()):
            overdue = time.monotonic() - since - TRASH_SECONDS
            if path not in listed and overdue < 0:
                raise RuntimeError(f"{path} has left the trash {-overdue:.0f} s early")
            if path not in listed:
                tree.counts["trash entries expired"] += 1
                del deleted[path]
            elif overdue > BACKGROUND_SECONDS_MAX:
                raise TimeoutError(f"{path} is in the trash {overdue:.0f} s after its expiry")


def combined_model(trees: list[Tree]) -> Model:
    return {f"{tree.name}/{name}": data for tree in trees for name, data in tree.model.items()}


class Snapshots:
    """Takes snapshots of all trees. Verifies each one just before it deletes it."""

    def __init__(self, cluster: Cluster, trees: list[Tree], writers: list[Worker]) -> None:
        self.cluster, self.trees, self.writers = cluster, trees, writers
        self.models: dict[str, Model] = {}
        self.counts: Counter[str] = Counter()

    def steps(self) -> Steps:
        for number in itertools.count():
            yield SNAPSHOT_PAUSE_SECONDS
            self._take(str(number))
            if len(self.models) > SNAPSHOTS_KEPT:
                name, model = next(iter(self.models.items()))
                root = self.cluster.roots[number % 2] / ".snap" / name
                verify_names(root, model)
                for path, content in model.items():
                    verify_file(root / path, content)
                    self.counts["files verified"] += 1
                    self.counts["bytes verified"] += size_of(content)
                    yield 0.02
                self.cluster.admin("snapshot", "delete", f"/{ROOT}", name)
                del self.models[name]
                self.counts["snapshots verified and deleted"] += 1

    def _take(self, name: str) -> None:
        """The writers pause between two steps, with their files open and their data unsynced."""
        with ExitStack() as paused:
            for writer in self.writers:
                paused.enter_context(writer.stepping)
            self.cluster.admin("snapshot", "create", f"/{ROOT}", name)
            self.models[name] = combined_model(self.trees)
        self.counts["snapshots taken"] += 1
