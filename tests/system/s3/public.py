# SPDX-License-Identifier: Apache-2.0
"""The steps of `run` for public buckets."""
from gateways import Client, create_access_key
from lab import sh, until


def only_a_published_bucket_has_anonymous_readers(s):
    public = {"x-amz-acl": "public-read"}
    s.one.call("PUT", s.key, b"data")
    s.one.call("PUT", s.bucket + "/secret", headers={"x-amz-acl": "private"})
    s.dir.chmod(0o755)
    assert s.unsigned("GET", s.key) == 403
    s.one.call("PUT", s.key, headers=public, expect=[403])
    create_access_key(f"--name site --export /buckets --bucket {s.bucket} --public")
    for method, path, status in (
            ("GET", "/f", 200), ("HEAD", "/f?v=2", 200), ("GET", "/none", 404), ("GET", "", 403),
            ("GET", "/secret", 403), ("PUT", "/f", 403), ("DELETE", "/f", 403),
            ("GET", "/f?tagging", 403), ("GET", "/f?response-content-type=text/html", 403)):
        assert s.unsigned(method, s.bucket + path) == status, (method, path)
    s.one.call("PUT", s.bucket + "/secret", headers=public)
    assert s.unsigned("GET", s.bucket + "/secret") == 200
    sh(f"mkdir -p mnt/twin/{s.bucket}; install -d -o 1000 -m 700 {s.dir}/closed")
    s.one.call("PUT", s.bucket + "/closed/f", headers=public, expect=[403])
    twin = Client(9801, create_access_key("--name twin --export /twin --root"))
    twin.call("PUT", s.key, headers=public, expect=[403])
    sh(f"! lumeofs token create --name again --s3 --export /twin --bucket {s.bucket} --public",
       sees="another bucket")
    sh("lumeofs token revoke site")
    assert s.unsigned("GET", s.key) == 403


def only_a_named_public_bucket_is_listed_anonymously(s):
    s.enter("listed")
    s.one.call("PUT", "listed/a/f")
    s.dir.chmod(0o755)
    assert s.unsigned("GET", "listed") == 403
    create_access_key("--name listed --export /buckets --bucket listed --public")
    (s.dir / "closed").mkdir(0o700)
    for method, rest, status in (
            ("GET", "?delimiter=/", 200), ("GET", "/?list-type=2&prefix=a&_=1", 200),
            ("HEAD", "", 200), ("GET", "?location", 200), ("GET", "?prefix=closed/", 403),
            ("GET", "?uploads", 403), ("GET", "?versions&prefix=a", 403), ("GET", "?acl", 403),
            ("PUT", "", 403), ("DELETE", "", 403), ("POST", "?delete", 403), ("PUT", "/f", 403)):
        assert s.unsigned(method, "listed" + rest) == status, (method, rest)
    assert s.unsigned("GET", "") == 403
    for change, status in (f"chmod o-r {s.dir}", 403), (f"chmod o+r {s.dir}", 200), \
            ("lumeofs token revoke listed", 403):
        sh(change)
        assert s.unsigned("GET", "listed?delimiter=/") == status, change


def a_moved_bucket_is_not_public(s):
    s.one.call("PUT", s.key)
    s.dir.chmod(0o755)
    create_access_key(f"--name moved --export /buckets --bucket {s.bucket} --public")
    sh("lumeofs token list", sees=" moved .* yes$")
    for change, status in (("mkdir mnt/away", 200),
                           (f"mv {s.dir} mnt/away; cp -a mnt/away/{s.bucket} {s.dir}", 403),
                           (f"rm -r {s.dir}; mv mnt/away/{s.bucket} {s.dir}", 200)):
        sh(f"{change}; lumeofs sync mnt")
        until(lambda: s.unsigned("GET", s.key) == status, 30)
