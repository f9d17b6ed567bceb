# SPDX-License-Identifier: Apache-2.0
"""Requests that a killed client had read get their replies, also if the kernel cannot resend."""
import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import json
import mmap
import os
import re
import signal
import threading
import time
from pathlib import Path

import pytest
from journals import kill_plainly, kill_with_damaged_journal
from lab import BUILD, sh, until

CONTENT = b"c" * 8192
MNT_FORCE_AND_DETACH = 3
with_each_kill = pytest.mark.parametrize("kill", [kill_plainly, kill_with_damaged_journal])


@contextlib.contextmanager
def stopped(pid):
    """No process may start meanwhile: it would close our files, and that waits for the cluster."""
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def await_earlier_requests(client):
    os.getxattr(client.path, "system.lumeofs.stats")


def children_of(client):
    children = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            state, parent = stat.read_bytes().rsplit(b")", 1)[1].split()[:2]
            if int(parent) == client.process.pid and state != b"Z":  # its trigger may keep it
                children.append(int(stat.parent.name))
    return children


def kill_client(client, kill=kill_plainly):
    restarts = client.log.read_text().count("and is restarted")
    for child in children_of(client):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            kill(child)
    until(lambda: client.process.poll() is not None or
          client.log.read_text().count("and is restarted") > restarts)


def crash(client, kill=kill_plainly):
    kill_client(client, kill)
    await_earlier_requests(client)


def watches_device(client):
    """False once the client has stopped serving."""
    fds = Path(f"/proc/{children_of(client)[0]}/fd")
    devices, watched = set(), set()
    for fd in fds.iterdir():
        with contextlib.suppress(FileNotFoundError):
            if os.readlink(fd) == "/dev/fuse":
                devices.add(fd.name)
            watched.update(re.findall(r"tfd: +(\d+)", (fds / "../fdinfo" / fd.name).read_text()))
    return bool(devices & watched)


def blocked(client, call, *arguments):
    """Returns the future of a call, once the client has read its request."""
    pool = concurrent.futures.ThreadPoolExecutor(1)
    wchan = Path(f"/proc/self/task/{pool.submit(threading.get_native_id).result()}/wchan")
    future = pool.submit(call, *arguments)
    until(lambda: re.search("request_wait|fuse|folio", wchan.read_text()))
    await_earlier_requests(client)
    return future


def open_synced(path):
    file = open(path, "w+b", buffering=0)
    file.write(CONTENT)
    os.fsync(file)
    return file


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_a_lock_waiter_survives_an_upgrade_and_crashes(mount, kernel):
    client, other = mount(kernel), mount(kernel)
    with open_synced(other.path / "lock") as held, open(client.path / "lock") as wanted:
        fcntl.flock(held, fcntl.LOCK_EX)
        waiter = blocked(client, fcntl.flock, wanted, fcntl.LOCK_EX)
        sh(f"{BUILD}/bin/lumeofs upgrade mount {client.path}")
        crash(client)
        crash(client, kill_with_damaged_journal)
        crash(client)
        assert not waiter.done()
        fcntl.flock(held, fcntl.LOCK_UN)
        waiter.result(170)


@pytest.mark.parametrize("kernel", ["running"])
def test_a_renamed_snapshot_directory_survives_upgrades_and_crashes(mount, kernel):
    client = mount(kernel, options="snapdir=.old")
    upgrade = f"{BUILD}/bin/lumeofs upgrade mount {client.path}"
    sh(f"cd {client.path}; echo 1 > file; mkdir .old/first")

    def check(name, home):
        """The home's own .snap is an ordinary directory."""
        sh(f"""cd {client.path}; mkdir -p {home}/.snap/system; echo 2 > {home}/.snap/system/file
               ls {name} {home}/{name}; cat {name}/first/file; rm -r {home}; sync .""",
           rf"\A{re.escape(name)}:\nfirst\n\n{home}/{re.escape(name)}:\n1\n\Z")

    check(".old", "a")
    sh(upgrade)
    check(".old", "b")
    crash(client)
    check(".old", "c")
    sh(f"{upgrade} --options snapdir=.new")
    check(".new", "d")
    assert not (client.path / ".old").exists()
    crash(client, kill_with_damaged_journal)
    check(".new", "e")
    sh(f"rmdir {client.path}/.new/first")


