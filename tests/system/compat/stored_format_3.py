# SPDX-License-Identifier: Apache-2.0
"""The features of format 3 in a stored cluster: how they are stored, and the check of each."""
import hashlib
import os
import re
import socket
import subprocess
from contextlib import contextmanager

import gateways
from lab import sh, until
from stored_cluster import CLUSTER, METADS, MOUNT, cli, query, sample_data

POLICY = "replica:3@fast,cold=7d,replica:2@slow"
S3_PORT = 9400
OBJECT, PART = sample_data("object", 20), sample_data("part", 30)
HEADERS = {"content-type": "text/x-sample", "x-amz-meta-colour": "blue"}


def with_key(key, command, **expectations):
    return sh(f"lumeofs {command} --metads {METADS} --key {CLUSTER}/{key}.key", **expectations)


@contextmanager
def mounted(key, path):
    sh(f"lumeofs-fuse {METADS}:{path} mnt -o key_file={CLUSTER}/{key}.key")
    yield
    sh("umount mnt")


@contextmanager
def s3_client(access_key="s3"):
    gateway = subprocess.Popen(["lumeofs-s3", "--metads", METADS, "--key", CLUSTER / "gateway.key",
                                "--listen", f"127.0.0.1:{S3_PORT}", "--upload-expiry", "3650d"])
    until(lambda: socket.create_connection(("127.0.0.1", S3_PORT))).close()
    key = re.findall(r"AWS_\w+=(\S+)", (CLUSTER / f"{access_key}.credentials").read_text())
    yield gateways.Client(S3_PORT, tuple(key))
    gateway.terminate()
    gateway.wait()


def classes_of(path):
    return [replica["class"] for replica in query(f"file info {path}")["chunks"][0]["replicas"]]


def store_classes():
    for number in (1, 2, 3):
        for disk in query(f"disk list datanode-{number}")["disks"]:
            cli(f"disk class datanode-{number} {disk['path']} slow")
        (fast := CLUSTER / f"chunkd{number}-fast").mkdir()
        cli(f"disk add datanode-{number} {fast} --class fast --anyway --wait")
    until(lambda: {one["name"] for one in query("status")["capacity"]["classes"]} >=
          {"fast", "slow"})
    cli(f"policy set /tiered {POLICY}")


def store_keys():
    for name, options in {"manager": "--export /team --manage", "gateway": "--gateway",
                          "container": "--export /team --root --no-manage",
                          "snapshot": "--export /project/.snap/before"}.items():
        cli(f"token create --name {name} {options} >{CLUSTER}/{name}.key")
    cli(f"token create --name s3 --export /buckets --root --s3 >{CLUSTER}/s3.credentials")
    sh(f"chmod 600 {CLUSTER}/*.key")
    with_key("manager", f"token create --name web --export /web --root >{CLUSTER}/issued.key")
    cli(f"token replace manager >{CLUSTER}/manager.key")
    cli("token revoke manager.old")
    sh(f"chmod 600 {CLUSTER}/*.key")


def store():
    sh(f"""cd {MOUNT}; mkdir -p tiered team/web buckets/bucket reserved
           echo page >team/web/index; touch reserved/file; fallocate -n -l 256K reserved/file""")
    store_classes()
    store_keys()


def store_what_expires():
    """The cluster's clock must be ahead."""
    (MOUNT / "tiered/file").write_bytes(sample_data("tiered", 100))
    cli("clone /tiered/file /tiered/clone")
    until(lambda: classes_of("/tiered/clone") == ["fast"] * 3)
    sh(f"cd {MOUNT}; echo young >bin/young; rm bin/young")
    with s3_client() as client:
        client.call("PUT", "bucket/implied/object", OBJECT, headers=HEADERS)
        client.call("PUT", "bucket/marker/")
        client.put_part("bucket/upload", client.start_upload("bucket/upload", HEADERS), 1, PART)


def classes_place_and_move_data(_release):
    until(lambda: classes_of("/tiered/file") == ["fast"] * 3)
    cli("policy get /tiered", sees="replica:3@fast.*7 days.*replica:2@slow")
    (MOUNT / "tiered/new").write_bytes(sample_data("new", 100))
    until(lambda: classes_of("/tiered/new") == ["fast"] * 3)
    # Only the stored index leads from the chunk to its clone.
    (MOUNT / "tiered/file").unlink()
    cli("policy set /tiered/clone replica:2@slow")
    until(lambda: classes_of("/tiered/clone") == ["slow"] * 2)
    assert cli("cat /tiered/clone").encode() == sample_data("tiered", 100)


def scoped_keys_keep_their_rights(_release):
    with_key("manager", "token list", sees=r"\bweb\b")  # issued by the key that it has replaced
    with_key("manager", "quota set /web --bytes 1G")
    cli("quota list", sees="/team/web")
    for key in "issued", "container":
        with mounted(key, "/team/web"):
            sh("grep page mnt/index; chown 7 mnt/index")
            sh("LC_ALL=C mkdir mnt/.snap/refused", "not permitted", 1)
    with mounted("snapshot", "/project/.snap/before"):
        sh("grep old mnt/removed")
        sh("LC_ALL=C touch mnt/refused", "Read-only", 1)


def objects_and_uploads_continue(_release):
    with s3_client() as client:
        listing = client.call("GET", "bucket", query={"list-type": 2})
        assert listing.texts("Contents/Key") == ["implied/object", "marker/"], listing
        assert listing.texts("Contents/ETag")[0] == f'"{hashlib.md5(OBJECT).hexdigest()}"', listing
        upload, = client.call("GET", "bucket", query={"uploads": ""}).texts("Upload/UploadId")
        client.complete("bucket/upload", upload, {1: hashlib.md5(PART).hexdigest()})
        for key, data in ("implied/object", OBJECT), ("upload", PART):
            answer = client.call("GET", f"bucket/{key}")
            assert answer.body == data, key
            assert {name: answer.headers[name] for name in HEADERS} == HEADERS, key
            client.call("DELETE", f"bucket/{key}")
    assert not os.path.exists(MOUNT / "buckets/bucket/implied")


def reservation_is_charged(_release):
    assert query("dirstat /reserved")["bytes"] == 256 << 10
    (MOUNT / "reserved/file").unlink()
    until(lambda: query("dirstat /reserved")["bytes"] == 0)


def young_file_is_in_the_trash(_release):
    sh(f"lumeofs trash restore --mine {MOUNT}/bin/young")
    assert (MOUNT / "bin/young").read_text() == "young\n"


CHECKS = [classes_place_and_move_data, scoped_keys_keep_their_rights, objects_and_uploads_continue,
          reservation_is_charged, young_file_is_in_the_trash]
