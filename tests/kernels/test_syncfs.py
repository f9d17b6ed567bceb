# SPDX-License-Identifier: Apache-2.0
"""syncfs waits until the mount's changes are durable, or the mount says why it does not."""
import concurrent.futures
import ctypes
import json
import mmap
import os
import struct
import tempfile
from pathlib import Path

import pytest
from journals import kill_with_damaged_journal
from lab import BUILD, sh, until
from test_restart import crash, stopped

LIBC = ctypes.CDLL(None)
DATA = b"d" * 100_000
HOLD_AT_FADVISE = -1
WITHOUT_HANDLES = ["setpriv", "--bounding-set=-dac_read_search"]


def figures(client):
    return json.loads(os.getxattr(client.path, "system.lumeofs.stats"))


def chunkd_stopped():
    return stopped(int(Path(os.environ["STATE"], "chunkd1.pid").read_text().split()[0]))


def in_thread(call, *arguments):
    return concurrent.futures.ThreadPoolExecutor(1).submit(call, *arguments)


def open_leased(client):
    """The write lease of the returned file lets writes return from memory."""
    file = open(client.path / "file", "w+b", buffering=0)
    file.write(DATA)
    os.fsync(file)
    return file


def assert_waits(client, file, call, meanwhile=lambda: None):
    file.write(DATA)  # for the lease
    with chunkd_stopped():
        in_thread(file.write, DATA).result(20)
        waiter = in_thread(call)
        until(lambda: figures(client)["waiting"])
        meanwhile()
        until(lambda: figures(client)["waiting"])
        assert not waiter.done()
    assert not waiter.result(170)
    assert figures(client)["dirty_bytes"] == 0


def has_private_directories(path):
    """Only there does a creation return before it is committed."""
    top, logged = tempfile.mkdtemp(dir=path), 0
    for name in range(50):
        os.mkdir(f"{top}/{name}")
        logged += json.loads(os.getxattr(path, "system.lumeofs.stats"))["changes_logged"]
    return logged > 0


@pytest.fixture(autouse=True)
def recovered_cluster():
    """After an outage, no mount has private directories until the leader hears of a chunkd."""
    until(lambda: has_private_directories(os.environ["MOUNT"]))


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_syncfs_waits_through_a_crash_and_after_an_upgrade(mount, kernel):
    client = mount(kernel)
    with open_leased(client) as file:
        def syncfs():
            return LIBC.syncfs(file.fileno())

        assert_waits(client, file, syncfs, lambda: crash(client))
        assert_waits(client, file, syncfs)
        sh(f"{BUILD}/bin/lumeofs upgrade mount {client.path}")
        assert_waits(client, file, syncfs)
    assert figures(client)["ignores_syncfs"] is None
    until(lambda: has_private_directories(client.path))


@pytest.mark.parametrize("kernel", ["running"])
def test_syncfs_waits_for_a_bind_mount_that_has_outlived_the_original(mount, kernel):
    client = mount(kernel)
    original, client.path = client.path, Path(tempfile.mkdtemp(dir=client.path.parent))
    sh(f"mount --bind {original} {client.path}; umount --internal-only {original}")
    try:
        with open_leased(client) as file:
            crash(client)  # its successor must find the mount
            assert_waits(client, file, lambda: LIBC.syncfs(file.fileno()))
        assert figures(client)["ignores_syncfs"] is None
    finally:
        sh(f"mount --bind {client.path} {original}; umount --internal-only -l {client.path}")
        client.path = original


def test_the_kernels_own_request_runs_the_barrier(mount):
    client = mount("7.4")
    assert client.negotiated()["flags2"] & 1 << 12
    assert not mount("7.4", options="nosyncfs").negotiated()["flags2"] & 1 << 12
    root = os.open(client.path, os.O_RDONLY)
    with open_leased(client) as file:
        assert_waits(client, file, lambda: os.fsync(root))  # see feigned_kernel.c
    os.close(root)


