# SPDX-License-Identifier: Apache-2.0
"""A crashed client is restarted. With its journal nothing is lost, and without it not silently."""
import errno
import fcntl
import glob
import mmap
import os
import signal
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

from journals import kill_plainly, kill_with_damaged_journal
from lab import sh, until
from mounts import Mount, children_of, fails_with, is_mounted, mount_in_pod, synced

HOLDER = """import fcntl, os
lock = os.open("crashing/c/lock", os.O_RDWR | os.O_CREAT)
os.fsync(lock)
fcntl.flock(lock, fcntl.LOCK_EX)
print("locked", flush=True)
input()
try:
    os.mkdir("crashing/c/unguarded")
except OSError as error:
    os._exit(error.errno)"""
# It has the locked file open, but shares no lock, and so keeps its other files.
BYSTANDER = """import os
os.open("crashing/c/lock", os.O_RDONLY)
own = os.open("crashing/c/own", os.O_WRONLY | os.O_CREAT)
os.fsync(own)
print("open", flush=True)
input()
os.write(own, b"data")
os.fsync(own)"""

# Like SQLite, it ignores the result of its unlock.
COMMITTER = """import contextlib, fcntl, mmap, os, signal, sys
signal.signal(signal.SIGBUS, signal.SIG_IGN)
file = os.open(sys.argv[1], os.O_RDWR)
mapping = mmap.mmap(file, 4_096, access=int(sys.argv[2]))
fcntl.lockf(file, fcntl.LOCK_EX)
fcntl.lockf(file, fcntl.LOCK_UN)
fcntl.lockf(file, fcntl.LOCK_EX)
with contextlib.suppress(TypeError):  # read-only
    mapping[0] = 1
print("stored", flush=True)
input()
with contextlib.suppress(OSError):
    fcntl.lockf(file, fcntl.LOCK_UN)
print("committed", flush=True)"""


def signal_metads(lab, how):
    for name, process in lab.running.items():
        if name.startswith("master"):
            process.send_signal(how)


def waits_in_fuse(process):
    return "request_wait" in Path(f"/proc/{process.pid}/wchan").read_text()


def busy_mount(lab, kill):
    """Kills a client with open files, locks and changes that the cluster lacks."""
    mount = Mount("crashing")
    sh("""mkdir -p crashing/c/{old,cwd} bound; echo past >crashing/c/old/file
          mkdir crashing/c/old/.snap/first; mount --bind crashing/c bound""")
    clean = synced("bound/clean", b"c" * 100_000)
    mapping = mmap.mmap(clean, 4_096)
    unlinked = synced("bound/unlinked", b"u" * 100_000)
    os.unlink("bound/unlinked")
    past = os.open("bound/old/.snap/first", os.O_RDONLY)
    cwd = os.open("bound/cwd", os.O_RDONLY)
    os.close(synced("bound/rewritten", b"old"))
    holder = subprocess.Popen([sys.executable, "-c", HOLDER], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE)
    assert holder.stdout.readline() == b"locked\n"
    bystander = subprocess.Popen([sys.executable, "-c", BYSTANDER], stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE)
    assert bystander.stdout.readline() == b"open\n"
    sh("lumeofs sync crashing")
    mapping[0] = ord("m")  # only the kernel has it
    client, session = mount.client(), mount.session()
    # Idle leases are returned, so those that must serve without the metads are taken last.
    dirty = synced("bound/dirty", b"synced")
    os.mkdir("bound/names")  # private
    names = os.open("bound/names", os.O_RDONLY)
    for name in ("first", "second"):
        os.close(os.open(name, os.O_WRONLY | os.O_CREAT, dir_fd=names))
    os.fsync(names)
    Path("bound/rewritten").write_bytes(b"n" * 100_000)
    # No process may start now: it would close our descriptors, and that waits for the cluster.
    signal_metads(lab, signal.SIGSTOP)
    os.write(dirty, b" and not")
    closed = os.open("closed", os.O_WRONLY | os.O_CREAT, dir_fd=names)
    os.write(closed, b"not synced")
    os.close(closed)
    kill(client)
    signal_metads(lab, signal.SIGCONT)

    keeps_journal = kill is kill_plainly
    with nullcontext() if keeps_journal else fails_with(errno.EIO):
        os.fsync(dirty)
    assert os.pread(unlinked, 200_000, 0) == b"u" * 100_000
    assert os.pread(clean, 3, 0) == b"mcc"
    os.pwrite(clean, b"w", 1)
    os.fsync(clean)
    assert Path("mnt/c/clean").read_bytes()[:3] == b"mwc"
    assert os.listdir(past) == ["file"] and os.listdir(cwd) == []
    assert {"first", "second"} <= set(os.listdir("mnt/c/names"))
    assert Path("mnt/c/rewritten").read_bytes() == b"n" * 100_000
    assert (mount.session() == session) == keeps_journal
    (check_nothing_is_lost if keeps_journal else check_losses)(lab, dirty, names, holder)
    bystander.communicate(b"\n", timeout=60)
    assert bystander.returncode == 0
    mapping.close()
    for file in (clean, unlinked, past, names, cwd):
        os.close(file)
    with nullcontext() if keeps_journal else fails_with(errno.EIO):
        os.close(dirty)
    sh("umount --internal-only bound")
    return mount


