# SPDX-License-Identifier: Apache-2.0
"""Guarantees that depend on the kernel."""
import concurrent.futures
import contextlib
import errno
import mmap
import os
import re
import shutil
import subprocess

import pytest
from lab import sh, until

RECORD_BYTES = 9000  # two whole pages and a partial one


def append_in_turns(clients, name, flag_sets):
    """Each client opens one file with the flag sets in order. Then they append a, b, c and d in
    turns. Returns what the last writer reads, as (letter, count) for each run of a letter."""
    with contextlib.ExitStack() as stack:
        hosts = []
        for client in clients:
            fds = {flags: os.open(client.path / name, flags | os.O_CREAT) for flags in flag_sets}
            for fd in fds.values():
                stack.callback(os.close, fd)
            # A client delays a recall while its last writer is in a write, on whichever mount.
            thread = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
            writer, = (fd for flags, fd in fds.items() if flags & os.O_APPEND)
            reader, = (fd for flags, fd in fds.items() if not flags & os.O_WRONLY)
            hosts.append((thread, writer, reader))
        for letter, (thread, writer, _) in zip((b"a", b"b", b"c", b"d"), hosts * 2):
            assert thread.submit(os.write, writer, letter * RECORD_BYTES).result() == RECORD_BYTES
        content = os.pread(hosts[-1][2], 1 << 20, 0)
    return [(run[1], len(run[0])) for run in re.finditer(r"(.)\1*", content.decode(), re.S)]


def check_appends(mount, kernel, flag_sets):
    """Uses several files, so that one stall, which ends a lease, cannot hide a fault."""
    clients = [mount(kernel), mount(kernel)]
    for name in ("one", "two", "three"):
        assert append_in_turns(clients, name, flag_sets) == [(one, RECORD_BYTES) for one in "abcd"]


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_a_descriptor_for_appending_and_reading_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_RDWR | os.O_APPEND])


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_a_reader_opened_after_the_writer_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_WRONLY | os.O_APPEND, os.O_RDONLY])


@pytest.mark.parametrize("kernel", ["running"])
def test_a_reader_opened_before_the_writer_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_RDONLY, os.O_WRONLY | os.O_APPEND])


@pytest.mark.parametrize("kernel", ["6.1", "64k"])
def test_an_append_of_256_segments_is_one_request(mount, kernel):
    assert mount(kernel).negotiated()["max_pages"] >= 256


@pytest.mark.parametrize("kernel", ["running", "6.1", "5.15"])
def test_set_id_bits_stay_with_the_client_in_a_container(mount, kernel):
    modes = sh(f"""
        cd {mount(kernel, in_container=True).path}
        install -d -m 2770 -o 4000 -g 9000 team
        setpriv --reuid 4000 --regid 4000 --groups 9000 setfacl -m u:4001:rx team
        install -m 4755 /dev/null tool
        echo more >>tool
        stat --cached=never -c %a team tool""")
    assert modes.split() == ["2770", "4755"]


@pytest.mark.parametrize("kernel", ["running", "6.1"])
def test_simultaneous_appends_stay_whole(mount, kernel):
    paths, count = [mount(kernel).path / "log" for _ in range(2)], 100

    def append(host):
        with open(paths[host], "a+b", buffering=0) as log:
            for number in range(count):
                log.write(bytes([host * count + number]) * RECORD_BYTES)

    with concurrent.futures.ThreadPoolExecutor(2) as threads:
        list(threads.map(append, range(2)))
    data = paths[0].read_bytes()
    records = [set(data[at:at + RECORD_BYTES]) for at in range(0, len(data), RECORD_BYTES)]
    assert sorted(map(list, records)) == [[number] for number in range(2 * count)]


@pytest.mark.parametrize("kernel", ["running"])
def test_sendfile_follows_another_host(mount, kernel):
    here, there = (mount(kernel).path / "stream" for _ in range(2))
    with open(there, "ab", buffering=0) as writer, open(here, "rb") as reader, \
            open(os.memfd_create("sent"), "rb") as sent:
        for offset in (0, 5000):
            writer.write(b"x" * 5000)
            until(lambda: os.sendfile(sent.fileno(), reader.fileno(), offset, 9000))
        assert os.pread(sent.fileno(), 20_000, 0) == b"x" * 10_000


@pytest.mark.parametrize("kernel", ["running"])
def test_a_time_set_after_a_store_stays(mount, kernel):
    path = mount(kernel).path / "copy"
    with open(path, "w+b") as file:
        file.truncate(RECORD_BYTES)
        with mmap.mmap(file.fileno(), 0) as mapping:
            mapping[:] = b"x" * RECORD_BYTES
            os.utime(file.fileno(), (10**9, 10**9))
    assert (path.stat().st_mtime, path.read_bytes()) == (10**9, b"x" * RECORD_BYTES)


@pytest.mark.parametrize("kernel", ["running"])
def test_a_program_is_executed_or_written_but_not_both(mount, kernel):
    here, there = (mount(kernel).path / "cat" for _ in range(2))

    def busy():
        return pytest.raises(OSError, match=os.strerror(errno.ETXTBSY))

    shutil.copy("/bin/cat", there)
    with subprocess.Popen([here], stdin=subprocess.PIPE) as program:
        with busy():
            there.write_bytes(b"")
        with busy():
            os.truncate(there, 0)
    assert program.returncode == 0
    with open(there, "ab"), busy():
        subprocess.call([here, os.devnull])
    assert subprocess.call([here, os.devnull]) == 0