@pytest.mark.parametrize("kernel", ["running", "6.1"])
@with_each_kill
def test_queries_and_pages_continue_and_changes_need_the_journal(mount, kernel, kill):
    client = mount(kernel)
    metad = int(Path(os.environ["STATE"], "metad1.pid").read_text().split()[0])
    read, changed, mapped = (open_synced(client.path / name) for name in ("r", "c", "m"))
    with read, changed:
        with mmap.mmap(mapped.fileno(), 0) as mapping:
            sh(f"{BUILD}/bin/lumeofs sync {client.path}")
            os.posix_fadvise(read.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            mapping[0] = ord("m")
            with stopped(metad):
                crash(client, kill)  # the next client cannot attach, so all requests wait
                query = blocked(client, os.pread, read.fileno(), 9000, 0)
                change = blocked(client, os.utime, changed.fileno(), (1, 1))
                write_back = blocked(client, os.fsync, mapped)
                crash(client, kill)
            write_back.result(170)
        mapped.close()
        assert query.result(170) == CONTENT
        if kill is kill_plainly:
            change.result(170)
            assert os.fstat(changed.fileno()).st_mtime == 1
        else:
            assert change.exception(170).errno == errno.EIO
    assert (mount(kernel).path / "m").read_bytes() == b"m" + CONTENT[1:]


def crash_under_write(client, flags, kill):
    """Returns a file with unsynced data, and the future of a further write."""
    metad = int(Path(os.environ["STATE"], "metad1.pid").read_text().split()[0])
    file = os.open(client.path / "new", os.O_WRONLY | os.O_CREAT | flags)
    os.write(file, CONTENT)
    with stopped(metad):
        write = blocked(client, os.pwritev, file, [CONTENT], len(CONTENT), os.RWF_SYNC)
        crash(client, kill)
    return file, write


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_an_append_in_progress_takes_effect_once(mount, kernel):
    client = mount(kernel)
    file, write = crash_under_write(client, os.O_APPEND, kill_plainly)
    assert write.result(170) == len(CONTENT)
    os.close(file)
    assert (mount(kernel).path / "new").read_bytes() == 2 * CONTENT
    sh(f"{BUILD}/bin/lumeofs sync {client.path}")


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_a_write_that_the_restart_fails_reports_the_loss(mount, kernel):
    client = mount(kernel)
    (client.path / "old").touch()
    file, write = crash_under_write(client, 0, kill_with_damaged_journal)
    assert write.exception(170).errno == errno.EIO
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        os.close(file)
    os.rename(client.path / "old", client.path / "moved")
    sh(f"{BUILD}/bin/lumeofs sync {client.path}", "were lost", 1)


@pytest.mark.parametrize("kernel", ["running", "6.1"])
@pytest.mark.parametrize("stop", ["SIGTERM", "umount -f"])
def test_a_crash_during_a_stop_loses_nothing(mount, kernel, stop):
    client = mount(kernel)
    metad = int(Path(os.environ["STATE"], "metad1.pid").read_text().split()[0])
    file = open_synced(client.path / "file")
    with stopped(metad):
        file.write(CONTENT)
        if stop == "SIGTERM":
            client.process.terminate()
        else:
            assert ctypes.CDLL(None).umount2(bytes(client.path), MNT_FORCE_AND_DETACH) == 0
        until(lambda: not watches_device(client))
        kill_client(client)
    assert client.process.wait(170) == 0
    with contextlib.suppress(OSError):
        file.close()
    assert str(client.path) not in Path("/proc/self/mountinfo").read_text()
    assert (mount(kernel).path / "file").read_bytes() == 2 * CONTENT


@pytest.fixture(scope="session")
def crash_points(workplace):
    library = workplace / "crash_points.so"
    sh(f"""cc -shared -fPIC '-DMARKS="{workplace}"' -o {library} """
       f"{Path(__file__).parent}/crash_points.c")
    return library


def result_of(client, call, *arguments):
    """No signal ends a stranded request, so a timeout aborts the connection."""
    future = concurrent.futures.ThreadPoolExecutor(1).submit(call, *arguments)
    if concurrent.futures.wait([future], 120).not_done:
        client.process.kill()
        pytest.fail("the request has got no reply")
    return future.result()


@pytest.mark.parametrize("kernel", ["running", "6.1"])
@pytest.mark.parametrize("death", ["exit", "fault"])
def test_a_request_that_a_dying_client_reads_is_answered(mount, crash_points, kernel, death):
    client = mount(kernel, preload=crash_points)
    client.await_log("is mounted on")
    await_earlier_requests(client)
    mark = crash_points.with_name(death)
    mark.touch()
    while mark.exists():
        result_of(client, await_earlier_requests, client)
    client.await_log("and is restarted")


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_a_directory_replaced_across_a_crash_can_be_restored(mount, crash_points, kernel):
    client = mount(kernel, preload=crash_points)
    lumeofs, target = f"{BUILD}/bin/lumeofs", client.path / "target"
    sh(f"cd {client.path}; {lumeofs} trash time . 1h; mkdir source target; {lumeofs} sync .")
    held = os.open(target, os.O_PATH)
    try:
        mark = crash_points.with_name(f"node-{os.fstat(held).st_ino}")
        mark.touch()
        time.sleep(0.1)  # Linux 6.1 looks the target up only once its 50 ms have passed
        result_of(client, os.rename, client.path / "source", target)
        assert not mark.exists()
        sh(f"""cd {client.path}; mv target source; {lumeofs} sync .; {lumeofs} trash restore target
               touch target/file""")
        assert os.listdir(target) == ["file"]
    finally:
        os.close(held)


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_an_upgrade_is_answered_if_its_clients_die(mount, crash_points, kernel):
    def upgrade(victims, status):
        mark = crash_points.with_name(victims)
        mark.touch()
        try:
            command = f"{BUILD}/bin/lumeofs upgrade mount {client.path} --json"
            return json.loads(result_of(client, sh, command, "", status))["items"][0]
        finally:
            mark.unlink()

    client = mount(kernel, preload=crash_points)
    assert upgrade("old", 0).keys() == {"mount", "release", "pause_ms"}
    assert "and is restarted" not in client.log.read_text()
    assert upgrade("both", 1)["error"] == os.strerror(errno.EIO)
    client.await_log("and is restarted")
