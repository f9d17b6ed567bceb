# SPDX-License-Identifier: Apache-2.0
"""Further mounts of with-cluster's cluster, on the running kernel or a feigned one."""
import itertools
import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

import pytest
from lab import BUILD, sh, until

MACROS = {"6.1": "FEIGN_6_1", "5.15": "FEIGN_5_15", "7.4": "FEIGN_7_4", "64k": "FEIGN_64K"}
AS_IN_CONTAINER = ["unshare", "--pid", "--fork", "--mount-proc", "--propagation", "unchanged"]


class Mount:
    """A client of its own, which stands for another host."""

    def __init__(self, path, source, preload, wrapper, options):
        self.path, self.log = path, path.with_suffix(".log")
        path.mkdir()
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [*wrapper, "env", f"LD_PRELOAD={preload}", f"{BUILD}/bin/lumeofs-fuse", source,
                 path, "-f", "-o", f"allow_other,suid,dev,log_level=info,{options}"], stderr=log)
        until(lambda: self.process.poll() is not None or os.path.ismount(path))
        assert self.process.poll() is None, self.log.read_text()

    def await_log(self, text):
        until(lambda: text in self.log.read_text())

    def await_trial(self):
        """Each new client tests the kernel inside the mount, which is busy meanwhile."""
        until(lambda: "cache invalidation" in self.log.read_text().split("and is restarted")[-1])

    def negotiated(self):
        """Returns the report of feigned_kernel.c."""
        return json.loads(re.search(r"FUSE_INIT (.*)", self.log.read_text())[1])


@pytest.fixture(scope="session")
def workplace():
    """A shared mount point, so that mounts below it propagate out of a container."""
    with tempfile.TemporaryDirectory(dir=os.environ["STATE"]) as place:
        sh(f"mount -t tmpfs -o mode=755 mounts {place} && mount --make-shared {place}")
        yield Path(place)
        sh(f"umount --recursive {place}")


@pytest.fixture(scope="session")
def preload_for(workplace):
    def build(kernel):
        if kernel == "running":
            return ""
        library = workplace / f"{kernel}.so"
        if not library.exists():
            sh(f"cc -shared -fPIC -D{MACROS[kernel]} -o {library} "
               f"{Path(__file__).parent}/feigned_kernel.c")
        return library
    return build


@pytest.fixture
def mount(workplace, preload_for):
    """mount(kernel) returns a new Mount. All mounts of a test show the same, new directory."""
    top = os.environ["MOUNT"]
    hosts = sh(f"findmnt -no SOURCE {top}").strip().split(":/")[0]
    name = Path(tempfile.mkdtemp(dir=top)).name
    sh(f"chmod 755 {top}/{name} && sync {top}/{name}")
    numbers, mounts = itertools.count(), []

    def start(kernel, in_container=False, options="", preload="", wrapper=()):
        mounts.append(Mount(workplace / f"{name}-{next(numbers)}", f"{hosts}:/{name}",
                            f"{preload} {preload_for(kernel)}",
                            AS_IN_CONTAINER if in_container else wrapper, options))
        return mounts[-1]

    yield start
    for one in mounts:
        if one.process.poll() is None:
            one.await_trial()
            sh(f"umount {one.path}")
        print(one.log.read_text())
    assert [one.process.wait(120) for one in mounts] == [0] * len(mounts)
