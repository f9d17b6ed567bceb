# SPDX-License-Identifier: Apache-2.0
"""V1: no replay reaches the cluster, whatever becomes of the client."""
import errno
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from events import late, preloaded
from hosts import KEY, NUMBERS, catch_up, changes_by_watcher, new_directory, watching
from journals import kill_plainly, kill_with_damaged_journal
from lab import TOP, Lab, sh, until
from mounts import FUSE, Mount, children_of, is_mounted
from watcher import Watcher

REPLAY_GROUP = 4294921286


def hold_removal(there: str) -> None:
    """Leaves the replay thread before its unlink of a name that has a newer file."""
    sh(f"mkdir marks/hold; cd {there}; echo old >file; rm file; echo new >file; sync file")
    until(lambda: os.path.exists("marks/held"))


def release_call() -> int:
    os.rmdir("marks/held")
    mark = until(lambda: next(Path("marks").glob("errno-*"), None))
    sh("rmdir marks/*")
    return int(mark.name.split("-")[1])


def crash_beside_held_call(mount: Mount) -> tuple[int, int]:
    """Returns the crashed client, which lingers, and its successor."""
    crashed = mount.client()
    os.kill(crashed, signal.SIGSEGV)
    successor = until(lambda: set(mount.clients()) - {crashed}).pop()
    os.statvfs(mount.path)
    return crashed, successor


def check_unharmed(there: str) -> None:
    assert changes_by_watcher(there) == []
    assert Path(f"{there}/file").read_text() == "new\n"


def identity(_: Lab) -> None:
    """The second barrier alone, on a mount that has never heard of a replay."""
    with watching("noinotify") as (mount, there):
        sh(f"echo new >{there}/file")
        unlink = (f"import ctypes, os; ctypes.CDLL(None).setfsgid({REPLAY_GROUP}); "
                  f"os.unlink('{mount.path}/file')")
        done = subprocess.run([sys.executable, "-c", unlink], capture_output=True, check=False)
        check_unharmed(there)
        assert b"Errno" in done.stderr


def stray_thread(_: Lab) -> None:
    """The first barrier alone: the thread calls after the restart, without the identity."""
    for kill in kill_plainly, kill_with_damaged_journal:
        call_after_restarts(kill)


def call_after_restarts(kill: Callable[[int], None]) -> None:
    with watching(before=preloaded()) as (mount, there):
        hold_removal(there)
        os.mkdir("marks/anonymous")
        crashed, successor = crash_beside_held_call(mount)
        # The mark passes from ledger to ledger.
        time.sleep(0.6)  # the guard gives up on clients that die at once
        kill(successor)
        until(lambda: set(mount.clients()) - {crashed, successor})
        os.statvfs(mount.path)
        error = release_call()
        check_unharmed(there)
        assert error in (errno.EPERM, errno.ENOMEM)
        catch_up(mount.path, there)
        check_unharmed(there)


def hold_walk(here: str, there: str) -> list[str]:
    """Moves directories from old to new, until the client must rename one of them in its kernel
    (fuse/nodes/walk.h). Leaves it before that call, and returns their names."""
    sh(f"mkdir marks/hold; cd {there}; mkdir -p old new busy/empty full/of")
    is_held = Path("marks/held").exists

    def take_rename_lock() -> None:
        while not is_held():
            with suppress(OSError):
                os.rename(f"{here}/busy/empty", f"{here}/full")

    (renamer := threading.Thread(target=take_rename_lock, daemon=True)).start()
    names: list[str] = []
    deadline = time.monotonic() + 60
    while not is_held():
        assert time.monotonic() < deadline
        names.append(name := f"d{next(NUMBERS)}")
        os.mkdir(f"{there}/old/{name}")
        os.stat(f"{here}/old/{name}")
        os.rename(f"{there}/old/{name}", f"{there}/new/{name}")
    renamer.join()
    return names


