# SPDX-License-Identifier: Apache-2.0
"""A client that crashed together with its cluster, and its restart by this build.

Under Kubernetes, the standby guard of a later release gives such a ledger and journal to its own
client. The guard and the kernel are played as in stored_mount.py.
"""
import fcntl
import json
import multiprocessing
import os
import signal
from pathlib import Path

import stored_cluster
import stored_mount
from lab import sh, until
from stored_cluster import CLUSTER, MOUNT, cli, sample_data
from stored_mount import HANDED, TAPPED, Successor, contents

NAME = "journal"
UNSYNCED = sample_data("unsynced", 10)
OVERWRITE = sample_data("overwrite", 4)
APPENDED = contents("appended") + b"before"


def change_files(recorder):
    """In a process of its own, because each child of the recorder would flush these files."""
    (HANDED / "overwritten").write_bytes(contents("overwritten"))
    fds, _mapping = stored_mount.open_files()
    recorder.send("opened")
    client = recorder.recv()
    overwritten = os.open(HANDED / "overwritten", os.O_WRONLY)
    output = os.open(HANDED / "output", os.O_WRONLY | os.O_CREAT)
    (private := HANDED / "private").mkdir()
    (private / "first").touch()  # it fetches inode numbers
    os.write(overwritten, OVERWRITE)
    os.fdatasync(overwritten)  # the chunkds have it, but no commit has followed
    os.write(output, UNSYNCED)
    os.write(fds["appended"], UNSYNCED)
    recorder.send("written")
    recorder.recv()
    (private / "first").unlink()
    (private / "file").write_bytes(UNSYNCED)
    (private / "file").rename(private / "renamed")
    (private / "renamed").chmod(0o604)
    os.kill(client, signal.SIGSTOP)
    recorder.send("stopped")
    signal.pause()


def ask(writer, message):
    writer.send(message)
    assert writer.poll(60), "a change does not return from memory"
    writer.recv()


def record(release, build):
    os.mkdir("guard")
    stored_mount.mount_and_install_tap(release, build)
    cli("changes keep 3650d")
    writer, its_end = multiprocessing.Pipe()
    multiprocessing.get_context("fork").Process(target=change_files, args=[its_end]).start()
    its_end.close()
    writer.recv()
    sh(f"lumeofs upgrade mount {HANDED}")
    Path("guard/kernel.json").write_text(json.dumps(stored_mount.describe_state(release)))
    client = int(sh("pgrep -n -f -- '--[g]uarded'"))
    daemons = [one["pid"] for one in stored_cluster.query("dev status")["daemons"]]
    ask(writer, client)
    cli(f"changes cursor >{CLUSTER}/cursor")
    for pid in daemons:
        os.kill(pid, signal.SIGSTOP)
    ask(writer, "change names")
    for pid in daemons:
        os.kill(pid, signal.SIGKILL)
    stored_cluster.stop()
    Path("guard/hold").touch()
    os.kill(client, signal.SIGKILL)
    until(lambda: not Path("guard/hold").exists())
    sh(f"umount --internal-only --no-canonicalize --lazy {HANDED}; mv guard {TAPPED}")
    stored_cluster.pack(release, NAME)
    overwrite_is_logged(release)  # it fails if the client was stopped too late


def overwrite_is_logged(release):
    """The client does not return. Only the stored announcement tells of its overwrite."""
    stored_cluster.unpack(release, NAME)
    cli("dev up --insecure")
    cli(f"client evict {json.loads((TAPPED / 'kernel.json').read_text())['session']}")
    until(lambda: cli(f"changes list --after $(cat {CLUSTER}/cursor)",
                      sees="written.* /overwritten"))
    assert (MOUNT / "overwritten").read_bytes().startswith(OVERWRITE)
    assert (MOUNT / "appended").read_bytes() == APPENDED, "the journal is not needed for the data"
    assert not (MOUNT / "private/renamed").exists(), "the journal is not needed for the names"
    stored_cluster.stop()


def journal_is_replayed(release):
    stored_cluster.unpack(release, NAME)
    client = Successor("start_after_crash", Successor.memory("ledger"))
    client.expect("serving")
    client.replay("done")
    cli("dev up --insecure")

    for name in ("plain", "unlinked", "tree/.snap/first/past"):
        assert client.read(name) == contents(name), name
    client.append("appended", len(APPENDED + UNSYNCED), b"after")
    for name, data in {"appended": APPENDED + UNSYNCED + b"after", "output": UNSYNCED,
                       "private/renamed": UNSYNCED,
                       "overwritten": OVERWRITE + contents("overwritten")[len(OVERWRITE):]}.items():
        assert (MOUNT / name).read_bytes() == data, name
    assert os.listdir(MOUNT / "private") == ["renamed"]
    assert (MOUNT / "private/renamed").stat().st_mode & 0o777 == 0o604
    assert stored_mount.session_of_mount() == client.known["session"]
    assert stored_mount.is_locked(fcntl.flock) and stored_mount.is_locked(fcntl.lockf)
    client.kill()
    stored_cluster.stop()


CHECKS = [journal_is_replayed, overwrite_is_logged]
