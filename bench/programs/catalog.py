# SPDX-License-Identifier: Apache-2.0
"""The programs, as scripts for Inputs.shell. $TARGET does not exist before the first script."""

from pathlib import Path
from typing import NamedTuple

from . import checks
from .inputs import Inputs
from .job import BaseJob

PACKAGES = {name: name for name in ("git", "make", "rsync", "sqlite3", "unzip")}
COPIER_PACKAGES = {name: name for name in ("cpio", "git", "rclone", "rsync", "unzip")}


class Program(NamedTuple):
    command: str  # only this script is timed
    check: checks.Check = checks.equals_tree("old")
    prepare: str = ""  # runs before the remount
    warm_up: str = ""  # runs after it
    unit: str = "files/s"


class Job(BaseJob):
    """One run of a program."""

    def __init__(self, program: Program, inputs: Inputs, target: Path) -> None:
        super().__init__()
        self.program, self.inputs, self.target = program, inputs, target
        self.unit = program.unit
        self.operations = inputs.commits if self.unit == "commits/s" else inputs.files
        self.output = ""
        inputs.shell(program.prepare, target)

    def warm_up(self) -> None:
        self.inputs.shell(self.program.warm_up, self.target)

    def run(self) -> None:
        self.output = self.inputs.shell(self.program.command, self.target)

    def verify(self) -> None:
        if not self.program.check(self.inputs, self.target, self.output):
            raise RuntimeError(f"wrong result in {self.target} of: {self.program.command}")


def python(code: str) -> str:
    return f'"$PYTHON" -IS -c "import sys; target = sys.argv[1]; {code}" "$TARGET"'


COPY = 'cp -a old "$TARGET"'
CLONE = 'git clone -q --no-local repository "$TARGET"'
GREP = f'grep -rc {checks.GREP_PATTERN} "$TARGET"'
SAME_CONTENTS = checks.equals_tree("old", with_attributes=False)

# Each writes the tree into a new directory, one file at a time.
COPIERS = {
    "tar": Program('mkdir "$TARGET"; tar -C "$TARGET" -xpf old.tar'),
    "cp": Program(COPY),
    "rsync": Program('rsync -a old/ "$TARGET"'),
    "rsync-inplace": Program('rsync -a --inplace old/ "$TARGET"'),
    "unzip": Program('unzip -q old.zip -d "$TARGET"'),
    "copytree": Program(python("import shutil; shutil.copytree('old', target)")),
    "tarfile": Program(python("import tarfile; tarfile.open('old.tar').extractall(target)")),
    "git-clone": Program(CLONE, SAME_CONTENTS),
    "rclone": Program('rclone copy --transfers 1 old "$TARGET"', SAME_CONTENTS),
    "cpio": Program('mkdir "$TARGET"; cd old; find . | cpio -pdm "$TARGET"'),
}
RSYNC_EXISTING = Program('rsync -a new/ "$TARGET"', checks.equals_tree("new"), prepare=COPY)

# The group "programs" of compare and of the rig.
GROUP = {
    "rsync_new": COPIERS["rsync"],
    "rsync_existing": RSYNC_EXISTING,
    "unzip": COPIERS["unzip"],
    "copytree": COPIERS["copytree"],
    "git_checkout": Program(
        'git -C "$TARGET" checkout -q new',
        checks.equals_tree("new", with_attributes=False),
        prepare=CLONE,
        warm_up='git -C "$TARGET" status',
    ),
    "make_incremental": Program(
        'make -s -C "$TARGET"', checks.rebuilt_only_changes, prepare='cp -a project "$TARGET"'
    ),
    "grep_repeated": Program(GREP, checks.counted_all_matches, prepare=COPY, warm_up=GREP),
    "python_import": Program(
        python("sys.path.insert(0, target); import package; print(package.SIZE)"),
        checks.imported_all_modules,
        prepare='mkdir "$TARGET"; cp -a package "$TARGET"',
    ),
    "sqlite_commits": Program(
        'sqlite3 -bail "$TARGET/db" <commits.sql',
        checks.stored_all_rows,
        prepare='mkdir "$TARGET"; sqlite3 "$TARGET/db" "CREATE TABLE log (id PRIMARY KEY, data)"',
        unit="commits/s",
    ),
}


def program_jobs(top: Path, inputs: Inputs) -> dict[str, BaseJob]:
    return {name: Job(program, inputs, top / name) for name, program in GROUP.items()}
