# SPDX-License-Identifier: Apache-2.0
"""The events of -o inotify, which the kernel raises."""
import os

import pytest
from lab import BUILD, sh
from watcher import compare_with_local


@pytest.mark.parametrize("kernel", ["running"])
def test_the_changes_of_another_mount_raise_the_events_of_a_local_disk(mount, kernel):
    hosts = sh(f"findmnt -no SOURCE {os.environ['MOUNT']}").strip().split(":/")[0]
    sh(f"{BUILD}/bin/lumeofs changes keep 1h --metads {hosts}")
    try:
        compare_with_local(str(mount(kernel, options="inotify").path), str(mount(kernel).path))
    finally:
        sh(f"{BUILD}/bin/lumeofs changes keep 0 --metads {hosts}")
