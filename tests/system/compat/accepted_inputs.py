# SPDX-License-Identifier: Apache-2.0
"""Checks that the programs still parse a release's command lines and configuration files."""
import functools
import subprocess
from pathlib import Path

from stored_cluster import RELEASES

UNKNOWN_FLAG = "--zzzzzz"


def lines_of(release, name):
    lines = (RELEASES / release / name).read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


@functools.cache  # releases share most of their inputs
def run(*command):
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                            timeout=60)
    return result.returncode, result.stdout + result.stderr


def accepts_command(line):
    """Appends an unknown flag, so that nothing is executed. It must be the only complaint."""
    command, operands, flags = (part.split() for part in line.split("|"))
    if run("lumeofs", *command, "--help") == run("lumeofs", *command[:-1], "--help"):
        return False
    required = ["operand-value" for name in operands if not name.startswith("[")]
    status, complaint = run("lumeofs", *command, *required, UNKNOWN_FLAG)
    everything = ["operand-value"] * len(operands) + flags
    return (status == 64 and UNKNOWN_FLAG in complaint and "operand-value" not in complaint
            and run("lumeofs", *command, *everything, UNKNOWN_FLAG) == (status, complaint))


def accepts_mount_option(option):
    return run("lumeofs-fuse", "-f", "-o", option, "--version")[0] == 0


def copy_configs(release, removed_keys):
    """Returns a directory with the release's files, without the lines of the removed keys."""
    (directory := Path(f"configs-{release}").absolute()).mkdir()
    for name in "metad.json", "chunkd.json":
        lines = (RELEASES / release / name).read_text().splitlines(keepends=True)
        (directory / name).write_text("".join(
            line for line in lines if not any(f'"{key}":' in line for key in removed_keys)))
    return directory


def rejected_inputs(release, removed_options=(), removed_keys=()):
    # The probes must be able to notice a removal.
    for line in ("gone | |", "file gone | |", "status | | --gone", "nodes | [GONE] |"):
        assert not accepts_command(line), line
    assert not accepts_mount_option("gone")

    for line in lines_of(release, "commands.txt"):
        if not accepts_command(line):
            yield f"command {line}"
    for option in " ".join(lines_of(release, "mount-options.txt")).split():
        if accepts_mount_option(option) == (option.partition("=")[0] in removed_options):
            yield f"mount option {option}"
    configs = copy_configs(release, removed_keys)
    for line in lines_of(release, "programs.txt"):
        expected, *command = (word.replace("RELEASE", str(configs)) for word in line.split())
        status, output = run(*command)
        if status != int(expected):
            yield f"{line}: status {status}: {output}"
