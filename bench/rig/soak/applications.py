# SPDX-License-Identifier: Apache-2.0
"""The ordinary load on two mounts. Each application keeps a bounded set of files in its own tree.

New files and directories get new names, so that state kept per name or inode shows as growth.
"""

import itertools
import os

from ..payload import CREATE, MIB
from ..sandbox import opened
from .tree import Tree
from .worker import Steps

SMALL_FILES, FILES_PER_DIRECTORY = 150, 40
LOG_BYTES = 256 << 10
STREAM_MIB = (72, 12, 20)  # the first spans two chunks
COUNTS = [
    "creates with fsync", "creates without fsync", "appends", "overwrites", "truncations",
    "renames", "deletions", "directories removed", "cross-mount reads", "listings verified",
    "shared appends", "large files streamed",
]


def small_size(tree: Tree) -> int:
    """Up to 128 KiB. About half are small enough to be stored in the metadata."""
    return int(2 ** tree.dice.uniform(6, 17))


def change_small_file(tree: Tree, mount: int, name: str) -> None:
    sync = tree.dice.random() < 0.3
    if tree.size(name) > 128 << 10 or tree.dice.random() < 0.1:
        tree.truncate(mount, name)
    elif tree.dice.random() < 0.5:
        tree.append(mount, name, small_size(tree), sync)
    else:
        tree.overwrite(mount, name, small_size(tree), sync)


def remove_unused_directories(tree: Tree, mount: int, newest: str) -> None:
    used = {os.path.dirname(name) for name in [*tree.model, newest]}
    for directory in sorted(set(os.listdir(tree.roots[mount])) - used):
        (tree.roots[mount] / directory).rmdir()
        tree.counts["directories removed"] += 1


def small_files(tree: Tree, home: int) -> Steps:
    """Makes most changes on the mount `home`, and most reads on the other."""
    dice, numbers = tree.dice, itertools.count()

    def new_name(mount: int) -> str:
        directory, number = divmod(next(numbers), FILES_PER_DIRECTORY)
        name = f"{directory}/{number}"
        if number == 0:
            (tree.roots[mount] / name).parent.mkdir()
            remove_unused_directories(tree, mount, name)
            tree.verify_listing(1 - mount)
        return name

    while True:
        mount = home if dice.random() < 0.9 else 1 - home
        names, choice = list(tree.model), dice.random()
        if len(names) > SMALL_FILES:
            tree.delete(mount, dice.choice(names[:8]))
        elif len(names) < SMALL_FILES // 2 or choice < 0.3:
            tree.create(mount, new_name(mount), small_size(tree), sync=dice.random() < 0.5)
        elif choice < 0.34:
            tree.rename(mount, dice.choice(names), new_name(mount))
        elif choice < 0.38:
            tree.rename(mount, *dice.sample(names, 2))
        else:
            name = dice.choice(names)
            if choice < 0.75:
                change_small_file(tree, mount, name)
            if choice > 0.6:
                tree.verify(1 - mount, name)
                tree.counts["cross-mount reads"] += 1
        yield dice.choice((0, 0, 0.7))  # in bursts, so that write-back has something to gather


def shared_log(tree: Tree) -> Steps:
    """Both mounts hold a log open and append to it."""
    for name in map(str, itertools.count()):
        tree.create(0, name, 0, sync=False)
        first, second = (root / name for root in tree.roots)
        flags = os.O_WRONLY | os.O_APPEND
        with opened(first, flags) as one, opened(second, flags) as other:
            while tree.size(name) < LOG_BYTES:
                descriptor = tree.dice.choice((one, other))
                tree.write_to(descriptor, name, tree.size(name), tree.dice.randint(1, 6000))
                tree.counts["shared appends"] += 1
                if tree.dice.random() < 0.1:
                    tree.verify(tree.dice.randrange(2), name)
                yield 0.7
        if len(tree.model) > 2:
            tree.delete(1, next(iter(tree.model)))


def large_files(tree: Tree) -> Steps:
    """Streams a file over its predecessor, overwrites parts, and reads it on the other mount."""
    for number, mib in enumerate(itertools.cycle(STREAM_MIB)):
        mount, name = number % 2, f"{mib}-mib"
        with opened(tree.roots[mount] / "partial", CREATE) as descriptor:
            for offset in range(0, mib * MIB, 4 * MIB):
                tree.write_to(descriptor, "partial", offset, 4 * MIB)
                yield 1
            os.fsync(descriptor)
        tree.rename(mount, "partial", name)
        tree.counts["large files streamed"] += 1
        for _ in range(15):
            size, sync = int(2 ** tree.dice.uniform(9, 20)), tree.dice.random() < 0.5
            tree.overwrite(tree.dice.randrange(2), tree.dice.choice(list(tree.model)), size, sync)
            yield 2
        tree.verify(1 - mount, name)
        tree.counts["cross-mount reads"] += 1
