# SPDX-License-Identifier: Apache-2.0
"""Losses without a crash of the client, and a client that outlives its guard."""
import errno
import os
import signal
from pathlib import Path

import causes
from authors import FENCED, Author
from crashes import signal_metads
from fences import begin_replacement, fails_to_replace, goes_on, is_stopped, status_names
from jobs import NEW, OLD
from lab import sh
from mounts import Mount, fails_with


def copies_are_marked():
    sh("""mkdir mnt/fewer; lumeofs policy set /fewer replica:2
          lumeofs clone /evicted/old /evicted/twin""")
    sh("lumeofs clone /evicted/new /evicted/copy", "has lost data", 1)
    sh("lumeofs clone --mine mnt/evicted/new mnt/evicted/copy", "has lost data", 1)
    for copy in "evicted-copy", "fewer/copy":  # by the leader, and by the command
        sh(f"lumeofs clone -r /evicted /{copy}", "has 1 incomplete file")
        sh(f"cd mnt/{copy}; mv new data", FENCED, 1)
        sh(f"cd mnt/{copy}; mv twin data")
        status_names("FILES_INCOMPLETE", f"/{copy}/new")
        sh(f"rm -r mnt/{copy}")


def eviction(_):
    mount, anna = Mount("evicting"), Author(60_006, "service").log_in()
    client, here = mount.client(), f"{mount.path}/evicted"
    job = begin_replacement(anna, mount, "evicted")
    causes.eviction(mount, client)
    fails_to_replace(job, "evicted", FENCED)
    is_stopped(anna, here)
    status_names("FILES_INCOMPLETE", "/evicted/new")
    sh(f"lumeofs sync {here}", "were lost", 1)  # also waits for the recovery copy
    sh("ln mnt/evicted/new mnt/evicted/linked", FENCED, 1)
    copies_are_marked()

    assert Path("mnt/evicted/data").read_bytes() == OLD
    anna.sh(here, "cat $INPUTS/1/7 >new; mv new data")
    assert Path("mnt/evicted/data").read_bytes() == NEW
    goes_on(anna, here)
    mount.unmount()
    return "copies are marked too, and the author's next attempt succeeds"


def lost_guard(lab):
    mount = Mount("unguarded")
    client = mount.client()
    file = os.open("unguarded/kept", os.O_WRONLY | os.O_CREAT)
    os.write(file, OLD)
    # No process may start now: it would close the descriptor, and that waits for the cluster.
    signal_metads(lab, signal.SIGSTOP)
    mount.guard.kill()
    with fails_with(errno.ENOTCONN, errno.ECONNABORTED):
        os.close(file)
    signal_metads(lab, signal.SIGCONT)
    mount.guard.wait()
    assert os.waitpid(client, 0)[1] == 0  # this process inherits orphans
    assert Path("mnt/kept").read_bytes() == OLD
    sh("umount --internal-only unguarded")
    return "its client writes back, and exits"
