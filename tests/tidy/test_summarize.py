# SPDX-License-Identifier: Apache-2.0
"""The last line of scripts/selftest counts what CTest really did."""
import subprocess
import sys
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


def summary(tmp_path, command, *options):
    (tmp_path / "CTestTestfile.cmake").write_text(
        f"add_test(one {SUMMARIZE.with_name('timed')} {command})\n"
        "set_tests_properties(one PROPERTIES SKIP_RETURN_CODE 77)\n")
    subprocess.run(["ctest", "--output-junit", "report.xml"], cwd=tmp_path)
    return subprocess.run([SUMMARIZE, "report.xml", *options], cwd=tmp_path, text=True,
                          stdout=subprocess.PIPE).stdout.splitlines()


@pytest.mark.parametrize("permitted, last_lines", [
    ("one  # a reason\n", ["one no device", "0 passed, 0 failed, 1 skipped"]),
    ("# one\nother\n", ["    This test is not on the list of permitted skips.",
                        "0 passed, 1 failed, 0 skipped"]),
])
def test_a_skip_must_be_permitted(tmp_path, permitted, last_lines):
    (tmp_path / "skips").write_text(permitted)
    lines = summary(tmp_path, 'sh -c "echo no device && exit 77"', "--permitted-skips", "skips")
    assert lines[-2:] == last_lines


def test_processor_time_is_printed(tmp_path):
    (tmp_path / "work.py").write_text("import time\nwhile time.process_time() < 0.3: pass\n")
    _, processor, name = summary(tmp_path, f"{sys.executable} work.py")[1].split()
    assert name == "one" and float(processor) >= 0.2


def test_a_missing_report_fails(tmp_path):
    assert subprocess.call([SUMMARIZE, tmp_path / "report.xml"]) == 1
