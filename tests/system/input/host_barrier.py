# SPDX-License-Identifier: Apache-2.0
"""A command that destroys data first waits for this host's mounts (docs/JOBS.md)."""
import contextlib
import os
import signal
import subprocess

from journals import kill_plainly, kill_with_damaged_journal
from lab import sh, until

DESTROYERS = ("rm -r /doomed", "rm /doomed/f", "upload /etc/passwd /doomed/f",
              "trash purge /doomed", "snapshot delete /doomed s", "snapshot rollback /doomed s")


@contextlib.contextmanager
def second_mount():
    """Yields its guard, and a function that finds the client below it."""
    sh("mkdir -p second mnt/doomed; echo old >mnt/doomed/f; lumeofs sync mnt")
    guard = subprocess.Popen(["lumeofs-fuse", "10.0.1.1:", "second", "-f"],
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    until(lambda: os.path.ismount("second"))
    try:
        yield guard, lambda: int(sh(f"pgrep -P {guard.pid}"))
    finally:
        guard.kill()
        guard.wait()
        sh("umount -icl second")


@contextlib.contextmanager
def buffered_write(path):
    """By another process: each child of this one would flush the descriptor that it inherits."""
    with subprocess.Popen(["dd", "bs=4", "status=none", f"of={path}"], stdin=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, bufsize=0) as writer:
        writer.stdin.write(b"old\n")
        until(lambda: os.path.exists(path) and os.path.getsize(path) == 4)
        yield


def host_barrier():
    with second_mount() as (guard, client):
        with buffered_write("second/kept"):
            kill_plainly(client())
            sh("lumeofs upload /etc/passwd /doomed/f; lumeofs cat /kept", "^old$")

        with buffered_write("second/lost"):
            kill_with_damaged_journal(client())
            for command in DESTROYERS:
                sh("lumeofs " + command, "(?s)nothing was deleted.*--accept-loss /.*second", 1)
        sh("lumeofs upload /etc/passwd /doomed/new; lumeofs sync --accept-loss second")

        with buffered_write("second/copy"):
            sh("lumeofs rm /doomed/f")
            for pid in guard.pid, client():
                os.kill(pid, signal.SIGSTOP)
            for pid in client(), guard.pid:
                os.kill(pid, signal.SIGKILL)
            guard.wait()
        sh("lumeofs rm -r /doomed", "second has not confirmed .*not connected", 1)
        sh("lumeofs rm -r /doomed --anyway; lumeofs cat /copy", "^old$")


def hung_mount():
    with second_mount() as (_, client):
        pid = client()
        os.kill(pid, signal.SIGSTOP)
        sh("lumeofs rm -r /doomed", "second has not confirmed .*timed out", 1)
        os.kill(pid, signal.SIGCONT)
        sh("lumeofs rm -r /doomed; test ! -e mnt/doomed")
