# SPDX-License-Identifier: Apache-2.0
"""Stores into a shared mapping are written, or the program is told."""
import contextlib
import fcntl
import mmap
import os
import random
import select
import signal
import subprocess
import sys
from pathlib import Path

from lab import sh, until

MIB = 1 << 20
COLLECTORS = {
    "reader": "head -c 1 there/pinned/target",
    "seek": "python3 -c 'import os; os.lseek(0, 0, os.SEEK_HOLE)' <here/pinned/target",
    "snapshot": "mkdir there/pinned/.snap/s; rmdir there/pinned/.snap/s",
    "sync": "lumeofs sync here",
    "chmod": "chmod 644 there/pinned/target",
    "upgrade": "lumeofs upgrade mount here",
}
# It stores into one MiB after the other, reports each, and waits for a line after the first.
FILLER = """import mmap, os, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(file, int(sys.argv[2]))
pages = mmap.mmap(file, 0)
for at in range(0, len(pages), 1 << 20):
    pages[at:at + (1 << 20)] = b"x" * (1 << 20)
    print(at + (1 << 20), flush=True)
    at or input()
"""
HOLDER = """import fcntl, mmap, os, sys
file = os.open(sys.argv[1], os.O_RDWR)
fcntl.lockf(file, int(sys.argv[3]), 1, int(sys.argv[4]))
if sys.argv[2] == "mapped":
    pages = mmap.mmap(file, 0)
    pages[0] = ord("x")
print("locked", flush=True)
sys.stdin.read()
os._exit(0)
"""


def direct_reads(_lab, _size):
    """The kernel pins the pages of a read's buffer, and the data arrives in them later."""
    pieces = [random.randbytes(MIB) for _ in range(9)]
    Path("here/source").write_bytes(b"".join(pieces))
    sh("sync here/source; mkdir here/pinned; head -c 8M /dev/zero >here/pinned/target")
    with (open(os.open("there/source", os.O_RDONLY | os.O_DIRECT), "rb", 0) as source,
          open("here/pinned/target", "r+b") as file, mmap.mmap(file.fileno(), 0) as pages):
        reads = 0
        for name, command in COLLECTORS.items():
            rounds = 2 if name == "upgrade" else 10
            script = f"for _ in $(seq {rounds}); do {command}; done"
            other = subprocess.Popen(["bash", "-ec", script], stdout=subprocess.DEVNULL)
            while other.poll() is None:
                reads += 1
                at, piece = reads % 8 * MIB, reads % len(pieces)
                with memoryview(pages)[at:at + MIB] as buffer:
                    assert os.preadv(source.fileno(), [buffer], piece * MIB) == MIB
                assert pages[at:at + MIB] == pieces[piece], name
            assert other.returncode == 0, name
            assert Path("there/pinned/target").read_bytes() == pages[:], name


