# SPDX-License-Identifier: Apache-2.0
"""HTTP semantics of RFC 9110 and 9112, as the metad on this host serves them."""
import http.client
import os
from pathlib import Path

from lab import sh

FILE = "/api/v1/files/conditional"
DATE, EARLIER = "Sun, 06 Nov 1994 08:49:37 GMT", "Sun, 06 Nov 1994 08:49:36 GMT"


def begin(method, *fields, path=FILE, length=10):
    connection = http.client.HTTPConnection("127.0.0.1", 9000, timeout=60)
    connection.putrequest(method, path)
    for field in fields:
        connection.putheader(*field.split(": ", 1))
    if method == "PUT":
        connection.putheader("Content-Length", str(length))
    connection.endheaders()
    return connection


def expect(status, method, *fields, path=FILE):
    connection = begin(method, *fields, path=path)
    if method == "PUT" and status != 412:  # a false condition is reported before the body
        connection.send(b"0123456789")
    response = connection.getresponse()
    response.read()
    connection.close()
    assert response.status == status, (method, fields, path, response.status)
    return response.headers


def conditional_reads():
    sh("echo 123456789 >mnt/conditional; touch -d @784111777 mnt/conditional; lumeofs sync mnt")
    headers = expect(200, "HEAD", "Range: bytes=0-1")
    tag = headers["ETag"]
    assert headers["Last-Modified"] == DATE
    for status, *fields in (
            (206, f"If-Match: {tag}", "Range: bytes=0-1"),
            (206, "Range: bytes=-5"),
            (200, "If-Match: *"),
            (200, f'If-Match: "a,b", {tag}'),
            (200, 'If-Match: "other"', f"If-Match: {tag}"),
            (412, f"If-Match: W/{tag}"),
            (412, "If-Match: "),
            (412, 'If-Match: "other"', f"If-None-Match: {tag}"),
            (304, f"If-None-Match: W/{tag}"),
            (304, "If-None-Match: *", "Range: bytes=99-"),
            (200, 'If-None-Match: "other"', f"If-Modified-Since: {DATE}"),
            (304, f"If-Modified-Since: {DATE}"),
            (304, "If-Modified-Since: Sunday, 06-Nov-94 08:49:37 GMT"),
            (304, "If-Modified-Since: Sun Nov  6 08:49:37 1994"),
            (200, f"If-Modified-Since: {EARLIER}"),
            (200, "If-Modified-Since: tomorrow"),
            (200, f"If-Unmodified-Since: {DATE}"),
            (412, f"If-Unmodified-Since: {EARLIER}"),
            (200, f"If-Unmodified-Since: {EARLIER}", f"If-Match: {tag}"),
            (206, f"If-Range: {tag}", "Range: bytes=0-1"),
            (200, f"If-Range: W/{tag}", "Range: bytes=0-1"),
            (200, f"If-Range: {DATE}", "Range: bytes=0-1")):
        expect(status, "GET", *fields)
    expect(404, "GET", "If-Match: *", path=FILE + "-absent")
    for path in ("/api/v1/files/", FILE + "?stat", "/api/v1/nodes"):
        expect(412, "GET", 'If-Match: "other"', path=path)
    os.remove("mnt/conditional")


def conditional_changes():
    expect(412, "PUT", "If-Match: *")
    expect(404, "DELETE", "If-Match: *")
    tag = expect(201, "PUT", "If-None-Match: *")["ETag"]
    for method in ("PUT", "DELETE"):
        for field in (f"If-None-Match: {tag}", f"If-None-Match: W/{tag}", "If-None-Match: *",
                      'If-Match: "other"', f"If-Unmodified-Since: {DATE}"):
            expect(412, method, field)
    expect(400, "PUT", "Content-Range: bytes 0-9/20")

    for length in (10, 5000):  # the smaller body travels with its commit
        slow = begin("PUT", f"If-Match: {tag}", "Expect: 100-continue", length=length)
        assert slow.sock.recv(99) == b"HTTP/1.1 100 Continue\r\n\r\n"  # its condition holds so far
        tag = expect(204, "PUT", f"If-Match: {tag}")["ETag"]
        slow.send(b"x" * length)
        assert slow.getresponse().status == 412
        assert Path("mnt/conditional").read_text() == "0123456789"
    expect(204, "DELETE", f"If-Match: {tag}")


def request_forms():
    sh("mkdir 'mnt/a b' mnt/c+d; lumeofs sync mnt")
    expect(200, "GET", path="/api/v1/dirstat?path=%2Fa+b")
    expect(200, "GET", path="/api/v1/dirstat?path=/c%2Bd")
    expect(200, "GET", path="/api/v1/files/c+d")
    sh("curl -s -X PUT 'localhost:9000/api/v1/policy?path=/a+b&policy=ec:2+1'", r"ec:2\+1")
    expect(200, "GET", path="http://127.0.0.1:9000/api/v1/health")
    sh("curl -s --request-target http://other.test/api/v1/health localhost:9000", "wrong_host")
    for path, allowed in ((FILE, "GET, HEAD, PUT, DELETE"), ("/api/v1/gc/run", "POST"),
                          ("/api/v1/nodes", "GET, HEAD"), ("/api/v1/openapi.json", "GET, HEAD")):
        assert expect(405, "PATCH", path=path)["Allow"] == allowed, path


PARTS = (conditional_reads, conditional_changes, request_forms)
