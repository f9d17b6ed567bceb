# SPDX-License-Identifier: Apache-2.0
"""The S3 protocol as boto3 and plain HTTP see it. `clients` runs each check on a new bucket."""
import base64
import hashlib
import http.client
import os
import pathlib
import re
import zlib
from urllib.parse import quote, quote_plus, urlsplit
from xml.etree import ElementTree

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

PART = 5 << 20


def refusal(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def send(method, url, body=None, headers=()):
    """Returns the error code or else the status, and the body."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=60)
    connection.request(method, url.split(parts.netloc, 1)[1], body, dict(headers))
    response = connection.getresponse()
    answer = response.read()
    connection.close()
    is_error = response.status >= 400 and answer.startswith(b"<?xml")
    return ElementTree.fromstring(answer).findtext("Code") if is_error else response.status, answer


def send_signed(site, method, path, body=None, headers=()):
    request = AWSRequest(method, site.url + path,
                         {"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD", **dict(headers)})
    SigV4Auth(Credentials(site.access_key, site.secret), "s3", "anywhere").add_auth(request)
    return send(method, request.url, body, request.headers.items())[0]


def encoded(digest):
    return base64.b64encode(digest).decode()


def reads_have_ranges_conditions_and_metadata(site, bucket):
    s3, name, data = site.s3, {"Bucket": bucket, "Key": "k"}, os.urandom(1_500_000)
    metadata = {"spaces": "a  <b>", "empty": ""}
    etag = s3.put_object(**name, Body=data, Metadata=metadata, ContentType="a/b")["ETag"]
    assert etag == f'"{hashlib.md5(data).hexdigest()}"'
    head = s3.head_object(**name)
    assert (head["ContentLength"], head["ContentType"]) == (len(data), "a/b")
    assert head["Metadata"] == metadata
    for wanted, expected in {"1-1": data[1:2], "7-": data[7:], "-3": data[-3:], "5-2": data,
                             "9-99999999": data[9:], "-99999999": data}.items():
        assert s3.get_object(**name, Range="bytes=" + wanted)["Body"].read() == expected, wanted
    assert refusal(s3.get_object, **name, Range=f"bytes={len(data)}-") == "InvalidRange"
    assert refusal(s3.get_object, **name, IfNoneMatch=etag.strip('"')) == "304"
    assert refusal(s3.head_object, **name, IfModifiedSince=head["LastModified"]) == "304"
    assert refusal(s3.get_object, **name, IfMatch="other") == "PreconditionFailed"
    copy = {"Bucket": bucket, "Key": "copy", "CopySource": name}
    assert refusal(s3.copy_object, **copy, CopySourceIfNoneMatch=etag) == "PreconditionFailed"
    s3.copy_object(**copy, CopySourceIfMatch=etag)
    assert s3.head_object(Bucket=bucket, Key="copy")["Metadata"] == metadata


def only_signed_requests_pass(site, bucket):
    name = {"Bucket": bucket, "Key": "a +%é"}
    for s3 in site.s3, site.client(f"http://localhost:{site.port}", "virtual"):
        put, get = (s3.generate_presigned_url(call, name) for call in ("put_object", "get_object"))
        host = {"Host": urlsplit(put).netloc}
        assert (bucket in host["Host"]) == (s3 is not site.s3)
        put, get = (re.sub("^http://[^/]*", site.url, url) for url in (put, get))
        assert send("PUT", put, put, host)[0] == 200
        assert send("GET", get, None, host) == (200, put.encode())
        assert send("DELETE", get, None, host)[0] == "SignatureDoesNotMatch"
        assert send("PUT", put, None, {**host, "x-amz-copy-source": "a/b"})[0] == "AccessDenied"
        assert send("GET", get.split("?")[0], None, host)[0] == "AccessDenied"
        assert send("GET", get.replace(site.access_key, "X"), None, host)[0] == "InvalidAccessKeyId"


def a_refused_write_changes_nothing(site, bucket):
    path, file = f"/{bucket}/k", pathlib.Path(site.mount, bucket, "k")
    file.write_text("old")
    for header, value, code in (
            ("Content-MD5", encoded(bytes(16)), "BadDigest"),
            ("Content-MD5", "short", "InvalidDigest"),
            ("X-Amz-Content-SHA256", "0" * 64, "XAmzContentSHA256Mismatch"),
            ("x-amz-checksum-crc64nvme", encoded(bytes(8)), "BadDigest"),
            ("If-None-Match", "*", "PreconditionFailed"),
            ("x-amz-meta-a", "x" * 2048, "MetadataTooLarge"),
            ("Padding", "x" * 25_000, "RequestHeaderSectionTooLarge"),
            ("Content-Length", str(6 << 30), "EntityTooLarge"),
            ("x-amz-acl", "public-read", "AccessDenied"),
            ("x-amz-acl", "public-read-write", "NotImplemented"),
            ("x-amz-tagging", "a=1&a=2", "InvalidTag"),
            ("x-amz-server-side-encryption", "AES256", "NotImplemented"),
            ("x-amz-write-offset-bytes", "3", "NotImplemented"),
            ("If-Unmodified-Since", "Sat, 29 Oct 1994 19:43:31 GMT", "NotImplemented")):
        assert send_signed(site, "PUT", path, b"new", {header: value}) == code, header
    for method in "PUT", "DELETE", "POST":
        for target in path + "?retention", path + "?acl", f"/{bucket}?cors", path + "?versionId=1":
            assert send_signed(site, method, target) == "NotImplemented", (method, target)
    assert send_signed(site, "PUT", path, iter([b"new"])) == "MissingContentLength"
    # The client is still sending when this refusal arrives.
    bulk = f"/{bucket}?delete"
    assert send_signed(site, "POST", bulk, bytes(20 << 20)) == "MaxMessageLengthExceeded"
    too_many = f"<Delete>{'<Object><Key>k</Key></Object>' * 1001}</Delete>"
    assert send_signed(site, "POST", bulk, too_many) == "MalformedXML"

    chunked = {"X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
               "x-amz-decoded-content-length": "3", "x-amz-trailer": "x-amz-checksum-crc32"}
    end = f"0\r\nx-amz-checksum-crc32:{encoded(zlib.crc32(b'new').to_bytes(4, 'big'))}\r\n\r\n"
    for data, code in {"bad": "BadDigest", "ne": "IncompleteBody", "news": "InvalidRequest",
                       "new": 200}.items():
        assert file.read_text() == "old"
        assert send_signed(site, "PUT", path, f"{len(data)}\r\n{data}\r\n{end}", chunked) == code
    assert file.read_text() == "new"


def names_stay_text(site, bucket):
    s3, keys = site.s3, sorted(["<Key>&amp;]]>", "a\r\nb: c", " +%2F?#\\", "é/\U0001f600", "\x1b["])
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=key)
        assert pathlib.Path(site.mount, bucket, key).read_bytes() == key.encode()
    for call, field in (("list_objects", "Contents"), ("list_objects_v2", "Contents"),
                        ("list_object_versions", "Versions")):
        pages = s3.get_paginator(call).paginate(Bucket=bucket, PaginationConfig={"PageSize": 1})
        assert [one["Key"] for page in pages for one in page[field]] == keys, call
    assert refusal(s3.get_object, Bucket=bucket, Key="\x01</Resource>") == "NoSuchKey"
    assert refusal(s3.get_object, Bucket=bucket, Key=keys[0],
                   ResponseContentType="a\r\nb: c") == "InvalidArgument"
    objects = [{"Key": key} for key in keys[1:]]
    result = s3.delete_objects(Bucket=bucket, Delete={"Objects": objects + [{"Key": "../x"}]})
    assert result["Deleted"] == objects
    assert [one["Code"] for one in result["Errors"]] == ["InvalidObjectName"]
    assert os.listdir(f"{site.mount}/{bucket}") == keys[:1]


def similar_names_stay_apart(site, bucket):
    s3, directory = site.s3, pathlib.Path(site.mount, bucket)
    keys = ["a", "a b", "a+b", "a%20b", "a%2Bb", "a?", "a#", "a ", " a", "a\r", "a\n"]
    for key in keys:
        (directory / key).write_bytes(key.encode())
    upload = s3.create_multipart_upload(Bucket=bucket, Key="copy")["UploadId"]
    copy, part = f"/{bucket}/copy", f"/{bucket}/copy?partNumber=1&uploadId={upload}"
    for key in keys:
        for encode in quote, quote_plus:
            source = {"x-amz-copy-source": f"{bucket}/{encode(key)}"}
            assert send_signed(site, "PUT", copy, None, source) == 200, source
            assert (directory / "copy").read_bytes() == key.encode(), source
    assert send_signed(site, "PUT", part, None, {"x-amz-copy-source": f"{bucket}/a+b"}) == 200
    parts = s3.list_parts(Bucket=bucket, Key="copy", UploadId=upload)["Parts"]
    assert parts[0]["ETag"] == f'"{hashlib.md5(b"a b").hexdigest()}"'
    unencoded = {"x-amz-copy-source": f"{bucket}/a?"}
    assert send_signed(site, "PUT", copy, None, unencoded) == "InvalidArgument"
    for prefix in "a ", "a+", "a%", "a\0", "/a", "./a":
        page = s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
        assert [one["Key"] for one in page] == sorted(k for k in keys if k.startswith(prefix))

    # A path is signed in its canonical form, so a plus sign that means a space is refused.
    url = s3.generate_presigned_url("delete_object", {"Bucket": bucket, "Key": "a b"})
    assert send("DELETE", url.replace("a%20b", "a+b"))[0] == "SignatureDoesNotMatch"
    for key, result, removed in (("a\r", 200, []), ("a</Key><Key>a#", "MalformedXML", []),
                                 ("a&#13;", 200, ["a\r"]), (" a", 200, [" a"])):
        before = set(os.listdir(directory))
        body = f"<Delete><Object><Key>{key}</Key></Object></Delete>"
        assert send_signed(site, "POST", f"/{bucket}?delete", body) == result, key
        assert list(before - set(os.listdir(directory))) == removed, key

    name = {"Bucket": bucket, "Key": "\x1b"}
    started = s3.create_multipart_upload(**name)
    name["UploadId"] = started["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**name, PartNumber=1, Body=b"x")["ETag"]}]
    for reply in (started, s3.list_parts(**name),
                  s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})):
        assert "Key" not in reply


def parts_are_copied_and_have_checksums(site, bucket):
    s3, name, data = site.s3, {"Bucket": bucket, "Key": "k"}, (os.urandom(PART), b"2345")
    pathlib.Path(site.mount, bucket, "source").write_bytes(b"0123456")
    started = s3.create_multipart_upload(**name, ChecksumAlgorithm="SHA1")
    upload = {**name, "UploadId": started["UploadId"]}
    s3.upload_part(**upload, PartNumber=1, Body=data[0], ChecksumAlgorithm="SHA1")
    s3.upload_part_copy(**upload, PartNumber=2, CopySource=f"{bucket}/source",
                        CopySourceRange="bytes=2-5")
    upload["MultipartUpload"] = {"Parts": [
        {field: part[field] for field in ("PartNumber", "ETag", "ChecksumSHA1")}
        for part in s3.list_parts(**upload)["Parts"]]}
    assert refusal(s3.complete_multipart_upload, **upload, ChecksumSHA1="bad") == "BadDigest"
    s3.complete_multipart_upload(**upload)
    head = s3.head_object(**name, ChecksumMode="ENABLED")
    md5, sha1 = (function(b"".join(function(part).digest() for part in data)).digest()
                 for function in (hashlib.md5, hashlib.sha1))
    assert (head["ETag"], head["ChecksumSHA1"]) == (f'"{md5.hex()}-2"', encoded(sha1) + "-2")
    part = s3.get_object(**name, PartNumber=2)
    assert part["Body"].read() == data[1]
    assert part["ChecksumSHA1"] == encoded(hashlib.sha1(data[1]).digest())


def defaults_of_current_clients_pass(site, bucket):
    s3, path = site.s3, f"/{bucket}/k"
    for header, value in ("x-amz-object-lock-legal-hold", "OFF"), ("x-amz-acl", "private"):
        assert send_signed(site, "PUT", path, b"data", {header: value}) == 200
    copy = {"x-amz-copy-source": path, "x-amz-object-annotation-directive": "EXCLUDE"}
    assert send_signed(site, "PUT", path + "2", None, copy) == 200
    for checksum, result in ("AAAAAA%3D%3D", 200), ("AAAAAQ%3D%3D", "BadDigest"):
        assert send_signed(site, "PUT", f"{path}?x-amz-checksum-crc32={checksum}", b"x") == result
    name = {"Bucket": bucket, "Key": "a b"}
    name["UploadId"] = s3.create_multipart_upload(**name)["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**name, PartNumber=1, Body=b"x")["ETag"]}]
    done = s3.complete_multipart_upload(**name, MultipartUpload={"Parts": parts})
    assert done["Location"] == f"{site.url}/{bucket}/a%20b"
    found = s3.get_object_attributes(Bucket=bucket, Key="a b",
                                     ObjectAttributes=["ETag", "ObjectParts", "ObjectSize"])
    assert (found["ETag"], found["ObjectSize"]) == (done["ETag"].strip('"'), 1)
    assert found["ObjectParts"]["Parts"] == [{"PartNumber": 1, "Size": 1}]
    url = s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "k"})
    assert b"<Condition>If-None-Match<" in send("PUT", url, b"", {"If-None-Match": "*"})[1]


def tags_follow_their_object(site, bucket):
    def tags(key):
        found = s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]
        return {tag["Key"]: tag["Value"] for tag in found}
    s3, name = site.s3, {"Bucket": bucket, "Key": "k"}
    s3.put_object(**name, Body=b"data", Tagging="a=1&b", Metadata={"m": "n"})
    assert tags("k") == {"a": "1", "b": ""}
    before = s3.head_object(**name)
    s3.put_object_tagging(**name, Tagging={"TagSet": [{"Key": "<é>", "Value": "a&b=+"}]})
    after = s3.head_object(**name)
    assert all(before[field] == after[field] for field in ("ETag", "LastModified", "Metadata"))
    s3.copy_object(Bucket=bucket, Key="kept", CopySource=name, MetadataDirective="REPLACE")
    s3.copy_object(Bucket=bucket, Key="new", CopySource=name, TaggingDirective="REPLACE",
                   Tagging="c=3")
    pathlib.Path(site.mount, bucket, "k").write_text("changed")
    assert tags("k") == tags("kept") == {"<é>": "a&b=+"} and tags("new") == {"c": "3"}
    s3.delete_object_tagging(**name)
    assert tags("k") == {} and s3.head_object(**name)["ETag"] != before["ETag"]


def post(form, data, **changes):
    parts = [f'name="{name}"\r\n\r\n{value}'.encode()
             for name, value in (form["fields"] | changes).items()]
    parts.append(b'name="file"; filename="a b"\r\n\r\n' + data)
    body = b"".join(b"--edge\r\nContent-Disposition: form-data; %s\r\n" % part for part in parts)
    return send("POST", form["url"], body + b"--edge--\r\n",
                {"Content-Type": "multipart/form-data; boundary=edge"})


def forms_and_urls_work_with_both_signatures(site, bucket):
    file, name = pathlib.Path(site.mount, bucket, "u/a b"), {"Bucket": bucket, "Key": "é +"}
    for version in "s3v4", "s3":
        s3 = site.client(site.url, signature=version)
        fields = {"success_action_status": "201", "Content-Type": "a/b"}
        form = s3.generate_presigned_post(bucket, "u/${filename}", fields, [
            ["content-length-range", 1, 2 << 20], *({one: fields[one]} for one in fields)])
        for size in 1, 4096, 4097, 1 << 20, 2 << 20:
            data = os.urandom(size)
            status, answer = post(form, data)
            assert (status, file.read_bytes()) == (201, data), answer
            assert ElementTree.fromstring(answer).findtext("Location").endswith("/u/a%20b")
        assert site.s3.head_object(Bucket=bucket, Key="u/a b")["ContentType"] == "a/b"
        forged = encoded(base64.b64decode(form["fields"]["policy"]).replace(b'"u/"', b'""'))
        for body, changes, code in (
                (b"", {}, "EntityTooSmall"), (data + b"x", {}, "EntityTooLarge"),
                (b"x", {"key": "v"}, "AccessDenied"), (b"x", {"acl": "private"}, "AccessDenied"),
                (b"x", {"policy": forged}, "SignatureDoesNotMatch")):
            assert post(form, body, **changes)[0] == code, code
        assert file.read_bytes() == data
    put = s3.generate_presigned_url("put_object", name | {"Metadata": {"a": "b"}})
    get = s3.generate_presigned_url("get_object", name | {"ResponseContentType": "a/b; c"})
    assert "AWSAccessKeyId=" in put and send("PUT", put, b"data")[0] == 200
    assert send("GET", get) == (200, b"data")
    assert site.s3.head_object(**name)["Metadata"] == {"a": "b"}
    assert send("PUT", put, None, {"x-amz-copy-source": "a/b"})[0] == "SignatureDoesNotMatch"


def input_without_a_meaning_is_ignored(site, bucket):
    s3, name = site.client(site.url, signature="s3"), {"Bucket": bucket, "Key": "k"}
    put, get = (s3.generate_presigned_url(call, name) for call in ("put_object", "get_object"))
    for extra in "&_=1", "&v=2", "&1700000000":
        assert send("PUT", put + extra, extra)[0] == 200
        assert send("GET", get + extra) == (200, extra.encode())
    for extra in "&retention", "&aFutureCall=", "&uploadid=1":
        assert send("PUT", put + extra, b"other")[0] == "NotImplemented", extra
    assert send_signed(site, "PUT", f"/{bucket}/k?partNumber=1", b"other") == "NotImplemented"
    assert send("GET", get) == (200, b"&1700000000")
    own = {"photo[title]": "A report", "caption": "Two\r\nlines", "if-wanted": "yes"}
    for fields, result in (own, 204), ({"x-amz-storage-class": "GLACIER"}, "NotImplemented"):
        form = s3.generate_presigned_post(bucket, "form", dict(fields), [fields])
        assert post(form, b"data")[0] == result


CHECKS = (reads_have_ranges_conditions_and_metadata, only_signed_requests_pass,
          a_refused_write_changes_nothing, names_stay_text, similar_names_stay_apart,
          parts_are_copied_and_have_checksums, defaults_of_current_clients_pass,
          tags_follow_their_object, forms_and_urls_work_with_both_signatures,
          input_without_a_meaning_is_ignored)