def stray_walk(_: Lab) -> None:
    """The rename that follows a moved directory succeeds in its own client, and in no successor."""
    with watching("noinotify", preloaded()) as (mount, there):
        hold_walk(mount.path, there)
        assert release_call() == 0
        for has_group in (True, False):  # only root's client can take the group of replays
            names = hold_walk(mount.path, there)
            if not has_group:
                os.mkdir("marks/anonymous")
                time.sleep(0.6)  # the guard gives up on clients that die at once
            crash_beside_held_call(mount)
            for name in names:  # the cluster would now accept the rename
                sh(f"cd {there}; mv new/{name} .; mkdir old/{name}; sync old")
            error = release_call()
            assert changes_by_watcher(there) == []
            assert error in (errno.EPERM, errno.ENOMEM)
            until(lambda: len(mount.clients()) == 1)


def handover(_: Lab) -> None:
    """It waits for the replay, and loses no event."""
    with watching(before=preloaded()) as (mount, there), Watcher(mount.path, ["."]) as watcher:
        with late(mount, there):
            sh(f"lumeofs upgrade mount {mount.path}", "waiting for an inotify event", status=1)
        watcher.through(there)
        maker = subprocess.Popen(["bash", "-ec", f"for n in {{0..299}}; do mkdir {there}/$n; done"])
        while maker.poll() is None:
            mount.upgrade()
        assert [event.name for event in watcher.through(there)] == [str(n) for n in range(300)]


def start_shared(role: str, name: str) -> subprocess.Popen[bytes]:
    os.makedirs(f"{name}.guards", 0o700, exist_ok=True)
    os.makedirs(name, exist_ok=True)
    return subprocess.Popen(
        [*preloaded(), FUSE, "--shared", role, os.path.abspath(f"{name}.guards"),
         f"{os.environ['LUMEOFS_METADS']}:/{name}", os.path.abspath(name), "-f", "-o",
         f"{KEY},log_file=/var/log/lumeofs/{name}.log,sloppy,inotify"])


def standby(_: Lab) -> None:
    name = new_directory()
    active = start_shared("first", name)
    until(lambda: is_mounted(name))
    guard = start_shared("standby", name)
    until(lambda: "/dev/fuse" in sh(f"ls -l /proc/{guard.pid}/fd", status=None))
    hold_removal(f"mnt/{name}")
    active.kill()
    active.wait()
    until(lambda: guard.poll() is not None or children_of(guard.pid))
    os.rmdir("marks/held")
    catch_up(name, f"mnt/{name}")
    check_unharmed(f"mnt/{name}")
    sh(f"umount --internal-only {name}")
    assert guard.wait(60) == 0


class Unpacker(threading.Thread):
    """Unpacks a source tree, compares it and removes it, under a recursive watch."""

    def __init__(self, there: str, here: str) -> None:
        super().__init__(daemon=True)
        self.there, self.here, self.ending, self.ended_well = there, here, False, False

    def __enter__(self) -> None:
        sh(f"tar cf tree.tar -C {TOP} client fuse")
        self.watch = subprocess.Popen(["inotifywait", "-qmr", "-o", f"{self.here}.events",
                                       self.here])
        self.start()

    def run(self) -> None:
        while not self.ending:
            sh(f"""tar xf tree.tar -C {self.there}; tar df tree.tar -C {self.there}
                   rm -r {self.there}/{{client,fuse}}""")
        self.ended_well = True

    def __exit__(self, *_: object) -> None:
        self.ending = True
        self.join()
        self.watch.terminate()
        self.watch.wait()
        assert self.ended_well and "DELETE" in Path(f"{self.here}.events").read_text()


def campaign(_: Lab) -> None:
    with watching() as (mount, there):
        with Unpacker(there, mount.path):
            for _round in range(20):
                mount.upgrade()
                time.sleep(random.uniform(0.6, 0.9))
                mount.kill_client()
                os.statvfs(mount.path)
                time.sleep(random.uniform(0, 0.3))
        catch_up(mount.path, there)
        assert changes_by_watcher(there) == []
