# SPDX-License-Identifier: Apache-2.0
"""Each program passes its check, and a wrong result gives no figure."""

import shutil
from pathlib import Path

import pytest

from bench.compare.programs import measure
from bench.programs.catalog import COPIER_PACKAGES, COPIERS, COPY, GROUP, PACKAGES, Job, Program
from bench.programs.inputs import Inputs

PROGRAMS = COPIERS | GROUP


@pytest.fixture(scope="module")
def inputs(tmp_path_factory: pytest.TempPathFactory) -> Inputs:
    if missing := [name for name in PACKAGES | COPIER_PACKAGES if not shutil.which(name)]:
        pytest.skip(f"not installed: {', '.join(missing)}")
    return Inputs(tmp_path_factory.mktemp("inputs"), 12)


@pytest.mark.parametrize("name", PROGRAMS)
def test_check_passes_only_after_the_run(inputs: Inputs, tmp_path: Path, name: str) -> None:
    job = Job(PROGRAMS[name], inputs, tmp_path / "a target")
    job.warm_up()
    with pytest.raises(RuntimeError, match="wrong result"):
        job.verify()
    job.run()
    job.verify()


@pytest.mark.parametrize("damage", [
    "rm f0", "touch surplus", "touch f0", "chmod 600 f0", "cp -p f1 f0", "false",
])
def test_damaged_copy_is_an_error(inputs: Inputs, tmp_path: Path, damage: str) -> None:
    program = Program(f'{COPY}; cd "$TARGET/d0/d0"; {damage}')
    result = measure("local", "copy", Job(program, inputs, tmp_path / "target"))
    assert (result["value"], result["errors"]) == (0, 1)
