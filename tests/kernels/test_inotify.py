# SPDX-License-Identifier: Apache-2.0
"""The events of -o inotify, which the kernel raises."""
import os

import pytest
from lab import BUILD, sh
from listeners import check_listeners
from watcher import compare_with_local


@pytest.mark.parametrize("kernel", ["running"])
@pytest.mark.parametrize("check", [compare_with_local, check_listeners])
def test_the_events_of_another_mount(mount, kernel, check):
    hosts = sh(f"findmnt -no SOURCE {os.environ['MOUNT']}").strip().split(":/")[0]
    sh(f"{BUILD}/bin/lumeofs changes keep 1h --metads {hosts}")
    try:
        check(str(mount(kernel, options="inotify").path), str(mount(kernel).path))
    finally:
        sh(f"{BUILD}/bin/lumeofs changes keep 0 --metads {hosts}")
