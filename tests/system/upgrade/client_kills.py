# SPDX-License-Identifier: Apache-2.0
"""SIGKILL to a client of the new release, whose guard or metads may be of the old one.

A child process would flush the open files and take their errors, so none starts between the last
writes and the checks of the handles."""
import errno
import fcntl
import json
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from pathlib import Path

from lab import sh, until
from stored_cluster import sample_data

SYNCED, UNSYNCED = sample_data("synced", 100), sample_data("unsynced", 100)
LOSSES = {"CHANGES_LOST", "FILES_INCOMPLETE", "FILES_RECOVERED"}
PATIENCE_SECONDS = 60


def client_of(mount):
    """A mount's first client has the command line of its guard."""
    return int(sh(f"pgrep --newest -f '(--[g]uarded|[l]umeofs-fuse) .* {mount}( |$)'"))


def sessions_of(mount):
    items = json.loads(sh("lumeofs client list --json"))["items"]
    return {one["id"] for one in items if one["mount"] == os.path.abspath(mount)}


def assert_releases(client, guard_release):
    guard = int(sh(f"ps -o ppid= {client}"))
    assert os.path.samefile(f"/proc/{client}/exe", "new/lumeofs-fuse")
    assert os.path.samefile(f"/proc/{guard}/exe", f"{guard_release}/lumeofs-fuse")


def without_hang(calls):
    """In a thread, because no signal ends a call that waits for a dead client."""
    outcome = Future()

    def run():
        try:
            outcome.set_result(calls())
        except BaseException as error:
            outcome.set_exception(error)

    (thread := threading.Thread(target=run, daemon=True)).start()
    thread.join(PATIENCE_SECONDS)
    assert outcome.done(), f"the mount hangs for {PATIENCE_SECONDS} s"
    return outcome.result()


