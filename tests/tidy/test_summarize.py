# SPDX-License-Identifier: Apache-2.0
"""The last line of scripts/selftest counts what CTest really did."""
import subprocess
from pathlib import Path

import pytest

SUMMARIZE = Path(__file__).resolve().parents[1] / "support/summarize"


@pytest.mark.parametrize("command, counts, status", [
    ("true", "1 passed, 0 failed, 0 skipped", 0),
    ("false", "0 passed, 1 failed, 0 skipped", 1),
    ('sh -c "exit 77"', "0 passed, 0 failed, 1 skipped", 0),
    ("/no/such/program", "0 passed, 1 failed, 0 skipped", 1),
])
def test_counts(tmp_path, command, counts, status):
    (tmp_path / "CTestTestfile.cmake").write_text(
        f"add_test(one {command})\nset_tests_properties(one PROPERTIES SKIP_RETURN_CODE 77)\n")
    subprocess.run(["ctest", "--output-junit", "report.xml"], cwd=tmp_path)
    done = subprocess.run([SUMMARIZE, tmp_path / "report.xml"], capture_output=True, text=True)
    assert (done.stdout.splitlines()[-1], done.returncode) == (counts, status)


def test_a_missing_report_fails(tmp_path):
    assert subprocess.call([SUMMARIZE, tmp_path / "report.xml"]) == 1
