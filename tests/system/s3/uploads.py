# SPDX-License-Identifier: Apache-2.0
"""Steps of `run`: uploads during a stall of the cluster, and in a copy of their bucket."""
import base64
import hmac
import json
import random
import select

from gateways import response_on
from lab import sh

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