def fill(name, size, after_first):
    """Returns the exit status and the bytes that the program has stored."""
    with subprocess.Popen([sys.executable, "-c", FILLER, f"here/{name}", str(size)], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        first = program.stdout.readline()
        after_first()
        reports = program.communicate("\n")[0].split()
    return program.returncode, int([first, *reports][-1] or 0)


def past_a_quota(_lab, _size):
    sh("mkdir here/home; lumeofs quota set /home --bytes 20M")
    status, stored = fill("home/array", 300 * MIB, lambda: None)
    assert status in (0, -signal.SIGBUS)
    sh("lumeofs sync here")
    assert Path("there/home/array").read_bytes()[:stored].count(b"x") == stored

    statuses = [fill(f"home/{n}", 24 * MIB, lambda: None)[0] for n in range(6)]
    assert statuses[-1] == -signal.SIGBUS, statuses
    with open("here/home/5", "r+b") as file:
        assert file.read()[-MIB:] == bytes(MIB)

    sh("rm here/home/*; lumeofs quota set /home --bytes 1G")
    assert fill("home/array", 30 * MIB, lambda: None) == (0, 30 * MIB)


def refused_write(_lab, _size):
    sh("mkdir here/full; head -c 8K /dev/zero >here/full/file; lumeofs quota set /full --bytes 8K")
    with open("here/full/file", "r+b", buffering=0) as file:
        assert file.read() == bytes(8192)
        with contextlib.suppress(OSError):
            os.pwrite(file.fileno(), b"x" * 8192, 4096)
        assert os.pread(file.fileno(), MIB, 0) == bytes(8192)


def write_lease(_lab, _size):
    """The client must not break it to collect stores."""
    breaks = []
    signal.signal(signal.SIGIO, lambda *_: breaks.append(True))
    with open("here/leased", "w+b", buffering=0) as file:
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        file.write(b"x" * MIB)
        assert Path("there/leased").read_bytes() == b"x" * MIB
        assert not breaks and fcntl.fcntl(file, fcntl.F_GETLEASE) == fcntl.F_WRLCK


@contextlib.contextmanager
def ending_mount(name, how):
    """Yields a function that signals the guard, and waits until the client has exited."""
    sh(f"mkdir {name}")
    guard = subprocess.Popen(["lumeofs-fuse", os.environ["LUMEOFS_METADS"], name, "-f"])
    until(lambda: os.path.ismount(name))
    client = os.pidfd_open(int(sh(f"pgrep -P {guard.pid}")))

    def end():
        guard.send_signal(how)
        assert guard.wait() == (0 if how == signal.SIGTERM else -how)
        assert select.select([client], [], [], 120)[0]

    yield end
    os.close(client)
    sh(f"umount -l {name} || true")


def ended_mount(_lab, _size):
    for how in signal.SIGTERM, signal.SIGKILL:
        name = how.name
        sh(f"head -c 1M /dev/zero >here/{name}")
        # The flush of a close would write the page back.
        with (ending_mount(name, how) as end,
              subprocess.Popen([sys.executable, "-c", FILLER, f"{name}/{name}", str(MIB)],
                               text=True, stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE) as program):
            assert program.stdout.readline()
            end()
            program.kill()
        assert Path(f"there/{name}").read_bytes() == b"x" * MIB, name


def ended_after_a_lazy_unmount(_lab, _size):
    """The next mount on that path stays."""
    with ending_mount("reused", signal.SIGTERM) as end:
        held = os.open("reused", os.O_PATH)
        sh("umount -l reused; lumeofs-fuse $LUMEOFS_METADS reused")
        end()
        os.close(held)
        sh("echo kept >reused/successor; grep kept there/successor")


def ended_under_a_lock(_lab, _size):
    """Only a process that would publish stores by its unlock is killed."""
    for how in signal.SIGTERM, signal.SIGKILL:
        name = f"locked-{how.name}"
        sh(f"head -c 4K /dev/zero >here/{name}")
        with ending_mount(name, how) as end, open(f"there/{name}", "r+b") as other:
            kinds = ("mapped", fcntl.LOCK_EX), ("mapped", fcntl.LOCK_SH), ("plain", fcntl.LOCK_EX)
            holders = [subprocess.Popen([sys.executable, "-c", HOLDER, f"{name}/{name}", way,
                                         str(mode), str(byte)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
                       for byte, (way, mode) in enumerate(kinds)]
            assert all(holder.stdout.readline() for holder in holders)
            assert os.pread(other.fileno(), 1, 0) == b"x"
            end()
            for holder in holders:
                holder.communicate()
            statuses = [holder.returncode for holder in holders]
            assert statuses == [-signal.SIGKILL, 0, 0], (name, statuses)


def read_only_volume(_lab, _size):
    status, stored = fill("frozen", 64 * MIB, lambda: sh("lumeofs synceronly on"))
    assert status == -signal.SIGBUS
    assert Path("there/frozen").read_bytes()[:stored].count(b"x") == stored

    sh("lumeofs synceronly off")
    assert fill("frozen", 8 * MIB, lambda: None) == (0, 8 * MIB)