def check_nothing_is_lost(lab, dirty, names, holder):
    os.write(dirty, b" yet")
    os.fsync(names)
    assert Path("mnt/c/dirty").read_bytes() == b"synced and not yet"
    assert Path("mnt/c/names/closed").read_bytes() == b"not synced"
    sh("lumeofs sync crashing; mkdir bound/later; rm bound/rewritten", r"\A\Z")
    assert "CHANGES_LOST" not in lab.problems() and not glob.glob("mnt/lost+found-*")
    sh("flock --nonblock mnt/c/lock true", status=1)
    holder.communicate(b"\n", timeout=60)
    assert holder.returncode == 0 and os.path.exists("mnt/c/unguarded")


def check_losses(lab, dirty, names, holder):
    for call in (lambda: os.write(dirty, b"more"), lambda: os.pread(dirty, 1, 0),
                 lambda: os.fsync(names)):
        with fails_with(errno.EIO):
            call()
    sh("lumeofs sync crashing", "were lost", 1)
    until(lambda: "CHANGES_LOST" in lab.problems())
    # No call could report the loss of the closed file, so its author is fenced.
    for call in (lambda: os.unlink("bound/rewritten"), lambda: os.mkdir("bound/later")):
        with fails_with(errno.EIO):
            call()
    # An fsync has reported the other loss, so that file's synced data stays readable.
    assert Path("bound/dirty").read_bytes().startswith(b"synced")
    sh("lumeofs sync --accept-loss crashing; mkdir bound/later; rm bound/rewritten")
    # The journal's records are intact, although its sum is wrong.
    for unwritten in " and not", "not synced":
        until(lambda: sh(f"grep -r '{unwritten}' mnt/lost+found-*"))
    # After an election, locks wait about a minute for the sessions of the killed clients.
    sh("timeout 170 flock mnt/c/lock true")
    holder.communicate(b"\n", timeout=60)
    assert holder.returncode == errno.EIO and not os.path.exists("mnt/c/unguarded")


