# SPDX-License-Identifier: Apache-2.0
"""The features of format 5 in a stored cluster: how they are stored, and the check of each.

stored_directives.py has its deadlines, and stored_journal.py an overwrite without a commit.
"""
import json
import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager

from lab import sh, until
from stored_cluster import CLUSTER, METADS, MOUNT, cli, sample_data, second_mount
from stored_format_3 import s3_client

CACHED = sample_data("cached", 300)
RESTORED = sample_data("restored", 100)
WRITE_AND_STOP_CLIENT = """
import os, signal, sys
output = os.open("mnt/losses/incomplete", os.O_WRONLY | os.O_TRUNC)
marked = os.open("mnt/losses/marked", os.O_WRONLY)
os.write(output, b"lost")
os.write(marked, b"lost")
os.kill(int(sys.argv[1]), signal.SIGSTOP)
print(flush=True)
signal.pause()
"""


def store_losses():
    """Evicts a client that has an output and an overwrite in its memory, and clones both files."""
    sh(f"cd {MOUNT}/losses; touch incomplete; echo synced >marked; lumeofs sync .")
    guard, client, session = second_mount()
    writer = subprocess.Popen([sys.executable, "-c", WRITE_AND_STOP_CLIENT, str(client)],
                              stdout=subprocess.PIPE)
    writer.stdout.readline()
    cli(f"client evict {session}")
    os.kill(client, signal.SIGCONT)
    writer.kill()
    writer.wait()
    sh("lumeofs sync mnt", "lost", 1)
    until(lambda: all(os.path.exists(f"mnt/lost+found-0/losses/{name}")
                      for name in ("incomplete", "marked")))
    sh("lumeofs sync --accept-loss mnt; rm -r mnt/lost+found-0; umount mnt")
    guard.wait()
    cli("clone -r /losses /cloned-losses")


def store_rollback():
    """One directory has been rolled back. Of the other, only the snapshot has the rules."""
    for name in "done", "due":
        (ruled := MOUNT / "rollbacks" / name / "ruled").mkdir(parents=True)
        (ruled / "file").write_bytes(RESTORED)
        sh(f"lumeofs sync {MOUNT}")
        cli(f"quota set /rollbacks/{name}/ruled --inodes 77")
        cli(f"policy set /rollbacks/{name}/ruled replica:2")
        cli(f"snapshot create /rollbacks/{name} whole")
        cli(f"rm -r /rollbacks/{name}/ruled")
    cli("snapshot rollback /rollbacks/done whole")


def store_overwrites():
    """The log gets commits that announce further overwrites, and one that ends them."""
    with (MOUNT / "overwritten").open("wb", 0) as file:
        for label in "first", "second", "third":
            os.pwrite(file.fileno(), sample_data(label, 20), 0)
            os.fsync(file.fileno())


@contextmanager
def caching_mount():
    sh(f"""lumeofs-fuse {METADS} mnt \
               -o key_file={CLUSTER}/mount.key,cache_dir={CLUSTER}/cache,cache_size=64M""")
    until(lambda: cache_metric("up"))
    yield
    sh("umount mnt")


def cache_metric(name):
    return float(re.search(rf"^lumeofs_cache_{name}\S* (\S+)", sh("lumeofs metrics mnt"), re.M)[1])


def store_disk_cache():
    (CLUSTER / "cache").mkdir()
    (MOUNT / "cached").write_bytes(CACHED)
    sh(f"lumeofs sync {MOUNT}")
    with caching_mount():
        sh("lumeofs warmup mnt/cached")


def store():
    sh(f"cd {MOUNT}; mkdir losses links; touch links/one; ln links/one links/two")
    store_losses()
    store_rollback()
    store_overwrites()
    store_disk_cache()


def store_what_expires():
    """The change log must be on."""
    with s3_client("photos") as client:
        client.call("PUT", "photos/replaced", b"first")
        cli(f"changes cursor >{CLUSTER}/cursor-5")
        client.call("PUT", "photos/replaced", b"second")
    sh(f"cd {MOUNT}/links; for mode in 600 640 660; do chmod $mode one; lumeofs sync .; done")


def changes_of(path):
    listing = cli(f"changes list {path} --json --after $(cat {CLUSTER}/cursor-5)")
    return [json.loads(line) for line in listing.splitlines()]


def change_log_keeps_its_details(_release):
    found = [(one["change"], one["replaced_inode"] == one["inode"])
             for one in changes_of("/buckets/photos") if one["path"].endswith("/replaced")]
    assert found[:2] == [("removed", True), ("added", False)], found
    found = sorted((one["change"], one["path"]) for one in changes_of("/links"))
    assert found == [("attributes", "/links/one"), ("attributes", "/links/two")], found


def disk_cache_serves(_release):
    with caching_mount():
        until(lambda: cache_metric("cached_bytes") == len(CACHED))
        with open("mnt/cached", "rb") as file:
            assert file.read() == CACHED
        assert cache_metric("hit_bytes_total") >= len(CACHED)
        assert cache_metric("misses_total") == cache_metric("read_errors_total") == 0


def outputs_stay_incomplete(_release):
    for directory in MOUNT / "losses", MOUNT / "cloned-losses":
        sh(f"LC_ALL=C cat {directory}/incomplete", "Input/output error", 1)
        sh(f"echo whole >{directory}/incomplete; grep -x whole {directory}/incomplete")


def copies_stay_marked(_release):
    directory = MOUNT / "cloned-losses"
    sh(f"cd {directory}; LC_ALL=C mv marked published", "Input/output error", 1)
    sh(f"cd {directory}; touch marked; mv marked published; grep -x synced published")


def rollback_restores_rules(_release):
    cli("snapshot rollback /rollbacks/due whole")
    for name in "done", "due":
        ruled = f"rollbacks/{name}/ruled"
        assert (MOUNT / ruled / "file").read_bytes() == RESTORED
        assert "77" in os.getxattr(MOUNT / ruled, "lumeofs.quota.inodes").decode()
        assert os.getxattr(MOUNT / ruled, "lumeofs.policy") == b"replica:2"


# A restore leaves a gap in the change log, and voids the cache.
CHECKS_BEFORE_RESTORE = [change_log_keeps_its_details, disk_cache_serves]
CHECKS = [outputs_stay_incomplete, copies_stay_marked, rollback_restores_rules]
