# SPDX-License-Identifier: Apache-2.0
"""A live upgrade is invisible to programs, and a failed one changes nothing."""
import errno
import fcntl
import json
import mmap
import os
import subprocess
from pathlib import Path

from lab import BUILD, sh, until
from mounts import FUSE, INSTALLED, Mount, fails_with, install, mount_in_pod, synced

# Their listing is longer than the 32 KiB that readdir(3) fetches at once.
MANY = [f"{number:0200}" for number in range(300)]


class Programs:
    """Everything that a program can have on a mount."""

    def __init__(self, here):
        self.here, self.rounds = here, 0
        sh(f"""mkdir -p {here}/up/{{cwd0,many,old}} bound
               echo past >{here}/up/old/file; mkdir {here}/up/old/.snap/first
               mount --bind {here}/up bound""")
        for name in MANY:
            os.mknod(f"{here}/up/many/{name}")
        self.appended = os.open(f"{here}/up/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        self.unlinked = synced(f"{here}/up/unlinked", b"u" * 100_000)
        os.unlink(f"{here}/up/unlinked")
        self.mapped = synced(f"{here}/up/mapped", bytes(65_536))
        self.mapping = mmap.mmap(self.mapped, 65_536)
        self.past = os.open(f"{here}/up/old/.snap/first/file", os.O_RDONLY)
        self.listing = os.scandir(f"{here}/up/many")
        self.listed = [next(self.listing).name]
        self.locked = synced(f"{here}/up/locked", b"")
        fcntl.flock(self.locked, fcntl.LOCK_EX)
        fcntl.lockf(self.locked, fcntl.LOCK_EX, 10)
        self.waiter = subprocess.Popen(["flock", f"{here}/up/locked", "true"])
        self.sleeper = subprocess.Popen(["sleep", "600"], cwd=f"{here}/up/cwd0")
        until(lambda: "request_wait" in Path(f"/proc/{self.waiter.pid}/wchan").read_text())

    def change(self):
        self.rounds += 1
        os.write(self.appended, b"x" * 5_000)
        self.mapping[0] = self.rounds
        os.mkdir(f"bound/new{self.rounds}")  # private, so that the file stays in memory
        Path(f"bound/new{self.rounds}/file").write_text("unsynced")

    def check(self):
        assert Path("mnt/up/log").stat().st_size == 5_000 * self.rounds
        assert Path("mnt/up/mapped").read_bytes()[0] == self.rounds
        assert Path(f"mnt/up/new{self.rounds}/file").read_text() == "unsynced"
        assert os.pread(self.unlinked, 200_000, 0) == b"u" * 100_000
        assert os.pread(self.past, 9, 0) == b"past\n"
        with open("mnt/up/mapped", "r+b") as other:
            os.pwrite(other.fileno(), bytes([self.rounds]), 9_000)
        assert self.mapping[9_000] == self.rounds
        with open("mnt/up/locked", "r+b") as other:
            for lock in (fcntl.flock, fcntl.lockf):
                with fails_with(errno.EAGAIN):
                    lock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert self.waiter.poll() is None
        os.rename(f"mnt/up/cwd{self.rounds - 1}", f"mnt/up/cwd{self.rounds}")
        until(lambda: os.readlink(f"/proc/{self.sleeper.pid}/cwd").endswith(f"cwd{self.rounds}"))

    def end(self):
        self.listed += [entry.name for entry in self.listing]
        assert sorted(self.listed) == MANY
        self.mapping.close()
        for file in (self.appended, self.mapped):
            os.fsync(file)
        for file in (self.appended, self.mapped, self.unlinked, self.past, self.locked):
            os.close(file)
        assert self.waiter.wait(60) == 0
        self.sleeper.kill()
        self.sleeper.wait()
        sh("umount --internal-only bound")


def refused(mount, why, options=""):
    client = mount.client()
    sh(f"lumeofs upgrade mount {mount.path} {options}", "was not upgraded: .*" + why, 1)
    assert mount.client() == client  # once the failed successor has exited


def failures(mount, programs):
    refused(mount, "unknown mount option 'sofd'", "--options sofd")
    refused(mount, "only by mounting again", "--options noacl")
    refused(mount, "only by mounting again", "--options dirsync")
    refused(mount, "mount -o remount", "--options ro")
    refused(mount, "/missing", "--options key_file=/missing")
    os.unlink(INSTALLED)
    refused(mount, "No such file")
    install("exit 3")
    refused(mount, "exited with status 3")
    # This one dies just as it has attached the session, when it would take over.
    install(f"LD_PRELOAD={os.path.abspath('die.so')} exec {FUSE} \"$@\"")
    sh("cc -shared -fPIC -o die.so -xc - <<<'int memfd_create() { __builtin_trap(); }'")
    programs.change()
    refused(mount, "was killed by signal")
    programs.check()
    install()


def permissions(mount):
    lumeofs = os.path.abspath("installed/lumeofs")
    sh(f"chmod 755 .; cp {BUILD}/bin/lumeofs {lumeofs}")
    command = f"{lumeofs} upgrade mount {os.path.abspath(mount.path)}"
    without = "setpriv --bounding-set -sys_admin"
    sh(f"setpriv --reuid 1234 --regid 1234 --clear-groups {command}", "only the user who", 1)
    sh(f"unshare --mount {without} {command}", "only the user who", 1)  # a container's root
    sh(f"mkdir empty overlay; mount -t overlay -o lowerdir={mount.path}:empty overlay overlay")
    sh(f"setpriv --reuid 1234 --regid 1234 --clear-groups {lumeofs} upgrade mount $PWD/overlay",
       "only the user who", 1)
    sh("umount overlay")
    sh(f"{without} {command}", " runs ")
    sh("lumeofs upgrade mount /var/log", "not a LumeoFS mount", 1)


def returns_from_memory(mount, directory):
    """Whether any of several new names is still uncommitted when its call has returned."""
    for _ in range(10):
        os.mknod(f"{mount.path}/{directory}/{os.urandom(8).hex()}")
        if json.loads(os.getxattr(mount.path, "system.lumeofs.stats"))["changes_logged"] > 0:
            return True
    return False


def sole_writer():
    def in_new_directory():
        os.mkdir(f"sole/{(name := os.urandom(8).hex())}")
        return returns_from_memory(mount, name)

    os.mkdir("mnt/existing")
    mount = Mount("sole", "sole_writer")
    until(lambda: returns_from_memory(mount, "existing"))
    mount.upgrade("--options nosole_writer")
    assert not returns_from_memory(mount, "existing")
    until(in_new_directory)
    mount.upgrade("--options sole_writer")
    until(lambda: returns_from_memory(mount, "existing"))
    assert b"sole_writer" in os.getxattr("sole", "system.lumeofs.options").split()
    mount.unmount()


def upgrade(_, count):
    mount = Mount("live")
    programs = Programs("live")
    session = sh("lumeofs client list | grep /live").split()[0]
    tester = subprocess.Popen(f"exec {BUILD}/bin/lfsx --ops 100000000 --paths live/up,mnt/up",
                              shell=True)
    pauses = []
    for number in range(count):
        programs.change()
        before = mount.client()
        pauses.append(mount.upgrade("--options soft,cache_mb=32" if number == 0 else ""))
        assert mount.client() != before
        programs.check()
    assert tester.poll() is None
    tester.kill()
    tester.wait()
    assert {"soft", "cache_mb=32"} <= set(
        os.getxattr("live", "system.lumeofs.options").decode().split())
    failures(mount, programs)
    permissions(mount)
    assert sh("lumeofs client list | grep /live").split()[0] == session
    programs.end()
    mount.unmount()
    sole_writer()

    pod = mount_in_pod("upgraded")
    with open("pod/upgraded/from-outside", "wb", 0) as file:
        file.write(b"1")
        pod.upgrade()
        file.write(b"2")
    pod.unmount()
    assert Path("mnt/from-outside").read_bytes() == b"12"
    return f"{count} upgrades with pauses of {sorted(pauses)} ms"