def fails(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == errno.EIO, error
        return True
    return False


@contextmanager
def other_host():
    sh("mkdir -p fresh; new/lumeofs-fuse $LUMEOFS_METADS fresh")
    yield Path("fresh/killed")
    sh("umount fresh")


def is_locked(path):
    return "held" in sh(f"flock --nonblock {path} true || {{ test $? = 1; echo held; }}")


class Victim:
    """A mount with a synced file, a lock, and unsynced data and names."""

    def __init__(self, mount, guard_release):
        self.mount, self.guard_release, self.top = mount, guard_release, Path(mount, "killed")
        self.client, self.sessions = client_of(mount), until(lambda: sessions_of(mount))
        assert_releases(self.client, guard_release)
        self.top.mkdir()
        for name in "synced", "locked", "appended", "overwritten":
            (self.top / name).write_bytes(SYNCED[:1024] if name == "overwritten" else SYNCED)
        sh(f"lumeofs sync {mount}; lumeofs ls /killed")  # which is then no longer private

    def kill(self):
        """Returns the pause of the mount, in seconds."""
        self.fds = {name: os.open(self.top / name, flags) for name, flags in {
            "synced": os.O_RDONLY, "locked": os.O_RDWR, "appended": os.O_WRONLY | os.O_APPEND,
            "overwritten": os.O_WRONLY, "created": os.O_WRONLY | os.O_CREAT}.items()}
        fcntl.flock(self.fds["locked"], fcntl.LOCK_EX)
        (self.top / "private").mkdir()
        self.fds["private"] = os.open(self.top / "private", os.O_RDONLY)
        (self.top / "private/closed").write_bytes(UNSYNCED)
        os.write(self.fds["appended"], UNSYNCED)
        os.write(self.fds["created"], UNSYNCED)
        os.write(self.fds["overwritten"], UNSYNCED[:1024])
        os.kill(self.client, signal.SIGKILL)
        began = time.monotonic()
        without_hang(lambda: os.statvfs(self.mount))
        assert without_hang(lambda: os.pread(self.fds["synced"], 1 << 20, 0)) == SYNCED
        return time.monotonic() - began

    def failed_syncs(self):
        return without_hang(lambda: {name for name, fd in self.fds.items() if fails(os.fsync, fd)})

    def assert_restarted(self):
        assert (successor := client_of(self.mount)) != self.client
        assert_releases(successor, self.guard_release)

    def assert_usable(self):
        (self.top / "later.tmp").write_bytes(UNSYNCED)
        sh(f"mv {self.top}/later.tmp {self.top}/later; lumeofs sync {self.mount}")
        with other_host() as top:
            assert (top / "later").read_bytes() == UNSYNCED
        sh(f"rm -r {self.top}")


def loses_nothing(lab, mount, guard_release, tree):
    """The leader lets the successor continue the session. A copy of `tree` is under way."""
    victim = Victim(mount, guard_release)
    copies = subprocess.Popen(["sh", "-ec", f"""n=0; until test -e copied; do
                                                   cp -a {tree} {victim.top}/copy$n; n=$((n + 1))
                                               done"""])
    until(lambda: (victim.top / "copy0").exists() and any((victim.top / "copy0").iterdir()))
    pause = victim.kill()
    assert not (failed := victim.failed_syncs()), f"fsync fails for {failed}"
    Path("copied").touch()
    assert copies.wait(180) == 0
    sh(f"rm copied; lumeofs sync {mount}")
    victim.assert_restarted()
    assert sessions_of(mount) == victim.sessions, "the session has changed"
    with other_host() as top:
        for name, data in {"synced": SYNCED, "locked": SYNCED, "appended": SYNCED + UNSYNCED,
                           "overwritten": UNSYNCED[:1024], "created": UNSYNCED,
                           "private/closed": UNSYNCED}.items():
            assert (top / name).read_bytes() == data, name
        sh(f"for copy in {top}/copy*; do diff -r {tree} $copy; done")
        assert is_locked(top / "locked"), "the lock is lost"
        for fd in victim.fds.values():
            os.close(fd)
        until(lambda: not is_locked(top / "locked"))
    victim.assert_usable()
    assert not LOSSES & lab.problems()
    return f"paused for {pause:.1f} s, and lost nothing"


def reports_its_losses(lab, mount, guard_release):
    """The leader is of 0.4.0, so the successor needs a new session."""
    victim = Victim(mount, guard_release)
    pause = victim.kill()
    failed = victim.failed_syncs()
    assert failed - {"private"} == {"locked", "appended", "overwritten", "created"}, failed
    for fd in victim.fds.values():
        with suppress(OSError):
            os.close(fd)
    victim.assert_restarted()
    until(lambda: sessions_of(mount) - victim.sessions)
    sh(f"lumeofs sync {mount}", "lost", 1)
    until(lambda: LOSSES <= lab.problems())
    with other_host() as top:
        for name, data in {"synced": SYNCED, "locked": SYNCED, "appended": SYNCED,
                           "overwritten": SYNCED[:1024]}.items():
            assert without_hang((top / name).read_bytes) == data, name
        until(lambda: not is_locked(top / "locked"))
        for name in "overwritten", "created":
            until(lambda: sh(f"lumeofs file info /killed/{name} --json | jq -e .lost_data"))
            assert fails(os.rename, top / name, top / "synced"), f"{name} is not marked"
        saved = {"appended": bytes(len(SYNCED)) + UNSYNCED, "overwritten": UNSYNCED[:1024],
                 "created": UNSYNCED}
        for name, data in saved.items():
            copy = Path("fresh/lost+found-0/killed", name)
            until(lambda: sh(f"lumeofs cat /{copy.relative_to('fresh')} | wc -c", f"^{len(data)}$"))
            assert copy.read_bytes() == data, f"the recovery copy of {name}"
        if "private" not in failed and not fails((closed := top / "private/closed").read_bytes):
            assert closed.read_bytes() == UNSYNCED, "a silent loss"
    sh(f"lumeofs sync --accept-loss {mount}; rm -r {mount}/lost+found-0")
    victim.assert_usable()
    return f"paused for {pause:.1f} s, and reported the loss of {', '.join(sorted(failed))}"
