# SPDX-License-Identifier: Apache-2.0
"""Programs that wait for inotify events, on the mount and on a read-only bind mount of it."""
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from hosts import watching
from lab import Lab, figure, sh, until

# A user's service manager, in a control group and with a /run of its own.
SYSTEMD = """echo $$ >cgroup/$GROUP/cgroup.procs
exec unshare --mount --cgroup bash -ec '
    mount -t cgroup2 cgroup /sys/fs/cgroup; mount -t tmpfs run /run; mkdir -p /run/systemd/system
    export XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH=$PWD/units
    exec /lib/systemd/systemd --user --unit=watch.path'"""


@contextmanager
def running(*command: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def inotifywait(directory: str) -> Iterator[subprocess.Popen[bytes]]:
    with running("sh", "-c", f"exec inotifywait -qmr -e close_write {directory}/.. >seen") as one:
        yield one


@contextmanager
def node(directory: str) -> Iterator[subprocess.Popen[bytes]]:
    script = f"fs.watch('{directory}', (_, name) => fs.writeFileSync('seen', name))"
    with running("node", "-e", script) as process:
        yield process


@contextmanager
def systemd(directory: str) -> Iterator[subprocess.Popen[bytes]]:
    group = os.path.basename(os.getcwd())
    sh(f"mkdir -p units cgroup; mount -t cgroup2 cgroup cgroup; mkdir cgroup/{group}")
    head = "[Unit]\nDefaultDependencies=no\n"
    Path("units/watch.path").write_text(f"{head}[Path]\nPathChanged={directory}\n")
    Path("units/watch.service").write_text(
        f"{head}[Service]\nExecStart=/bin/sh -c 'echo started >{os.getcwd()}/seen'\n")
    try:
        with running("env", f"GROUP={group}", "bash", "-ec", SYSTEMD) as process:
            yield process
    finally:
        until(lambda: sh(f"find cgroup/{group} -depth -type d -delete; umount cgroup; echo done"))


def programs(_: Lab) -> None:
    with watching() as (mount, there):
        sh(f"mkdir {there}/inbox bound; mount --bind -o ro {mount.path} bound")
        watch = f"ino:{os.stat(there + '/inbox').st_ino:x} "
        for top in mount.path, "bound":
            for program in inotifywait, node, systemd:
                Path("seen").write_text("")
                with program(os.path.abspath(f"{top}/inbox")) as process:
                    until(lambda: watch in sh(f"cat /proc/{process.pid}/fdinfo/*", status=None))
                    began = time.monotonic()
                    Path(f"{there}/inbox/{top}-{program.__name__}").write_text("data")
                    while os.path.getsize("seen") == 0:
                        assert time.monotonic() - began < 60, program.__name__
                        time.sleep(0.005)
                    figure(f"{program.__name__}_seconds", time.monotonic() - began)
        sh("umount bound")