@pytest.mark.parametrize("kernel", ["running"])
def test_with_nosyncfs_it_does_not_wait(mount, kernel):
    client = mount(kernel, options="nosyncfs")
    with open_leased(client) as file, chunkd_stopped():
        file.write(DATA)
        assert in_thread(LIBC.syncfs, file.fileno()).result(170) == 0
    assert "nosyncfs" in figures(client)["ignores_syncfs"]
    until(lambda: has_private_directories(client.path))
    assert "do not wait" not in client.log.read_text()


@pytest.mark.parametrize("kernel", ["running"])
@pytest.mark.parametrize("options", ["", "sole_writer"])
def test_without_a_trigger_private_directories_need_an_option(mount, kernel, options):
    client = mount(kernel, options=options, wrapper=WITHOUT_HANDLES)
    client.await_log("do not wait for this mount, because it cannot open its own files by handle")
    assert "by handle" in figures(client)["ignores_syncfs"]
    sh(f"cat {client.path}/.lumeofs/mount", "^syncfs does not wait: .*by handle")
    until(lambda: "by handle" in sh(f"{BUILD}/bin/lumeofs client list --dir $STATE"))
    assert has_private_directories(client.path) == bool(options)


@pytest.mark.parametrize("kernel", ["running"])
def test_changes_are_committed_while_an_arming_is_late(mount, workplace, kernel):
    library, point = workplace / "trigger_points.so", workplace / "point"
    sh(f"cc -shared -fPIC -o {library} {Path(__file__).parent}/trigger_points.c")
    point.write_bytes(struct.pack("5i", HOLD_AT_FADVISE, 0, 0, 0, 0))
    client = mount(kernel, preload=library, wrapper=["env", f"TRIGGER_POINT={point}"])
    with open_leased(client) as file:
        try:
            file.write(DATA)
            assert figures(client)["dirty_bytes"] == 0
            assert not has_private_directories(client.path)
        finally:
            with open(point, "r+b") as step:
                step.write(bytes(20))
        until(lambda: file.write(DATA) and figures(client)["dirty_bytes"])
        assert_waits(client, file, lambda: LIBC.syncfs(file.fileno()))


@pytest.mark.parametrize("kernel", ["running"])
def test_stores_into_a_mapping_are_synced(mount, kernel):
    client = mount(kernel)
    with open_leased(client) as file, mmap.mmap(file.fileno(), 0) as mapping:
        mapping[0] = ord("m")
        with chunkd_stopped():
            waiter = in_thread(LIBC.syncfs, file.fileno())
            until(lambda: figures(client)["waiting"])
            assert not waiter.done()
        assert waiter.result(170) == 0


@pytest.mark.parametrize("kernel", ["running"])
def test_syncfs_leaves_a_loss_for_lumeofs_sync_to_report(mount, kernel):
    client = mount(kernel, options="on_loss=continue")
    file = open_leased(client)
    with chunkd_stopped():
        file.write(DATA)
        crash(client, kill_with_damaged_journal)
    LIBC.syncfs(file.fileno())
    with pytest.raises(OSError):
        file.close()
    sh(f"{BUILD}/bin/lumeofs sync {client.path}", "were lost", 1)
    sh(f"{BUILD}/bin/lumeofs sync {client.path}")


@pytest.mark.parametrize("kernel", ["running"])
def test_remounts_work_while_a_trigger_is_armed(mount, kernel):
    client = mount(kernel)
    client.await_trial()
    for flags in ("ro", "rw,sync", "async"):
        sh(f"{BUILD}/bin/lumeofs-fuse any {client.path} -o remount,{flags}")
        sh(f"echo 1 > {client.path}/file; sync -f {client.path}" if flags != "ro" else "true")
    with open_leased(client) as file:
        assert_waits(client, file, lambda: LIBC.syncfs(file.fileno()))
    assert "do not wait" not in client.log.read_text()
