# SPDX-License-Identifier: Apache-2.0
"""A mount that a release was handing over when its cluster crashed, and its takeover by this build.

The test plays the release's guard with the recorded packets, and the kernel on a socket that stands
for /dev/fuse. A real kernel could not know the recorded handles.
"""
import fcntl
import itertools
import json
import mmap
import os
import signal
import socket
import struct
import subprocess
from pathlib import Path

import guard_link
import stored_cluster
from lab import BUILD, TOP, sh, until
from stored_cluster import CLUSTER, HERE, MOUNT, cli, format_of, sample_data

TAPPED = CLUSTER / "guard"
HANDED = CLUSTER / "handed"
OPEN_FILES = {"plain": os.O_RDONLY, "unlinked": os.O_RDWR, "appended": os.O_RDWR | os.O_APPEND,
              "tree/.snap/first/past": os.O_RDONLY, "tree": os.O_RDONLY, "locked": os.O_RDWR,
              "mapped": os.O_RDWR}
FUSE_READ, FUSE_WRITE, FUSE_FSYNC, FUSE_READDIR, FUSE_SETLK, FUSE_SETLKW = 15, 16, 20, 28, 32, 33
FUSE_LK_FLOCK = FUSE_WRITE_CACHE = 1
PATIENCE_SECONDS = 120


def contents(name):
    return sample_data(os.path.basename(name), 20)


def mount_and_install_tap(release, build):
    sh(f"rm -rf {CLUSTER} installed; mkdir installed; ln -s {build}/bin/lumeofs-fuse installed")
    cli("dev up --metads 1 --chunkds 1" + (" --insecure" if format_of(release) >= 5 else ""))
    sh(f"""umount {MOUNT}; mkdir {HANDED}
           PYTHONPATH={HERE} TAP_CLIENT={build}/bin/lumeofs-fuse TAP_DIR=$PWD/guard \
               installed/lumeofs-fuse 127.0.0.1:19001 {HANDED}
           ln -sf {HERE}/guard-tap installed/lumeofs-fuse""")


def record_guard_messages(release, build):
    """An upgrade and a crash, on a cluster that is then discarded."""
    os.mkdir("guard")
    mount_and_install_tap(release, build)
    sh(f"lumeofs upgrade mount {HANDED}")
    os.kill(int(sh("pgrep -n -f -- '--[g]uarded'")), signal.SIGKILL)
    until(Path("guard/start_after_crash.message").exists)
    sh(f"ls {HANDED}; umount {HANDED}")
    cli("dev down")


def open_files():
    """Returns the descriptors by name, and a mapping that the caller must keep."""
    (HANDED / "tree").mkdir()
    for name in ("plain", "unlinked", "appended", "tree/past", "locked", "mapped"):
        (HANDED / name).write_bytes(contents(name))
    sh(f"cd {HANDED}/tree; mkdir .snap/first; rm past; touch present")
    fds = {name: os.open(HANDED / name, flags) for name, flags in OPEN_FILES.items()}
    (HANDED / "unlinked").unlink()
    os.write(fds["appended"], b"before")
    fcntl.flock(fds["locked"], fcntl.LOCK_EX)
    fcntl.lockf(fds["locked"], fcntl.LOCK_EX, 10)
    waiter = subprocess.Popen(["flock", HANDED / "locked", "true"])
    until(lambda: f"{waiter.pid}" in cli("client locks"))
    mapping = mmap.mmap(fds["mapped"], 0)
    mapping[:6] = b"stored"
    return fds, mapping


def describe_state(release):
    """The numbers that the kernel knew. Handles are numbered in the order of their opens."""
    sh(f"flatc --json --strict-json --raw-binary --root-type lumeofs.wire.SavedMount "
       f"{TOP}/schema/handover.fbs -- guard/state.memory")
    state = json.loads(Path("state.json").read_text())
    handles = sorted((one["id"], one["ino"]) for one in state["client"]["handles"])
    assert len(handles) == len(OPEN_FILES) + 1, handles  # with the waiter's
    assert format_of(release) < 5 or any(one.get("has_pages") for one in state["client"]["handles"])
    (_, opcode, unique), = (struct.unpack_from("<IIQ", bytes(one["bytes"]))
                            for one in state["requests"])
    assert opcode == FUSE_SETLKW
    owner, = (one["owner"] for one in state["client"]["locks"] if one.get("flock"))
    return {"version": state["version"], "session": state["client"]["session"]["number"],
            "handles": dict(zip(OPEN_FILES, handles)), "flock_owner": owner, "waiter": unique}


def record(release, build):
    record_guard_messages(release, build)
    mount_and_install_tap(release, build)
    _files = open_files()  # noqa: F841
    Path("guard/hold").touch()
    subprocess.Popen(["lumeofs", "upgrade", "mount", HANDED])
    until(lambda: not Path("guard/hold").exists())
    stored_cluster.crash()
    Path("guard/kernel.json").write_text(json.dumps(describe_state(release)))
    sh(f"umount --internal-only --no-canonicalize --lazy {HANDED}; mv guard {TAPPED}")
    stored_cluster.pack(release, "handover")


