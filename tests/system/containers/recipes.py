# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of docs/CONTAINERS.md under crun."""
import os
import re
import shutil
from pathlib import Path

from lab import BUILD, TOP, sh, until
from mounts import has_kernel, is_mounted


def examples():
    """The page's shell blocks, with the lab's addresses and directories."""
    here, page = os.getcwd(), Path(TOP, "docs/CONTAINERS.md").read_text(encoding="utf-8")
    for printed, ours in {"h1,h2,h3": os.environ["LUMEOFS_METADS"], "/mnt": here + "/host",
                          "/srv/pods": here + "/pods"}.items():
        page = page.replace(printed, ours)
    return re.findall(r"```sh\n(.*?)```", page, re.S)


def prepare_runtime():
    """crun keeps its state here and creates no cgroup, so nothing of it outlives the lab."""
    if os.path.exists("box"):
        return
    sh(f"chmod 755 .; mkdir runtime host; mount --bind {BUILD}/bin /usr/local/bin")
    if is_mounted("/sys/fs/cgroup/unified"):  # crun wants one hierarchy, in our namespace
        sh("mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup")
    # crun gives its standard input to the container's root, so that must not be the host's device.
    Path("runtime/crun").write_text(f"""#!/bin/bash
        exec < <(:)
        exec {shutil.which("crun")} --cgroup-manager=disabled --root {os.getcwd()}/runtime/run "$@"
        """, encoding="utf-8")
    os.chmod("runtime/crun", 0o755)
    os.environ["PATH"] = os.path.abspath("runtime") + ":" + os.environ["PATH"]
    sh(examples()[0])


def recipes(*_):
    prepare_runtime()
    _, volume, user_namespace, client = examples()
    for example in (volume, user_namespace, client):
        if example is not user_namespace or has_kernel(6, 12):
            expected = re.search(r" # (.*)$", example, re.M)[1]
            sh("cd box\n" + example, f"^{expected}$")
    until(lambda: not is_mounted("pods/lumeofs"))
    sh("umount --internal-only host")
    return "all run as printed"
