# SPDX-License-Identifier: Apache-2.0
"""Steps of `run`: uploads during a stall of the cluster, and in a copy of their bucket."""
import base64
import hmac
import json
import os
import random
import re
import select
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from gateways import response_on
from lab import sh, until

PART = 5 << 20


def a_form_waits_for_the_cluster(s):
    data = random.randbytes(9000)
    policy = base64.b64encode(json.dumps({
        "expiration": "2999-01-01T00:00:00Z",
        "conditions": [{"bucket": s.bucket}, {"key": "f"}]}).encode())
    signature = base64.b64encode(hmac.digest(s.one.key[1].encode(), policy, "sha1"))
    fields = {b"key": b"f", b"AWSAccessKeyId": s.one.key[0].encode(), b"policy": policy,
              b"signature": signature, b"file": data}
    body = b"".join(b'--edge\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % field
                    for field in fields.items()) + b"--edge--\r\n"
    metads = " ".join(str(s.lab.running[f"master-{number}"].pid) for number in (1, 2, 3))
    with s.one.connect() as connection:
        sh(f"kill -STOP {metads}")
        try:
            connection.sendall(f"POST /{s.bucket} HTTP/1.1\r\nhost: s3\r\n"
                               "content-type: multipart/form-data; boundary=edge\r\n"
                               f"content-length: {len(body)}\r\n\r\n".encode() + body)
            select.select([connection], [], [], 22)  # beyond the deadline of a form's fields
        finally:
            sh(f"kill -CONT {metads}")
        status = response_on(connection).status
    s.lab.wait_until_stable(3)
    if status != 503:  # a slow election may have used up the request's 30 s
        assert status == 204
        s.has(data)


def a_copied_upload_lists_only_usable_parts(s):
    parts = {1: random.randbytes(PART), 2: random.randbytes(PART)}
    upload = s.one.start_upload(s.key)
    s.one.put_part(s.key, upload, 1, parts[1])
    sh(f"lumeofs clone -r /buckets/{s.bucket} /buckets/{s.bucket}-clone")
    key, query = s.bucket + "-clone/f", {"uploadId": upload}
    assert s.one.call("GET", s.key, query=query).texts("Part/PartNumber") == ["1"]
    assert s.one.call("GET", key, query=query).texts("Part/PartNumber") == []
    s.one.complete(key, upload, {number: s.one.put_part(key, upload, number, data)
                                 for number, data in parts.items()})
    assert s.two.call("GET", key).body == parts[1] + parts[2]


def mark_as_lost(path):
    """An evicted mount loses a write that would have changed nothing."""
    sh("mkdir -p evicted")
    guard = subprocess.Popen(["lumeofs-fuse", os.environ["LUMEOFS_METADS"], "evicted", "-f"])
    until(lambda: os.path.ismount("evicted"))
    client = int(sh(f"pgrep --parent {guard.pid}"))
    session = re.search(r"session (\d+)", Path("evicted/.lumeofs/mount").read_text())[1]
    # It starts now, because a new process would flush the descriptor that it inherits.
    evictor = subprocess.Popen(f"read go; lumeofs client evict {session}", shell=True,
                               stdin=subprocess.PIPE)
    file = os.open(f"evicted/{path}", os.O_RDWR)
    os.pwrite(file, os.pread(file, 1, 0), 0)
    os.kill(client, signal.SIGSTOP)
    evictor.communicate(b"\n", 60)
    os.kill(client, signal.SIGCONT)
    with suppress(OSError):
        os.close(file)
    sh("umount --internal-only evicted")
    guard.wait(60)
    sh(f"lumeofs file info /{path}", "has lost data")
    sh("rm -r mnt/lost+found-0")


def a_marked_file_is_not_copied_but_finished_parts_are(s):
    data = random.randbytes(PART)
    upload = s.one.start_upload(s.key)
    etag = s.one.put_part(s.key, upload, 1, data)
    mark_as_lost(sh(f"cd mnt; find buckets -path '*{upload}*' -name data").strip())
    s.one.complete(s.key, upload, {1: etag})
    s.has(data)
    s.one.call("PUT", s.key, data[:9000])  # too small for its chunk to be shared
    mark_as_lost(f"buckets/{s.key}")
    s.one.call("PUT", s.bucket + "/copy", headers={"x-amz-copy-source": s.key}, expect=[500])
    assert not (s.dir / "copy").exists()
    upload = s.one.start_upload(s.bucket + "/copy")
    s.one.call("PUT", f"{s.bucket}/copy", b"", {"partNumber": 1, "uploadId": upload},
               headers={"x-amz-copy-source": s.key}, expect=[500])
