# SPDX-License-Identifier: Apache-2.0
"""Guarantees that depend on the kernel, with the known failures. No test relies on a race."""
import concurrent.futures
import contextlib
import os
import re

import pytest
from lab import sh

RUNNING = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
RECORD_BYTES = 9000  # two whole pages and a partial one


class Violation(AssertionError):
    """Only this counts as the known failure. Any other error fails the test."""


def guarantee(found, expected):
    if found != expected:
        raise Violation(f"expected {expected}, found {found}")


def known_failure(kernel, reason, condition=True):
    return pytest.param(kernel, marks=pytest.mark.xfail(
        condition, reason=reason, raises=Violation, strict=True))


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
    """Uses several files, so that one stall, which ends a lease, cannot hide a known failure."""
    clients = [mount(kernel), mount(kernel)]
    for name in ("one", "two", "three"):
        guarantee(append_in_turns(clients, name, flag_sets),
                  [(letter, RECORD_BYTES) for letter in "abcd"])


STALE_PAGES = "the kernel keeps appended pages at the offset that it assumed"
STALE_SIZE = "the kernel derives the size from the offset that it assumed"


@pytest.mark.parametrize("kernel", [known_failure("running", STALE_PAGES, RUNNING < (6, 6)),
                                    known_failure("6.1", STALE_PAGES)])
def test_a_descriptor_for_appending_and_reading_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_RDWR | os.O_APPEND])


@pytest.mark.parametrize("kernel", [known_failure("running", STALE_SIZE, RUNNING < (6, 6)),
                                    known_failure("6.1", STALE_SIZE)])
def test_a_reader_opened_after_the_writer_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_WRONLY | os.O_APPEND, os.O_RDONLY])


@pytest.mark.parametrize("kernel", [known_failure("running", STALE_SIZE)])
def test_a_reader_opened_before_the_writer_sees_all_records(mount, kernel):
    check_appends(mount, kernel, [os.O_RDONLY, os.O_WRONLY | os.O_APPEND])


@pytest.mark.parametrize("kernel", ["6.1", known_failure("64k", "libfuse limits it to 16 pages")])
def test_an_append_of_256_segments_is_one_request(mount, kernel):
    guarantee(min(mount(kernel).negotiated()["max_pages"], 256), 256)


SHORT_INIT = "the client ignores the flags of a FUSE_INIT without flags2"


@pytest.mark.parametrize("kernel", [known_failure("running", SHORT_INIT, RUNNING < (5, 17)),
                                    known_failure("6.1", SHORT_INIT, RUNNING < (5, 17)),
                                    known_failure("5.15", SHORT_INIT)])
def test_set_id_bits_stay_with_the_client_in_a_container(mount, kernel):
    modes = sh(f"""
        cd {mount(kernel, in_container=True).path}
        install -d -m 2770 -o 4000 -g 9000 team
        setpriv --reuid 4000 --regid 4000 --groups 9000 setfacl -m u:4001:rx team
        install -m 4755 /dev/null tool
        echo more >>tool
        stat --cached=never -c %a team tool""")
    guarantee(modes.split(), ["2770", "4755"])
