# SPDX-License-Identifier: Apache-2.0
"""Checks of a program's result. Each takes the inputs, the target directory and the output."""

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .inputs import BUILD_TIME, OLD_TIME, Inputs

Check = Callable[[Inputs, Path, str], bool]
GREP_PATTERN = "abc"


def read_tree(top: Path, with_attributes: bool) -> dict[Path, object]:
    def read(path: Path) -> object:
        status = path.stat()
        return path.read_bytes(), with_attributes and (status.st_mode, status.st_mtime)

    paths: list[Path] = []
    for directory, subdirectories, names in os.walk(top):
        subdirectories[:] = set(subdirectories) - {".git"}
        paths += (Path(directory, name) for name in names)
    with ThreadPoolExecutor(16) as pool:  # the servers may be far away
        return dict(zip((path.relative_to(top) for path in paths), pool.map(read, paths)))


def equals_tree(name: str, with_attributes: bool = True) -> Check:
    """The attributes are the modes and modification times of the files."""
    return lambda inputs, target, _: (
        read_tree(target, with_attributes) == read_tree(inputs.directory / name, with_attributes)
    )


def rebuilt_only_changes(inputs: Inputs, target: Path, _: str) -> bool:
    sources = [inputs.directory / "new" / name for name in inputs.names]
    unchanged = [source.stat().st_mtime == OLD_TIME for source in sources]
    kept = [(target / "objects" / name).stat().st_mtime == BUILD_TIME for name in inputs.names]
    linked = b"".join(map(Path.read_bytes, sources))
    return kept == unchanged and (target / "linked").read_bytes() == linked


def counted_all_matches(inputs: Inputs, target: Path, output: str) -> bool:
    def expected(name: str) -> str:
        lines = (inputs.directory / "old" / name).read_text().splitlines()
        return f"{target / name}:{sum(GREP_PATTERN in line for line in lines)}"

    return sorted(output.splitlines()) == sorted(map(expected, inputs.names))


def imported_all_modules(inputs: Inputs, _: Path, output: str) -> bool:
    return output.strip() == str(inputs.files)


def stored_all_rows(inputs: Inputs, target: Path, _: str) -> bool:
    query = 'sqlite3 "$TARGET/db" "PRAGMA integrity_check; SELECT count(*) FROM log"'
    return inputs.shell(query, target).split() == ["ok", str(inputs.commits)]
