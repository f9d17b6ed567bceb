# SPDX-License-Identifier: Apache-2.0
"""S3 gateways in a Lab, and a small client that neither retries nor normalises keys."""
import hashlib
import hmac
import http.client
import os
import re
import socket
import subprocess
import time
from collections.abc import Iterable, Mapping
from typing import NamedTuple
from urllib.parse import quote
from xml.etree import ElementTree

import polling
from lab import sh, until

Fields = Mapping[str, object] | None


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def texts(self, path: str) -> list[str]:
        pattern = "/".join("{*}" + name for name in path.split("/"))
        return [one.text or "" for one in ElementTree.fromstring(self.body).iterfind(pattern)]


def start_gateway(port: int, *options: str) -> subprocess.Popen[bytes]:
    key = f"/etc/lumeofs/s3-{port}.key"
    if not os.path.exists(key):
        sh(f"umask 077; lumeofs token create --name gateway{port} --gateway > {key}")
    with open(f"/var/log/lumeofs/s3-{port}.log", "ab") as log:
        process = subprocess.Popen(["lumeofs-s3", "--metads", os.environ["LUMEOFS_METADS"],
                                    "--listen", f"127.0.0.1:{port}", "--key", key, *options],
                                   stderr=log, start_new_session=True)
    until(lambda: socket.create_connection(("127.0.0.1", port))).close()
    return process


def create_access_key(options: str) -> tuple[str, str]:
    found = dict(re.findall(r"AWS_(\w+)=(\S+)", sh(f"lumeofs token create --s3 {options}")))
    return found["ACCESS_KEY_ID"], found["SECRET_ACCESS_KEY"]


def loopback_bytes() -> int:
    with open("/proc/net/dev", encoding="ascii") as counters:
        return int(counters.read().split("lo:")[1].split()[0])


def response_on(connection: socket.socket, method: str = "GET") -> http.client.HTTPResponse:
    response = http.client.HTTPResponse(connection, method=method)
    response.begin()
    return response


def part_list(etags: Mapping[int, str]) -> bytes:
    parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
                    for number, etag in sorted(etags.items()))
    return f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()


class Client(NamedTuple):
    port: int
    key: tuple[str, str]

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=150)

    def sign(self, method: str, path: str, size: int = 0, query: Fields = None,
             headers: Fields = None) -> bytes:
        """The request up to its body."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        fields = sorted({"host": f"127.0.0.1:{self.port}", "x-amz-date": now,
                         "x-amz-content-sha256": "UNSIGNED-PAYLOAD", **(headers or {})}.items())
        names = ";".join(name for name, _ in fields)
        lines = [f"{name}:{value}" for name, value in fields]
        uri = quote("/" + path)
        arguments = "&".join(f"{name}={quote(str(value), '')}"
                             for name, value in sorted((query or {}).items()))
        canonical = "\n".join([method, uri, arguments, *lines, "", names, "UNSIGNED-PAYLOAD"])
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        subject = ["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()]
        signature = f"AWS4{self.key[1]}".encode()
        for text in [*scope.split("/"), "\n".join(subject)]:
            signature = hmac.digest(signature, text.encode(), "sha256")
        return "\r\n".join([
            f"{method} {uri}{'?' if arguments else ''}{arguments} HTTP/1.1", *lines,
            f"content-length: {size}",
            f"authorization: AWS4-HMAC-SHA256 Credential={self.key[0]}/{scope}, "
            f"SignedHeaders={names}, Signature={signature.hex()}", "", ""]).encode()

    def call(self, method: str, path: str, body: bytes = b"", query: Fields = None,
             headers: Fields = None, expect: Iterable[int] = (200, 204)) -> Answer:
        polling.check_request(method, path)
        with self.connect() as connection:
            connection.sendall(self.sign(method, path, len(body), query, headers) + body)
            with response_on(connection, method) as response:
                answer = Answer(response.status, response.headers, response.read())
        assert answer.status in expect, (method, path[:99], answer.status, answer.body[:400])
        assert answer.status != 200 or not re.match(rb"<\?xml.*\s*<Error>", answer.body), answer
        return answer

    def start_upload(self, path: str, headers: Fields = None) -> str:
        return self.call("POST", path, b"", {"uploads": ""}, headers).texts("UploadId")[0]

    def put_part(self, path: str, upload: str, number: int, body: bytes) -> str:
        query = {"uploadId": upload, "partNumber": number}
        return str(self.call("PUT", path, body, query).headers["ETag"])

    def complete(self, path: str, upload: str, etags: Mapping[int, str], headers: Fields = None,
                 expect: Iterable[int] = (200,)) -> Answer:
        return self.call("POST", path, part_list(etags), {"uploadId": upload}, headers, expect)
