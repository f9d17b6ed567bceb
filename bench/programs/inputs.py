# SPDX-License-Identifier: Apache-2.0
"""Generates the local files that the programs start from. Their contents are the same in each run.

    old/, old.tar, old.zip   a tree of text files, ten in each directory
    new/                     the same tree after some files have changed
    repository/              a bare git repository with the branches old and new
    project/                 a built project for make, whose sources have changed from old to new
    package/                 a byte-compiled Python package with one module per file
    commits.sql              one INSERT per line
"""

import os
import random
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

from tests.support.cluster.processes import run

OLD_TIME, BUILD_TIME, NEW_TIME = 1_600_000_000, 1_600_001_000, 1_600_002_000
MODE = 0o640
PACK = """
    tar -C old -cf old.tar .
    git init -q --bare --initial-branch=new repository
    export GIT_DIR=$PWD/repository
    for branch in new old; do
        git symbolic-ref HEAD refs/heads/$branch
        git --work-tree=$branch add -A
        git --work-tree=$branch -c user.name=bench -c user.email=bench commit -qm $branch
    done
    git repack -adq
    "$PYTHON" -m compileall -q package
"""
# A compiler would take most of the time, so the rules only copy and concatenate.
MAKEFILE = """\
linked: $(patsubst sources/%,objects/%,$(sort $(wildcard sources/*/*/*)))
\t$(file >list,$^) xargs cat <list >$@
objects/%: sources/%
\tcp $< $@
"""


def source_file_bytes(generator: random.Random) -> int:
    """From 256 bytes to 128 KiB, with a median of 6 KiB."""
    return int(2 ** generator.uniform(8, 17))


def write(path: Path, text: str, modified: int = OLD_TIME) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(MODE)
    os.utime(path, (modified, modified))


class Inputs:
    def __init__(
        self, directory: Path, files: int, change_every: int = 4,
        file_bytes: Callable[[random.Random], int] = source_file_bytes,
    ) -> None:
        self.directory, self.files, self.commits = directory, files, max(1, files // 5)
        self.names = sorted(f"d{n // 100}/d{n // 10}/f{n}" for n in range(files))
        self._write_trees(change_every, file_bytes)
        self._write_package()
        write(directory / "project/Makefile", MAKEFILE)
        inserts = (f"INSERT INTO log VALUES ({n}, zeroblob(200));\n" for n in range(self.commits))
        write(directory / "commits.sql", "".join(inserts))
        shutil.make_archive(str(directory / "old"), "zip", directory / "old")
        self.shell(PACK, directory)

    def shell(self, script: str, target: Path) -> str:
        """Runs a script among the inputs, without the user's settings. Returns its output."""
        environment = {name: os.environ[name] for name in ("PATH", "TZ") if name in os.environ}
        environment |= {"HOME": str(self.directory), "GIT_CONFIG_NOSYSTEM": "1"}
        environment |= {"TARGET": str(target), "PYTHON": sys.executable}
        return run("sh", "-ec", script, cwd=self.directory, env=environment)

    def _write_trees(self, change_every: int, file_bytes: Callable[[random.Random], int]) -> None:
        generator = random.Random(1)

        def random_text() -> str:
            return generator.randbytes(file_bytes(generator) // 2).hex("\n", 32) + "\n"

        for number, name in enumerate(self.names):
            text, modified = random_text(), OLD_TIME
            write(self.directory / "old" / name, text)
            write(self.directory / "project/objects" / name, text, BUILD_TIME)
            if number % change_every == 0:
                text, modified = random_text(), NEW_TIME
            for tree in "new", "project/sources":
                write(self.directory / tree / name, text, modified)

    def _write_package(self) -> None:
        """The SIZE of each package is the number of modules below it."""
        functions = "".join(f"def function{n}(x):\n    return x + {n}\n" for n in range(20))
        members: dict[Path, set[str]] = {}
        for name in map(Path, self.names):
            write(self.directory / f"package/{name}.py", functions + "SIZE = 1\n")
            for member in name, *name.parents[:-1]:
                members.setdefault(member.parent, set()).add(member.name)
        for package, names in members.items():
            listed = ", ".join(sorted(names))
            text = f"from . import {listed}\nSIZE = sum(one.SIZE for one in [{listed}])\n"
            write(self.directory / "package" / package / "__init__.py", text)
