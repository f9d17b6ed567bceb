# SPDX-License-Identifier: Apache-2.0
"""The ways in which a mount loses what it has acknowledged. A plain kill is none of them.

Each takes the mount, its client, and another mount's path of a file that is locked on this one."""
import os
import signal

from journals import kill_with_damaged_journal
from lab import sh


def damaged_journal(_mount, client, _lock=None):
    kill_with_damaged_journal(client)


def eviction(mount, client, _lock=None):
    session = mount.session()
    os.kill(client, signal.SIGSTOP)
    sh(f"lumeofs client evict {session}")
    os.kill(client, signal.SIGCONT)


def lost_lock(mount, client, lock):
    """The successor comes so late that another host has taken the lock."""
    os.kill(mount.guard.pid, signal.SIGSTOP)
    os.kill(client, signal.SIGKILL)
    sh(f"flock {lock} true")
    os.kill(mount.guard.pid, signal.SIGCONT)


CAUSES = {cause.__name__: cause for cause in (damaged_journal, eviction, lost_lock)}
