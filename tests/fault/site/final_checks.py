# SPDX-License-Identifier: Apache-2.0
"""The checks after the load has ended. Each takes the site, users, snapshots and log."""
import os

from content import size_of
from lab import sh, until
from load import TRASH_SECONDS
from machines import BACKUPS, PATIENCE_SECONDS, query
from resources import places_of
from snapshots import LOCK_SECONDS
from states import UPLOAD_PREFIX, Mismatch, data_of
from users import acting_as


def records_and_events_are_complete(_site, users, _snapshots, log):
    for user in users:
        log.compare(user)
    until(log.match_events, PATIENCE_SECONDS)
    log.verify_late_reader()
    for one in query("client list")["items"]:
        assert not (one.get("inotify") or {}).get("gaps"), one


def everything_survives_a_power_failure_of_all_hosts(site, users, snapshots, _log):
    """No cache and no running replica can now stand in for a write that was not synced."""
    sh("lumeofs snapshot schedule /users --end")
    snapshots.update_list()
    site.cut_power(site.machines)
    site.restore_power(site.machines)
    snapshots.update_list()
    snapshots.verify_locks()
    for machine in site.machines:  # each reads its own replicas
        for user in users:
            user.verify_tree(machine)
            user.verify_bucket_listing(machine)
        for name in snapshots.changes:
            snapshots.verify(machine, name)
    for user in users:
        for name in user.model:
            user.verify_file(site.pick(user.dice), name, through_s3=True)


def the_trash_expires(*_):
    until(lambda: not query("trash list /users")["items"], TRASH_SECONDS + PATIENCE_SECONDS)


def the_default_trash_and_backups_work(site, *_):
    sh("lumeofs trash restore /removed")
    assert (site.machines[0].mount.point / "removed").read_text() == "kept for a day"
    for machine in site.machines:
        sh(f"for file in {BACKUPS}/*-master-{machine.number}-*; do lumeofs backup show $file; done")


def cold_data_leaves_the_flash(_site, users, *_):
    def is_cold(user, name):
        places = places_of(user, name)
        assert all(place.endswith("hdd") for place in places), f"{user.name}/{name} has {places}"
        return True

    for user in users:
        for name in user.model:
            until(lambda: is_cold(user, name), PATIENCE_SECONDS)


def quota_usage_is_exact(site, users, *_):
    """The sessions of the failed hosts give up their deleted files without an eviction."""
    def is_exact():
        usage = {(one["kind"], one["id"]): one["used_bytes"]
                 for one in query("quota report")["items"]}
        for user in users:
            size = sum(map(size_of, user.model.values()))
            # A gateway that fails while it removes an ended upload leaves it to the hourly expiry.
            size += sum(min(path.stat().st_size, -(-path.stat().st_blocks // 8) * 4096)
                        for path in user.home(site.machines[0]).glob(UPLOAD_PREFIX + "*/*"))
            found = usage["user", user.uid], usage["group", user.uid]
            assert found == (size, size), f"{user.name} has {size} bytes, not {found}"
        return True

    until(is_exact, PATIENCE_SECONDS)


def the_cluster_is_healthy(site, *_):
    site.check_processes()
    until(lambda: site.status()["health"] == "healthy", PATIENCE_SECONDS)
    until(lambda: all(one["code"] != "CLIENT_DORMANT" for one in site.status()["problems"]),
          PATIENCE_SECONDS)


def planted_damage_is_found(site, users, snapshots, log):
    user, (writer, reader, _) = users[0], site.machines
    changed, removed = sorted(user.model, key=lambda name: -size_of(user.model[name]))[:2]
    snapshots.update_list()
    log.compare(user)  # the follower has outlasted the failure of all hosts
    with acting_as(user.uid), open(user.home(writer) / changed, "r+b") as file:
        file.seek(100)
        file.write(bytes([data_of(user.model[changed])[100] ^ 1]))
        os.unlink(user.home(writer) / removed)
    until(lambda: log.differences(user) == {removed: "is missing"}, PATIENCE_SECONDS)
    os.mkdir(writer.root / ".snap/planted")
    snapshots.update_list()
    wrong, missing = f"{changed} differs at byte 100", f"{removed} is missing"
    for check, *texts in [(lambda: user.verify_tree(reader), wrong, missing),
                          (lambda: snapshots.verify(reader, "planted"), wrong, missing),
                          (lambda: user.verify_file(reader, changed, through_s3=True), wrong),
                          (lambda: user.verify_file(reader, removed, through_s3=True), missing),
                          (lambda: user.verify_bucket_listing(reader), removed)]:
        try:
            check()
        except Mismatch as mismatch:
            assert all(text in str(mismatch) for text in texts), mismatch
            print("as planted:", mismatch)
        else:
            raise AssertionError(f"not noticed: {texts}")


def the_locks_end(site, _users, snapshots, _log):
    until(lambda: not any(one["locked_until_at"] for one in query("snapshot list")["items"]),
          LOCK_SECONDS + PATIENCE_SECONDS)
    for name in snapshots.changes:
        os.rmdir(site.machines[0].root / ".snap" / name)


ALL = [records_and_events_are_complete, everything_survives_a_power_failure_of_all_hosts,
       the_trash_expires, the_default_trash_and_backups_work, cold_data_leaves_the_flash,
       quota_usage_is_exact, the_cluster_is_healthy, planted_damage_is_found, the_locks_end]
