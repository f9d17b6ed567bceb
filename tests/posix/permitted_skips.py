# SPDX-License-Identifier: Apache-2.0
"""The list of permitted skips. `run` counts any other skip as a failure."""
import os
import re
import subprocess


def permitted_skips(directory, has_second_mount):
    """Returns (pattern for the test's name, exact reason) for the rows that apply to this run."""
    is_user = os.getuid() != 0
    flags = os.statvfs(directory).f_flag
    kernel = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    local_type = subprocess.check_output(
        ["findmnt", "-no", "FSTYPE", "-T", os.environ.get("TMPDIR", "/var/tmp")]).split()[-1]
    rows = [
        (is_user, "*", "needs root"),
        (is_user, "local/mount8", "mount8 needs root and /dev/fuse"),
        (is_user or local_type != b"ext4", "local/differential", "needs root, and TMPDIR on ext4"),
        (not has_second_mount, "two_mounts/*", "no second mount was given"),
        (flags & os.ST_NODEV, "special/device_works", "mounted with nodev"),
        (flags & os.ST_NOEXEC, "mmap/program_runs", "mounted with noexec"),
        (kernel < (6, 1), "open/temporary_file", "O_TMPFILE is not supported here"),
        (kernel < (6, 6), "attr/birth_time", "no birth time here"),
    ]
    return [(pattern, reason) for applies, pattern, reason in rows if applies]
