# SPDX-License-Identifier: Apache-2.0
"""scripts/lint reports findings in new files, and only there."""
import subprocess
from pathlib import Path

import pytest

LINT = Path(__file__).resolve().parents[2] / "scripts/lint"
COMMIT = "git add -A && git -c user.name=test -c user.email=test@localhost commit -qm change"
FAULTY = [
    ("flake8", "module.py", "import os\n"),
    ("flake8", "tests/run", "#!/usr/bin/python3 -B\nimport os\n"),
    ("shellcheck", "tests/run", "#!/usr/bin/env bash\ncd $1\n"),
    ("mypy", "tool", "#!/usr/bin/env python3\ndef untyped(x):\n    return x\n"),
    ("clang-tidy", "tests/a.cc", "double half(int n) { return 1.0 + n / 2; }\n"),
    ("clang-tidy", "a.h", "inline double half(int n) { return 1.0 + n / 2; }\n"),
]


def sh(command):
    subprocess.run(command, shell=True, check=True)


def lint(*arguments):
    return subprocess.call([LINT, *arguments, "--root", ".", "--since", "release"])


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sh(f"git init -q && mkdir tests && echo 'import sys' > old.py && {COMMIT} && git tag release")


@pytest.mark.parametrize("tool, path, text", FAULTY)
def test_a_new_file_is_checked(tool, path, text, capfd):
    assert lint(tool) == 0
    Path(path).write_text(text)
    assert lint(tool) == 1
    assert path in capfd.readouterr().out


def test_each_source_of_a_library_is_checked(capfd):
    for name in "abc":
        Path(f"tests/{name}.cc").write_text(f"double {name}(int n) {{ return 1.0 + n / 2; }}\n")
    assert lint("clang-tidy") == 1
    output = capfd.readouterr().out
    assert all(f"{name}.cc:1:" in output for name in "abc")


def test_a_moved_file_stays_old_after_a_rewrite():
    sh(f"git mv old.py first.py && {COMMIT} && git mv first.py second.py")
    assert lint("flake8") == 0
    sh(f"{COMMIT} && echo 'import json, re' > second.py && {COMMIT}")
    assert lint("flake8") == 0
    sh("echo 'import os' > old.py")
    assert lint("flake8") == 1


def test_only_changed_files_are_checked_on_request():
    sh(f"echo 'import os' > new.py && {COMMIT} && mkdir .ci && git rev-parse HEAD > .ci/linted")
    assert (lint("flake8"), lint("flake8", "--changed")) == (1, 0)
    sh("echo 'import os' > untracked.py")
    assert lint("flake8", "--changed") == 1
    sh(f"rm untracked.py && echo 'import re' >> new.py && {COMMIT} && touch later && {COMMIT}")
    assert lint("flake8", "--changed") == 1


def test_all_files_count_as_changed_without_the_recorded_commit():
    sh(f"echo 'import os' > new.py && mkdir .ci && echo 0123abc > .ci/linted && {COMMIT}")
    assert lint("flake8", "--changed") == 1


def test_tests_need_no_annotations():
    Path("tests/a.py").write_text("def untyped(x):\n    return x\n")
    assert lint("mypy") == 0


def test_a_missing_history_is_a_skip():
    sh("git tag -d release")
    assert lint("flake8") == 77