def once_only(lab, mount, kill):
    """An append whose answer was lost is in the file once. Without the journal it fails, and is in
    the file at most once."""
    os.close(synced("crashing/c/journal", b""))
    append = """import os
file = os.open("crashing/c/journal", os.O_WRONLY | os.O_APPEND | os.O_SYNC)
print(flush=True); input(); os.write(file, b"record")"""
    writer = subprocess.Popen([sys.executable, "-c", append], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    writer.stdout.readline()
    with open("mnt/c/lock", "rb") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        waiter = subprocess.Popen(["flock", "crashing/c/lock", "true"])
        until(lambda: os.path.exists(f"/proc/{waiter.pid}/fd/3") and waits_in_fuse(waiter))
        client = mount.client()
        signal_metads(lab, signal.SIGSTOP)
        writer.stdin.write(b"\n")
        writer.stdin.flush()
        until(lambda: waits_in_fuse(writer))
        os.getxattr("crashing", "system.lumeofs.stats")  # the client has read the write by now
        kill(client)
        signal_metads(lab, signal.SIGCONT)
        said = writer.communicate(timeout=60)[1]
        assert writer.returncode == 0 if kill is kill_plainly else b"Errno 5" in said, said
        assert waiter.poll() is None
    assert waiter.wait(170) == 0
    found = Path("mnt/c/journal").read_bytes()
    assert found == b"record" or (found == b"" and kill is not kill_plainly), found


def fatal_signals():
    """The second one in a row may be the journal's fault. SIGKILL does not count."""
    mount = Mount("faulty")
    session = mount.session()
    for how in signal.SIGSEGV, signal.SIGKILL, signal.SIGABRT:
        assert mount.session() == session
        mount.kill_client(how)
        sh(f"mkdir faulty/{how.name}; lumeofs sync faulty")
    assert mount.session() != session
    mount.unmount()


def is_disconnected(mount):
    with fails_with(errno.ENOTCONN, errno.ECONNABORTED):
        os.statvfs(mount.path)
    sh(f"umount --internal-only {mount.path}")


def giving_up(mount):
    for _ in range(5):
        assert mount.guard.poll() is None
        os.statvfs(mount.path)
        mount.kill_client(signal.SIGSEGV)
    assert mount.guard.wait(60) == 128 + signal.SIGSEGV
    assert "not restarted after repeated crashes" in Path(mount.log).read_text()
    is_disconnected(mount)


def no_restart():
    mount = Mount("plain", "norestart")
    mount.kill_client()
    assert mount.guard.wait(60) == 128 + signal.SIGKILL
    is_disconnected(mount)

    mount = Mount("plain")
    client = mount.client()
    mount.guard.kill()
    mount.guard.wait()
    assert os.waitpid(client, 0)[1] == 0  # this process inherits orphans
    is_disconnected(mount)

    for victim in ("client", "guard"):
        mount = Mount("plain", "auto_unmount")
        mount.upgrade()
        assert is_mounted("plain")
        mount.kill_client() if victim == "client" else mount.guard.kill()
        until(lambda: not is_mounted("plain"))
        assert not children_of(mount.guard.pid)


def stores(kill):
    """U6: only a program whose stores were meant for the file, and are lost, is stopped."""
    mount = Mount("mapped")
    programs = []
    for access in (mmap.ACCESS_WRITE, mmap.ACCESS_READ, mmap.ACCESS_COPY):
        os.close(synced(path := f"mapped/index{access}", bytes(8_192)))
        programs.append(subprocess.Popen([sys.executable, "-c", COMMITTER, path, str(access)],
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert programs[-1].stdout.readline() == b"stored\n"
    kill(mount.client())
    ends = [(one.communicate(b"\n", 120)[0], one.returncode) for one in programs]
    committed = b"committed\n", 0
    if kill is kill_plainly:
        assert ends == [committed] * 3, ends
        assert Path(f"mnt/index{mmap.ACCESS_WRITE}").read_bytes()[0] == 1
    else:
        assert ends == [(b"", -signal.SIGKILL), committed, committed], ends
    sh("umount --internal-only mapped; rm mnt/index?")
    mount.guard.wait(60)


def lost_stores_of_unknown_process():
    """U6: the unlock of a program that the client cannot kill blocks."""
    mount = mount_in_pod("unseen")
    programs = []
    for index, access in enumerate((mmap.ACCESS_READ, mmap.ACCESS_WRITE, mmap.ACCESS_WRITE)):
        os.close(synced(path := f"{mount.path}/unseen{index}", bytes(8_192)))
        programs.append(subprocess.Popen([sys.executable, "-c", COMMITTER, path, str(access)],
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))
        assert programs[-1].stdout.readline() == b"stored\n"
    assert Path("mnt/unseen2").read_bytes()[0] == 1  # now only the ledger knows of its store
    guard = int(sh(f"pgrep --parent {mount.guard.pid}"))  # below unshare
    kill_with_damaged_journal(children_of(guard)[0])
    reader, *writers = programs
    assert reader.communicate(b"\n", 120)[0] == b"committed\n"
    for writer in writers:
        writer.stdin.write(b"\n")
    until(lambda: Path(mount.log).read_text().count("so the call blocks") == len(writers))
    for writer in writers:
        writer.terminate()
        assert (writer.communicate(timeout=60)[0], writer.returncode) == (b"", -signal.SIGTERM)
    sh(f"umount --internal-only {mount.path}")
    mount.guard.wait(60)


def crash(lab, _):
    stores(kill_plainly)
    mount = busy_mount(lab, kill_plainly)
    once_only(lab, mount, kill_plainly)
    sh("rmdir crashing/c/old/.snap/first; rm -r crashing/c")
    mount.unmount()
    return "changes, open files and locks continue"


def crash_without_journal(lab, _):
    stores(kill_with_damaged_journal)
    lost_stores_of_unknown_process()
    no_restart()
    fatal_signals()
    mount = busy_mount(lab, kill_with_damaged_journal)
    once_only(lab, mount, kill_with_damaged_journal)
    mount.upgrade()
    giving_up(mount)
    return "losses are reported, and the rest continues"
