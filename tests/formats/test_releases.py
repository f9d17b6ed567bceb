# SPDX-License-Identifier: Apache-2.0
"""This tree passes packaging/check-release, and a copy with a release step missing does not."""
import json
import lzma
import re
import shutil
import subprocess
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
RECORDS = "tests/system/compat/releases"
FORMAT_TABLE = "metad/namespace/apply/format.h"
NUMBERS = "tests/formats/fixtures/numbers"
OPEN_ROW = "{wire::CommandOp::MAX, wire::MutationOp::MAX, wire::DirectiveKind::MAX},"
ROW_2 = r"\{wire::CommandOp::ApplyRelink,[^}]*\},"


@pytest.fixture
def tree(tmp_path):
    for name in ("CMakeLists.txt", "CHANGELOG.md", "common/base/release.h", FORMAT_TABLE):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(TOP / name, tmp_path / name)
    for name in (RECORDS, "tests/formats/fixtures", "packaging"):
        shutil.copytree(TOP / name, tmp_path / name)
    return tmp_path


def edit(path, pattern, replacement):
    text, count = re.subn(pattern, replacement, path.read_text(), count=1, flags=re.S)
    assert count == 1, f"{path} has no {pattern}"
    path.write_text(text)


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == (1 if result.stderr else 0), result
    return result.stderr


def complaints(root, *arguments):
    return run(TOP / "packaging/check-release", "--root", root, *arguments)


def test_this_tree_passes():
    assert complaints(TOP) == ""


@pytest.mark.parametrize("name, pattern, replacement, expected", [
    ("CMakeLists.txt", r"lumeofs VERSION \S+", "lumeofs VERSION 99.0.0", "99.0.0 lacks release"),
    ("CHANGELOG.md", r"\n## ", "\n## 99.0.0\n\n## ", "CHANGELOG.md names release 99.0.0"),
    ("packaging/deb/changelog", r"\(.*?\)", "(99.0.0)", "deb/changelog names release 99.0.0"),
    (FORMAT_TABLE, ROW_2, OPEN_ROW, "format 2 of release 0.2.0 is still open"),
    (FORMAT_TABLE, "::snapshot_schedule", "::later", "format 2 of release 0.2.0 has changed"),
    (FORMAT_TABLE, "::followed", "::dormant", "format 1 of release 3cbf8ef has changed"),
    (NUMBERS, r"lumeofs.wire.SavedMount +4 .*?\n", "", "has lost a line of release 0.2.0"),
    ("tests/formats/fixtures/chunkd_families.6", r"\n", "\n\n", "is not as release 0.2.0 wrote it"),
    (FORMAT_TABLE, "::host}", "::MAX}", "format 3 of release 0.3.0 is still open"),
    (FORMAT_TABLE, "::change_log}", "::MAX}", "format 4 of release 0.4.0 is still open"),
    (f"{RECORDS}/0.3.0/release.json", "fcdcd136", "v0.3.0", "names v0.3.0 instead of a commit"),
    ("common/base/release.h", r"kOldestFormat = \d+", "kOldestFormat = 99", "kOldestFormat is 99"),
])
def test_a_faulty_edit_is_refused(tree, name, pattern, replacement, expected):
    edit(tree / name, pattern, replacement)
    assert expected in complaints(tree)


@pytest.mark.parametrize("release, name", [("0.2.0", "log_backup.tar.xz"),
                                           ("0.4.0", "handover.tar.xz")])
def test_an_incomplete_record_is_refused(tree, release, name):
    (tree / RECORDS / release / name).unlink()
    assert f"{release} lacks {name}" in complaints(tree)


def test_a_record_needs_a_journal_from_format_5_on(tree):
    edit(tree / RECORDS / "0.4.0/release.json", '"format": 4', '"format": 5')
    assert "0.4.0 lacks journal.tar.xz" in complaints(tree)


def test_the_record_of_another_release_is_refused(tree):
    shutil.copytree(tree / RECORDS / "0.2.0", tree / RECORDS / "99.0.0")
    assert "release 99.0.0 was written by 0.2.0+f2" in complaints(tree)


def keep_formats_up_to_2(tree, added_row=""):
    edit(tree / FORMAT_TABLE, rf"({ROW_2}).*?\}};", rf"\1\n{added_row}\n}};")
    for record in list((tree / RECORDS).glob("*/release.json")):
        if json.loads(record.read_text())["format"] > 2:
            shutil.rmtree(record.parent)
    edit(tree / "CMakeLists.txt", r"lumeofs VERSION \S+", "lumeofs VERSION 0.2.0")
    edit(tree / "common/base/release.h", r"kOldestFormat = \d+", "kOldestFormat = 1")
    (tree / "CHANGELOG.md").write_text("## 0.2.0\n")
    edit(tree / "packaging/deb/changelog", r"\(.*?\)", "(0.2.0)")


def test_only_the_log_needs_a_format_after_the_released_one(tree):
    """Returns the format table and the schema to release 0.2.0, whose format was the newest."""
    keep_formats_up_to_2(tree)
    released = lzma.decompress((tree / RECORDS / "0.2.0/numbers.xz").read_bytes()).decode()
    for table, is_in_log in (("SavedMount", False), ("Make", True), ("Caller", True)):
        (tree / NUMBERS).write_text(released + f"lumeofs.wire.{table} 200 later: Bool = 0\n")
        assert ("later: Bool = 0: open format 3" in complaints(tree)) == is_in_log, table


def test_a_suffix_marks_packages_that_are_no_release():
    assert complaints(TOP, "99.0.0~test") == ""


def test_a_released_version_is_not_packaged_with_an_open_format(tree):
    keep_formats_up_to_2(tree, OPEN_ROW)
    assert "newest format in metad/namespace/apply/format.h is open" in complaints(tree, "0.2.0")
    assert "0.3 lacks release.json" in complaints(tree, "0.3")
    assert complaints(tree, "0.2.0+dev") == ""


@pytest.mark.parametrize("kind", ["deb", "dist"])
def test_packaging_refuses_an_unrecorded_version(tmp_path, kind):
    refusal = run(TOP / "packaging/release", kind, "--build", tmp_path, "--version", "99.0.0",
                  "--out", tmp_path / "out")
    assert "the packages would have version 99.0.0" in refusal
    assert not (tmp_path / "out").exists()
