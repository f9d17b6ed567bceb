# SPDX-License-Identifier: Apache-2.0
"""The client takes the paths of other kernels when they are feigned, and conforms on them."""
import json
import os
import subprocess

import pytest
from lab import BUILD, TOP, sh, until

FUSE_INIT_EXT = 1 << 30
FUSE_HEADERS_BYTES = 4096
# Without direct mappings, writes go through the kernel's pages. Without expiry, names time out.
# append/readers_follow is left to QEMU: it asks uname(2) which guarantee it may expect.
BEFORE_6_4 = ["append/several", "append/with_", "append/two_", "append/append_",
              "mmap/", "direct/", "two_mounts/", "second/coherence", "lfsx/two_mounts/"]
CONFORMANCE = {
    "6.1": BEFORE_6_4,
    # The flags for set-ID bits come in a shorter FUSE_INIT.
    "5.15": ["attr/", "umask/", "two_mounts/appends_", "two_mounts/written_is_read"],
    # libfuse sizes its buffers and requests differently.
    "64k": ["append/several", "direct/", "open/vectors", "mmap/shared", "lfsx/all/"],
}


def assert_old_kernel_noticed(client):
    assert client.negotiated()["flags2"] == 0
    client.await_log("no cache invalidation: names are cached for 50 ms")


def assert_feigned(kernel, client):
    init = client.negotiated()
    if kernel == "6.1":
        assert init["minor"] == 37
        assert_old_kernel_noticed(client)
    elif kernel == "5.15":
        assert (init["minor"], init["request_bytes"]) == (34, 56)
        assert not init["flags"] & FUSE_INIT_EXT
        assert_old_kernel_noticed(client)
    else:
        assert init["page_bytes"] == 65536


@pytest.mark.parametrize("kernel", CONFORMANCE)
def test_conformance(mount, kernel):
    first, second = mount(kernel), mount(kernel)
    assert_feigned(kernel, first)
    assert_feigned(kernel, second)
    sh(f"cat {first.path}/.lumeofs/mount", sees="session")
    assert subprocess.call([f"{TOP}/tests/posix/run", "--ci", "--second", second.path, first.path,
                            *CONFORMANCE[kernel]]) == 0


def test_writes_fit_the_buffer_with_large_pages(mount):
    client = mount("64k")
    assert_feigned("64k", client)
    init = client.negotiated()
    assert init["max_write"] + FUSE_HEADERS_BYTES <= init["buffer_bytes"]
    data = b"".join(b"%d\n" % number for number in range(500_000))
    (client.path / "data").write_bytes(data)
    assert (mount("64k").path / "data").read_bytes() == data


def test_the_client_list_shows_which_mounts_survive_a_crash(mount):
    release = os.uname().release
    expected = {(str(mount("6.1").path), release, True),
                (str(mount("running").path), release, True),
                (str(mount("running", options="norestart").path), release, False)}

    def listed():
        answer = sh(f"{BUILD}/bin/lumeofs client list --json --dir $STATE")
        return {(one["mount"], one["kernel"], one["restarts_after_crash"])
                for one in json.loads(answer)["items"]}

    until(lambda: expected <= listed())
