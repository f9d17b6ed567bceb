# SPDX-License-Identifier: Apache-2.0
"""Signals to programs that wait for the metads."""
import ctypes
import errno
import fcntl
import os
import signal
import time
from pathlib import Path
from signal import SIGALRM, SIGCHLD, SIGHUP, SIGINT, SIGKILL, SIGTERM, SIGUSR1, SIGUSR2

from crashes import signal_metads
from lab import sh, until
from mounts import Mount

LIBC = ctypes.CDLL(None, use_errno=True)
HARMLESS = (SIGALRM, SIGCHLD, SIGHUP, SIGUSR1)
# Each follows a harmless one, because the kernel reports only the first. SIGUSR2 has no handler.
ENDING = {SIGINT: errno.EINTR, SIGTERM: errno.EINTR, SIGUSR2: -SIGUSR2, SIGKILL: -SIGKILL}


def start_waiting(call, *arguments):
    """The child exits with the call's errno."""
    if (child := os.fork()) == 0:
        for number in (*HARMLESS, SIGINT, SIGTERM):
            signal.signal(number, lambda *_: None)
        os._exit(call(*arguments) and ctypes.get_errno())
    until(lambda: "request_wait_answer" in Path(f"/proc/{child}/wchan").read_text())
    return child


def exit_code(child):
    until(lambda: os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG | os.WNOWAIT))
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def signals(lab, _):
    for number in (*HARMLESS, *ENDING):
        os.makedirs(f"mnt/signals/{number}/uncached")
    sh("touch mnt/signals/lock; lumeofs sync mnt")
    mount = Mount("signalled")
    locked = os.open("signalled/signals/lock", os.O_RDONLY)
    # A directory each, so that none waits inside the kernel for another's lookup.
    directories = {number: os.open(f"signalled/signals/{number}", os.O_PATH)
                   for number in (*HARMLESS, *ENDING)}
    signal_metads(lab, signal.SIGSTOP)
    children = {number: start_waiting(LIBC.mkdirat, directory, b"uncached/new", 0o755)
                for number, directory in directories.items()}
    locker = start_waiting(LIBC.flock, locked, fcntl.LOCK_EX)
    os.kill(locker, SIGALRM)
    for number, child in children.items():
        os.kill(child, number if number in HARMLESS else SIGCHLD)
    time.sleep(2.5)  # no signal ends a call in its first two seconds
    for number in ENDING:
        os.kill(children[number], number)
    assert {number: exit_code(children[number]) for number in ENDING} == ENDING
    assert exit_code(locker) == errno.EINTR
    signal_metads(lab, signal.SIGCONT)
    assert [exit_code(children[number]) for number in HARMLESS] == [0] * len(HARMLESS)
    for number, directory in directories.items():
        assert os.path.isdir(f"mnt/signals/{number}/uncached/new") == (number in HARMLESS), number
        os.close(directory)
    os.close(locked)
    mount.unmount()
    return "only those that ask a program to end interrupt it"
