# SPDX-License-Identifier: Apache-2.0
"""What a mount fetches again of a cached file."""
import contextlib
import ctypes
import mmap
import os
import random
import signal
import zlib
from pathlib import Path

from lab import sh, until

MIB = 1 << 20
# $F is the file and $D its directory, on either mount.
KEEP_DATA = {
    "open": ": <$F",
    "read": "head -c 1 $F",
    "direct read": "dd if=$F of=/dev/null iflag=direct bs=4k count=1",
    "stat": "stat $F; ls -l $D",
    "chmod": "chmod 640 $F",
    "chown": "chown 7:7 $F",
    "times": "touch -h -d yesterday $F",
    "attribute": "setfattr -n user.a -v 1 $F; setfattr -x user.a $F",
    "ACL": "setfacl -m u:7:r $F",
    "link": "ln $F $D/link; rm $D/link",
    "rename": "mv $F $D/moved; mv $D/moved $F",
    "lock": "flock --shared 3 3<$F",
    "seek": "python3 -c 'import os, sys; os.lseek(0, 0, os.SEEK_HOLE)' <$F",
    "sync": "sync $F; lumeofs sync $D",
    "snapshot": "mkdir $D/.snap/s; rmdir $D/.snap/s",
    "clone": "lumeofs clone $F $D/clone; rm $D/clone",
}
OPEN_TO_WRITE = {"open for writing": ": >>$F", "open for both": ": <>$F"}
APPEND = {"append": "echo more >>$F"}
OVERWRITE = {
    "overwrite": "printf new | dd of=$F conv=notrunc seek=5000 bs=1",
    "direct overwrite": "dd if=/dev/urandom of=$F conv=notrunc oflag=direct bs=4k count=1",
    "overwrite by a reader": "printf again 1<>$F",
    "append by a reader": "python3 -c 'import sys; open(sys.argv[1], \"a+\").write(\"x\")' $F",
}


def received():
    return int(sh("awk '$1 == \"lo:\" { print $2 }' /proc/net/dev"))


@contextlib.contextmanager
def closed(path):
    yield lambda: zlib.crc32(Path(path).read_bytes())


@contextlib.contextmanager
def kept_open(path, mode="rb"):
    with open(path, mode, buffering=0) as file:
        yield lambda: zlib.crc32(os.pread(file.fileno(), os.fstat(file.fileno()).st_size, 0))


def open_for_writing(path):
    return kept_open(path, "r+b")


@contextlib.contextmanager
def mapped(path):
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as pages:
        yield lambda: zlib.crc32(pages)


def new_file(name, size):
    os.mkdir(f"here/{name}")
    with open(f"here/{name}/file", "wb") as file:
        file.write(random.randbytes(size))
        os.fsync(file.fileno())
    return f"here/{name}/file"


def refetches(use, directory, size):
    """The bytes that were fetched again of a new file, by host and operation."""
    found = {}
    path = new_file(directory, size)
    own = KEEP_DATA | OPEN_TO_WRITE | APPEND | OVERWRITE
    foreign = KEEP_DATA | (OPEN_TO_WRITE | APPEND if use is not open_for_writing else {})
    with use(path) as read:
        read()
        for host, operations in ("here", own), ("there", foreign):
            for name, command in operations.items():
                before = received()
                sh(f"D=$PWD/{host}/{directory}; F=$D/file; {command}")
                read()
                if (fetched := received() - before) >= MIB:
                    found[host, name] = fetched
        final = read()
    stored = Path(path.replace("here", "there")).read_bytes()
    assert final == zlib.crc32(stored[:size] if use is mapped else stored), directory
    return found


def pages_stay(_lab, size):
    """The kernel may reclaim pages at any time, so a refetch must recur with a second file."""
    for use in closed, kept_open, mapped, open_for_writing:
        if first := refetches(use, use.__name__, size):
            second = refetches(use, use.__name__ + "_again", size)
            assert not first.keys() & second.keys(), (use.__name__, first, second)


def changes_are_seen(_lab, _size):
    """Also those that leave the size and the mtime as they were."""
    changes = OVERWRITE | APPEND | {
        "hole": "fallocate --punch-hole --offset 8192 --length 8192 $F",
        "shrink and grow": "size=$(stat -c %s $F); truncate -s 100 $F; truncate -s $size $F",
        "rewrite": "size=$(stat -c %s $F); head -c $size /dev/urandom >$F",
    }
    for use in closed, kept_open, mapped, open_for_writing:
        name = "changed " + use.__name__
        path = new_file(name, MIB + 100)
        with use(path) as read:
            for host in "here", "there":
                for kind, command in changes.items():
                    read()
                    sh(f"echo more >>'there/{name}/file'")  # which leaves the earlier pages
                    sh(f"F=file; cd '{host}/{name}'; {command}; touch -d @1000 $F")
                    stored = Path(f"there/{name}/file").read_bytes()
                    expected = zlib.crc32(stored[:MIB + 100] if use is mapped else stored)
                    assert read() == expected, (use.__name__, host, kind)


def cached_pages(pages):
    """Unlike fincore(1), it sends no request to the mount."""
    start, states = ctypes.c_char.from_buffer(pages), bytearray(len(pages) // mmap.PAGESIZE)
    result = ctypes.CDLL(None).mincore(ctypes.byref(start), ctypes.c_size_t(len(pages)),
                                       ctypes.byref(ctypes.c_char.from_buffer(states)))
    assert result == 0
    return sum(state & 1 for state in states)


def expires(name, processes, mode, is_mapped):
    """The kernel would serve a cached read of an open file after the lease has expired."""
    with (open(new_file(name, MIB), mode, buffering=0) as file,
          mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as mapping):
        contents = mapping[:] if is_mapped else file.read()
        assert cached_pages(mapping) > 0
        for process in processes:
            os.kill(process, signal.SIGSTOP)
        try:
            until(lambda: cached_pages(mapping) == 0, 30)
        finally:
            for process in processes:
                os.kill(process, signal.SIGCONT)
        assert os.pread(file.fileno(), MIB, 0) == contents


def cut_off(lab, _size):
    metads = [process.pid for name, process in lab.running.items() if name.startswith("master")]
    expires("cut off", metads, "rb", is_mapped=True)
    expires("cut off writer", metads, "r+b", is_mapped=False)
    expires("cut off mapping writer", metads, "r+b", is_mapped=True)


def stopped_client(_lab, _size):
    client = sh("pgrep -f '^lumeofs-fuse .* here ' | grep -Fx \"$(pgrep -x lumeofs-fuse)\"")
    expires("stopped", [int(client)], "rb", is_mapped=True)
