# SPDX-License-Identifier: Apache-2.0
"""The steps of `run` that compare random listings with a model."""
import os
import random
from concurrent.futures import ThreadPoolExecutor


def in_parallel(work, items):
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(work, items))


def listings_match_a_model(s):
    def word(most):
        return "".join(random.choices("a-/0é", k=random.randint(0, most)))
    tried = list({"a" + word(5) for _ in range(100)})
    statuses = in_parallel(lambda key: s.one.call("PUT", f"{s.bucket}/{key}",
                                                  expect=(200, 400, 409)).status, tried)
    stored = [key for key, status in zip(tried, statuses) if status == 200]
    s.one.start_upload(s.key)
    assert s.keys() == sorted(stored) and len(stored) > 20
    for _ in range(60):
        prefix, marker = ("a" + word(2))[:random.randint(0, 3)], "a" + word(4)
        delimiter = random.choice(["", "/", word(2)])
        ends = {key: key.find(delimiter, len(prefix)) if delimiter else -1
                for key in stored if key.startswith(prefix)}
        shown = {key if end < 0 else key[:end + len(delimiter)] for key, end in ends.items()}
        query = {"prefix": prefix, "marker": marker, "delimiter": delimiter,
                 "max-keys": random.randint(1, 12)}
        assert s.keys(**query) == sorted(key for key in shown if key > marker), query
    in_parallel(lambda key: random.choice(s.both).call("DELETE", f"{s.bucket}/{key}"), stored)
    assert s.keys(delimiter="/") == []
    s.one.call("DELETE", s.bucket)
    assert not s.dir.exists()


def names_that_are_not_utf8_keep_the_order(s):
    """`aws s3 sync --delete` deletes the objects that a listing has in the wrong place."""
    def name():
        pieces = [b"a", b"\xc4", b"\xe9", b"\xe6\x97", *(one.encode() for one in "Ω日한\U0010ffff")]
        return b"".join(random.choices(pieces, k=random.randint(1, 3)))

    def key_of(path):
        return "".join(chr(ord(one) - 0xdc00 + 0x10fe00) if "\udc80" <= one <= "\udcff" else one
                       for one in path.decode(errors="surrogateescape"))
    paths = {b"/".join(name() for _ in range(random.randint(1, 2))) + b"." for _ in range(60)}
    for path in paths:
        os.makedirs(os.path.dirname(file := os.fsencode(s.dir) + b"/" + path), exist_ok=True)
        os.mknod(file, 0o644)
    keys = sorted(map(key_of, paths))  # code points sort as their UTF-8 does
    for number in range(24):
        prefix = random.choice(keys)[:random.randint(0, 2) if number >= 12 else 0]
        delimiter = ["", "/", "日", "\U0010fee9"][number % 4]
        marker = random.choice(["", key_of(name())])
        ends = {key: key.find(delimiter, len(prefix)) if delimiter else -1
                for key in keys if key.startswith(prefix)}
        shown = {key if end < 0 else key[:end + 1] for key, end in ends.items()}
        query = {"prefix": prefix, "marker": marker, "delimiter": delimiter,
                 "max-keys": [3, 11, 1000][number % 3]}
        assert s.keys(**query) == sorted(key for key in shown if key > marker), query
    assert s.one.call("GET", s.bucket).texts("Contents/Key") == keys