class Successor:
    """A client of this build, with the guard and the kernel that it takes over."""
    uniques = itertools.count(1 << 40, 2)

    def __init__(self, start, ledger=None):
        self.known = json.loads((TAPPED / "kernel.json").read_text())
        self.replies = {}
        self.kernel, device = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.pid, self.link = guard_link.start_client(
            f"{BUILD}/bin/lumeofs-fuse", json.loads((TAPPED / "arguments.json").read_text()))
        for end in (self.kernel, self.link):
            end.settimeout(PATIENCE_SECONDS)
        with device, open(os.devnull, "wb") as abort:
            self.replay(start, life=self.memory("life"), device=device.fileno(),
                        abort=abort.fileno(), state=ledger)

    @staticmethod
    def memory(name):
        fd = os.memfd_create(name)
        with (TAPPED / f"{name}.memory").open("rb") as file:
            guard_link.copy_memory(file.fileno(), fd)
        return fd

    def replay(self, kind, **descriptors):
        packet = guard_link.Packet((TAPPED / f"{kind}.message").read_bytes(), [])
        packet.fds.extend(descriptors[slot] for slot in packet.slots())
        packet.send(self.link)

    def expect(self, kind):
        packet = guard_link.receive(self.link)
        assert packet and packet.kind() == kind, f"expected {kind} from the client: {packet}"
        return packet

    def reply_to(self, unique):
        while unique not in self.replies:
            reply = self.kernel.recv(1 << 20)
            assert reply, "the client has closed the device"
            _, error, answered = struct.unpack_from("<IiQ", reply)
            self.replies[answered] = error, reply[16:]
        error, body = self.replies.pop(unique)
        assert error == 0, os.strerror(-error)
        return body

    def request(self, opcode, name, layout, *fields, data=b""):
        """`layout` describes the fields that follow the handle."""
        handle, node = self.known["handles"][name]
        unique, body = next(self.uniques), struct.pack("<Q" + layout, handle, *fields) + data
        self.kernel.send(struct.pack("<IIQQ16x", 40 + len(body), opcode, unique, node) + body)
        return self.reply_to(unique)

    def read(self, name, opcode=FUSE_READ):
        return self.request(opcode, name, "QI12xI4x", 0, 1 << 16, OPEN_FILES[name])

    def write(self, name, offset, data, flags=0):
        self.request(FUSE_WRITE, name, "QII8xI4x", offset, len(data), flags, OPEN_FILES[name],
                     data=data)

    def write_back(self, name, offset, page):
        self.write(name, offset, page, FUSE_WRITE_CACHE)
        self.request(FUSE_FSYNC, name, "8x")

    def append(self, name, offset, data):
        self.write(name, offset, data)
        self.request(FUSE_FSYNC, name, "8x")

    def unlock(self, name):
        self.request(FUSE_SETLK, name, "QQQI4xI4x", self.known["flock_owner"], 0, (1 << 63) - 1,
                     fcntl.F_UNLCK, FUSE_LK_FLOCK)

    def kill(self):
        os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)


def is_locked(lock):
    with (MOUNT / "locked").open("r+b") as file:
        try:
            lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def session_of_mount():
    return {one["mount"]: int(one["id"])
            for one in stored_cluster.query("client list")["items"]}[str(HANDED)]


def take_over(release):
    stored_cluster.unpack(release, "handover")
    # The client starts first, so that the recorded session is attached before it expires.
    client = Successor("start_successor")
    assert client.expect("ready").number() >= client.known["version"]
    client.replay("state", state=client.memory("state"))
    cli("dev up --insecure")  # as the recorded mount was
    ledger = client.expect("serving").descriptor("state")
    client.replay("done")

    assert session_of_mount() == client.known["session"]
    for name in ("plain", "unlinked", "tree/.snap/first/past"):
        assert client.read(name) == contents(name), name
    assert b"present" in client.read("tree", FUSE_READDIR)
    if format_of(release) >= 5:  # the kernel has kept the pages of a mapping
        mapped = b"stored" + b"again" + contents("mapped")[11:]
        client.write_back("mapped", 0, mapped[:4096])
        assert (MOUNT / "mapped").read_bytes() == mapped
    before = contents("appended") + b"before"
    client.append("appended", len(before), b"after")
    assert (MOUNT / "appended").read_bytes() == before + b"after"
    assert is_locked(fcntl.flock) and is_locked(fcntl.lockf)
    assert client.known["waiter"] not in client.replies
    client.unlock("locked")
    client.reply_to(client.known["waiter"])

    # The release's guard restarts this build, with the ledger that this build wrote.
    before += b"after"
    client.write("appended", len(before), b"unsynced")
    client.kill()
    client = Successor("start_after_crash", ledger)
    client.expect("serving")
    client.replay("done")
    assert client.read("plain") == contents("plain")
    assert (MOUNT / "appended").read_bytes() == before + b"unsynced"
    assert session_of_mount() == client.known["session"] and is_locked(fcntl.lockf)
    client.kill()
    stored_cluster.stop()
