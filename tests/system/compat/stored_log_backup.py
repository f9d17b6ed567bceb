# SPDX-License-Identifier: Apache-2.0
"""A release's log backup: a full backup of an empty cluster, and every later change as a log.

The record has no metadata directories, so only a replay of the release's commands can pass.
"""
import datetime
import re
import time

import stored_cluster
from lab import sh, until
from stored_cluster import CLUSTER, MOUNT, assert_equal, cli, read_record, write_record

NAME = "log_backup"
FOLDER = CLUSTER / "scheduled"


def folders():
    """Those of all volumes, `default` first."""
    return [FOLDER, *sorted(FOLDER.glob("group-*"))]


def has_saved(folder, name):
    return name in sh(f"lumeofs-metad-tool dump {folder} --path / 2>&1", status=None)


def record(release, store_changes):
    cli("dev up --secure")
    FOLDER.mkdir()
    cli(f"backup schedule --to {FOLDER} --daily 02:00 --keep 3650d --log")
    until(lambda: list(FOLDER.glob("*.lfsbackup")))
    store_changes()
    sh(f"lumeofs sync {MOUNT}")
    # The second that `--until` names must lie between the two changes.
    between = int(time.time()) + 2
    until(lambda: time.time() > between + 1)
    (MOUNT / "last").write_text("last")
    sh(f"lumeofs sync {MOUNT}")
    contents = stored_cluster.describe_cluster()
    until(lambda: has_saved(FOLDER, "/last") and has_saved(folders()[1], "/file"), 180)
    moment = datetime.datetime.fromtimestamp(between, datetime.timezone.utc)
    write_record(release, f"{NAME}.json",
                 {"before_last": moment.strftime("%Y-%m-%dT%H:%M:%SZ"), **contents})
    sh(f"umount {MOUNT}")
    stored_cluster.crash()
    # A later full backup, as after a change of the key, would shorten the replay.
    for folder in folders():
        for later in sorted(folder.glob("*.lfsbackup"), key=entry_of)[1:]:
            later.unlink()
    sh(f"find {CLUSTER}/metad[123] -mindepth 1 -delete")
    stored_cluster.pack(release, NAME)


def entry_of(backup):
    return int(backup.stem.rpartition("-")[2])


def check(release):
    stored_cluster.unpack(release, NAME)
    expected = read_record(release, f"{NAME}.json")
    earlier = sh(f"lumeofs-metad-tool dump {FOLDER} --path / --until {expected.pop('before_last')}")
    assert "/tree/data" in earlier and "/last" not in earlier, earlier
    configs = "".join(f" --config {CLUSTER}/metad{n}.json" for n in (1, 2, 3))
    outputs = [sh(f"lumeofs-metad-tool restore {folder}{configs}") for folder in folders()]
    assert int(re.search(r"replayed (\d+) entries", outputs[0])[1]) > 50, outputs[0]
    stored_cluster.start()
    assert_equal(expected, stored_cluster.describe_cluster())
    stored_cluster.stop()
