# SPDX-License-Identifier: Apache-2.0
"""The features of format 4 in a stored cluster: how they are stored, and the check of each."""
import json
import os
import urllib.request
from contextlib import suppress

from journals import kill_with_damaged_journal
from lab import sh, until
from stored_cluster import CLUSTER, MOUNT, cli, query, sample_data, second_mount
from stored_format_3 import S3_PORT, s3_client

PHOTO = sample_data("photo", 10)
AS_USER = "LC_ALL=C setpriv --reuid 4321 --regid 4321 --clear-groups"


def store_loss_mark():
    """Kills a client that has an overwrite in its memory."""
    sh(f"echo synced >{MOUNT}/marked; lumeofs sync {MOUNT}")
    guard, client, session = second_mount()
    file = os.open("mnt/marked", os.O_WRONLY)
    os.write(file, b"lost")
    with suppress(LookupError):  # up to 0.4.0 there is none, and any kill loses the overwrite
        kill_with_damaged_journal(client)
    until(lambda: "/marked" in cli("status", status=None))
    try:
        os.close(file)
    except OSError:
        pass  # the report of the loss
    sh("lumeofs sync --accept-loss mnt; rm -rf mnt/lost+found-0; umount mnt")
    guard.wait()
    cli(f"client evict {session}")  # or the next leader would wait for it


def store():
    sh(f"cd {MOUNT}; mkdir -m 777 holes users exported locked logged buckets/photos")
    store_loss_mark()
    cli("quota set /holes --bytes 1M")
    sh(f"cd {MOUNT}; echo data >holes/file; truncate -s 2M holes/file; echo kept >locked/file")
    cli("quota set --default-user --inodes 20")
    cli("export set 127.0.0.0/16 --squash none")  # queries.txt removes the rule for /8
    cli("export set 10.0.7.0/24 /exported --ro")
    sh(f"mv {MOUNT}/exported {MOUNT}/moved")
    bucket = "--export /buckets --bucket photos --s3"
    cli(f"token create --name photos {bucket} --root >{CLUSTER}/photos.credentials")
    cli(f"token create --name photos-public {bucket} --public")
    with s3_client("photos") as client:
        client.call("PUT", "photos/public", PHOTO, headers={"x-amz-tagging": "animal=cat"})
        client.call("PUT", "photos/private", PHOTO, headers={"x-amz-acl": "private"})
    sh(f"lumeofs key confirm - --dir {CLUSTER} < <(cat {CLUSTER}/metad1.key)")


def store_what_expires():
    """The cluster's clock must be ahead."""
    cli("snapshot create /locked kept --lock 3650d --anyway")
    cli("changes keep 3650d")
    cli(f"changes cursor >{CLUSTER}/cursor")
    sh(f"cd {MOUNT}/logged; mkdir first; mv first second; rmdir second; lumeofs sync .")


def change_log_continues(_release):
    """Must precede a restore, which leaves a gap."""
    sh(f"mkdir {MOUNT}/logged/later; rmdir {MOUNT}/logged/later; lumeofs sync {MOUNT}")
    listing = cli(f"changes list /logged --json --after $(cat {CLUSTER}/cursor)")
    found = [(one["change"], one["path"], one["old_path"], one["uid"])
             for one in map(json.loads, listing.splitlines())]
    assert found == [("added", "/logged/first", None, 0),
                     ("renamed", "/logged/second", "/logged/first", 0),
                     ("removed", "/logged/second", None, 0),
                     ("added", "/logged/later", None, 0),
                     ("removed", "/logged/later", None, 0)], found


def loss_mark_binds(_release):
    sh(f"LC_ALL=C mv {MOUNT}/marked {MOUNT}/published", "Input/output error", 1)
    sh(f"cd {MOUNT}; touch marked; mv marked published; grep -x synced published")


def holes_are_free_until_written(_release):
    assert query("quota list /holes")["items"][0]["used_bytes"] < 1 << 20
    sh(f"LC_ALL=C dd if=/dev/urandom of={MOUNT}/holes/file bs=1M count=2 conv=notrunc,fsync",
       "quota exceeded", 1)


def default_quota_is_enforced(_release):
    sh(f"cd {MOUNT}/users; {AS_USER} touch {{1..20}}")
    sh(f"cd {MOUNT}/users; {AS_USER} touch 21", "quota exceeded", 1)


def snapshot_stays_locked(_release):
    sh(f"LC_ALL=C rmdir {MOUNT}/locked/.snap/kept", "not permitted", 1)
    sh(f"grep kept {MOUNT}/locked/.snap/kept/file")


def export_follows_its_directory(_release):
    sh(f"mv {MOUNT}/moved {MOUNT}/moved-again; lumeofs sync {MOUNT}")
    until(lambda: cli("export list", sees=r"10\.0\.7\.0/24 .*/exported .*/moved-again"))


def bucket_keys_keep_their_rights(_release):
    with s3_client("photos") as client:
        assert client.call("GET", "").texts("Buckets/Bucket/Name") == ["photos"]
        tags = client.call("GET", "photos/public", query={"tagging": ""})
        assert tags.texts("TagSet/Tag/Value") == ["cat"], tags
        with urllib.request.urlopen(f"http://127.0.0.1:{S3_PORT}/photos/public") as answer:
            assert answer.read() == PHOTO
        sh(f"curl -s http://127.0.0.1:{S3_PORT}/photos/private", "AccessDenied")


def key_copy_stays_confirmed(_release):
    copy = query("api GET /keys/copy")
    assert copy["confirmed"] == query("key")["current"], copy


CHECKS = [loss_mark_binds, holes_are_free_until_written, default_quota_is_enforced,
          snapshot_stays_locked, export_follows_its_directory, bucket_keys_keep_their_rights,
          key_copy_stays_confirmed]
