# SPDX-License-Identifier: Apache-2.0
"""Metadata that holds a directive of every kind, and the effect by which each one is observed.

The archive has only one metad's data, so no chunkd or client can recreate or complete a directive.
Two kinds stop all service; each has a further data directory.
"""
import datetime
import json
import lzma
import os
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import stored_cluster
import stored_format_3
from lab import sh, until
from observed_outputs import FOLLOWER, start_mirror
from stored_cluster import CLUSTER, MOUNT, RELEASES, cli, format_of, query, read_record, sample_data

DATA_DIR = CLUSTER / "metad1"
STATES = CLUSTER / "states"
WRITE_AND_STOP_CLIENT = """
import fcntl, os, signal, sys
file = os.open(sys.argv[1] + "/" + sys.argv[1], os.O_WRONLY | os.O_CREAT)
fcntl.flock(file, fcntl.LOCK_EX)
os.fsync(file)
if len(sys.argv) > 3:
    os.chdir(sys.argv[1] + sys.argv[3])
    unlinked = os.open("unlinked", os.O_WRONLY | os.O_CREAT)
    os.write(unlinked, bytes(1000))
    os.fsync(unlinked)
    os.unlink("unlinked")
    os.mkdir("private")
    os.write(os.open("private/incomplete", os.O_WRONLY | os.O_CREAT), bytes(100_000))
    os.fsync(os.open("private", os.O_RDONLY))
os.write(file, b"unwritten")
os.kill(int(sys.argv[2]), signal.SIGSTOP)
print(flush=True)
signal.pause()
"""


def fields(command, *keys):
    """The values of `keys` in a command's answer, or in each of its items."""
    answer = query(command)
    values = [{key: item[key] for key in keys} for item in answer.get("items", [answer])]
    return values if "items" in answer else values[0]


def problems(*keys):
    return {one["code"]: {key: one[key] for key in keys} for one in query("status")["problems"]}


def speed_that_a_volume_follows():
    cli("recovery speed fast", status=None)  # 1 once it reports the absent chunkds' chunks
    until(lambda: query("recovery status --volume second")["speed"] == "fast")
    return fields("recovery status --volume second", "speed")


def session_that_is_not_awaited():
    """Without its directive, a new leader would list the session as live, and then time it out."""
    session = (CLUSTER / "dormant-session").read_text()

    def others():
        return [one for one in query("client list")["items"]
                if (one["id"], one["state"]) != (session, "dormant")
                and not one["mount"].endswith("/confirming")]

    until(lambda: not others())
    awaited = others()
    assert f"session {session} does not respond" not in (CLUSTER / "serving.log").read_text()
    return {"listed": awaited, "evicted": fields(f"client evict {session}", "state")}


def mount_that_has_confirmed():
    """Without its directive, the stop would wait for this mount."""
    assert "/confirming" not in str(query("api GET /cluster/stop")["waiting_for"])
    return [one["key"] for one in query("client list")["items"]
            if one["mount"].endswith("/confirming")]


def epochs_after_adoption():
    found = fields("chunks", "epoch")
    assert all(int(one["epoch"]) >> 48 for one in found), f"no new generation in {found}"
    return found


def host_at_another_address():
    found = fields("node show datanode-4", "address", "placement_host")
    assert not found["address"].startswith(found["placement_host"]), found
    return found


# Format 3 stores these in directives of older kinds, or beside them.
DETAILS_OF_FORMAT_3 = {
    "dormancy_verdict": lambda: problems("severity").get("WRITER_DORMANT"),
    "incomplete_file": lambda: problems("count").get("FILES_INCOMPLETE"),
    "held_orphan": lambda: fields("quota list /held", "used_bytes", "used_inodes"),
}
# By data directory and kind. An observation may change the state after it has read it.
# Its first true result is recorded, so it must fail until the directive has had its effect.
EFFECTS = {
    "serving": {
        **DETAILS_OF_FORMAT_3,
        "exports": lambda: fields("export list", "network", "path", "access", "squash"),
        "host": host_at_another_address,
        "cluster_stop": lambda: query("api GET /cluster/stop")["since_at"],
        "stop_confirmed": mount_that_has_confirmed,
        "tree_job": lambda: fields("job list", "kind", "state", "path", "done", "started_at"),
        "gateway": lambda: fields("gateway list", "host", "url"),
        "snapshot_lock": lambda: fields("snapshot list /locked", "name", "locked_until_at"),
        "change_log": lambda: fields("changes keep", "keep_seconds", "max_bytes", "oldest_at"),
        "maintenance": lambda: fields("node show datanode-3", "state", "until_at"),
        "decommission": lambda: fields("api GET /nodes/datanode-4/decommission-status",
                                       "kind", "state"),
        "removed": lambda: "node readmit" in cli("node show datanode-5", status=1),
        "retired": lambda: fields("api GET /raft/status", "trouble"),
        "mute": lambda: problems("muted_until_at").get("FILES_RECOVERED"),
        "rebalance": lambda: fields("rebalance status", "state"),
        "speed": lambda: fields("recovery status", "speed"),
        "keys": lambda: fields("key", "current", "oldest"),
        "format": lambda: fields("api GET /upgrade", "format"),
        "backup": lambda: query("backup")["schedule"],
        "write_fence": lambda: fields("synceronly", "enabled", "since_at"),
        "mirror": lambda: fields("mirror status second", "role", "cut", "every_seconds"),
        "map": lambda: fields("volume history", "version", "at", "what"),
        "group": lambda: fields("dirstat / --volume second", "files", "bytes"),
        "dormant": session_that_is_not_awaited,
        "recovery": lambda: problems("count").get("FILES_RECOVERED"),
        "setting": lambda: query("config get")["node_timeout"]["value"],
        "snapshot_schedule": lambda: fields("snapshot schedule", "path", "every_seconds", "keep"),
        "trash_clock": lambda: fields("trash list", "path", "removed_at", "until_at"),
        "followed": speed_that_a_volume_follows,
    },
    "outdated": {"outdated": lambda: problems("severity").get("METADATA_OLD")},
    "restored": {"adoption": epochs_after_adoption},
}


def with_hours_left(found):
    """Replaces the date of each deadline. One that has not yet followed the clock fails."""
    if isinstance(found, list):
        return [with_hours_left(item) for item in found]
    if not isinstance(found, dict):
        return found
    result = dict(found)
    for key in filter(found.get, ("until_at", "muted_until_at", "locked_until_at")):
        left = (datetime.datetime.fromisoformat(result.pop(key))
                - datetime.datetime.now(datetime.timezone.utc))
        assert abs(left.days) < 365, found
        result[key.removesuffix("at") + "hours"] = round(left.total_seconds() / 3600)
    return result


def effect_in(release, effect):
    """From format 5 on, deadlines keep their remaining time through steps of the clock and
    downtime. That takes the stored offset of the retention clock, which is 80 years here."""
    return with_hours_left(effect()) if format_of(release) >= 5 else effect()


def observe(effect, attempt):
    """An effect that changes the state waits by itself, and is observed once."""
    changes = effect in (session_that_is_not_awaited, speed_that_a_volume_follows)
    return attempt() if changes else until(attempt)


@contextmanager
def running(state):
    os.rename(STATES / state, DATA_DIR)
    with open(CLUSTER / f"{state}.log", "w") as log:
        metad = subprocess.Popen(["lumeofs-metad", "-config", CLUSTER / "metad1.json"], stderr=log)
    yield
    metad.kill()
    metad.wait()
    os.rename(DATA_DIR, STATES / state)


def stored_kinds():
    """The numbers of the kinds in the unpacked archive, read without any program of LumeoFS."""
    kinds = set()
    for path in STATES.rglob("metad.db"):
        sh(f"rm -f metad.db*; cp {path}* .")
        with closing(sqlite3.connect("metad.db")) as database:
            kinds.update(kind for kind, in database.execute("SELECT kind FROM directive"))
    return kinds


def unpack_complete(release):
    """Checks the archive against the release's schema, and returns the names of its effects."""
    numbers = lzma.decompress((RELEASES / release / "numbers.xz").read_bytes()).decode()
    kinds = {name: int(number) for number, name in
             re.findall(r"^lumeofs.wire.DirectiveKind +(\d+) (\w+)$", numbers, re.M)}
    stored_cluster.unpack(release, "directives")
    stored = stored_kinds()
    missing = [name for name, number in kinds.items() if number not in stored]
    assert kinds and not missing, f"the record of {release} has no directive of kind {missing}"
    return {*kinds, *(DETAILS_OF_FORMAT_3 if format_of(release) >= 3 else ())}


def has_effect(kind, found, expected):
    assert found == expected, f"directive {kind}: expected {expected}, found {found}"
    return True


def check(release):
    expected = read_record(release, "directives.json")
    assert unpack_complete(release) == expected.keys(), "each kind needs a recorded effect"
    expected["format"]["format"] = stored_cluster.running_format(release)
    if format_of(release) == 3:  # in format 4, the bytes of a dormant holder leave the quota
        expected["held_orphan"][0]["used_bytes"] = 0
    for state, effects in EFFECTS.items():
        with running(state):
            for kind in filter(expected.__contains__, effects):
                observe(effects[kind], lambda: has_effect(kind, effect_in(release, effects[kind]),
                                                          expected[kind]))


def jump_ahead(years):
    cli("dev down")
    os.environ["LD_PRELOAD"] = stored_cluster.future_clock(years)
    stored_cluster.start()


def leave_trash_clock_behind():
    """The clock then stays ahead, so that no recorded deadline passes in a test."""
    cli("dev up --secure --chunkds 5")
    sh(f"echo text >{MOUNT}/deleted; lumeofs sync {MOUNT}")
    cli("trash time / 1d")
    jump_ahead(40)  # the trash takes only files that are older than a minute
    sh(f"rm {MOUNT}/deleted; lumeofs sync {MOUNT}")
    cli("trash list", sees="/deleted")
    jump_ahead(80)


def order_servers():
    cli("raft transfer master-1")
    for number in (3, 2):
        cli(f"raft remove master-{number}")
        cli(f"dev stop metad{number}")
    cli("volume create second")
    cli("rebalance start --wait")
    for number in (5, 4):
        cli(f"node decommission datanode-{number} --wait")
    cli("node remove datanode-5")
    cli("recovery speed slow")
    cli("config set node_timeout 2h")
    cli("key rotate")


def start_client(name):
    """Mounts at `name`, and returns the client's process."""
    os.mkdir(name)
    # Another mount with the same key would tell the leader when this client has exited.
    cli(f"token create --name {name} --root >{CLUSTER}/{name}.key")
    os.chmod(CLUSTER / f"{name}.key", 0o600)
    guard = subprocess.Popen(["lumeofs-fuse", "127.0.0.1:19001", name, "-f", "-o",
                              f"norestart,key_file={CLUSTER}/{name}.key"])
    until(lambda: os.path.ismount(name))
    return int(sh(f"pgrep -P {guard.pid}"))


@contextmanager
def stalled_client(name, *directory):
    """A mount that has stopped with a lock and unwritten data. Yields its process and session.
    In `directory`, it also has an unlinked open file, an incomplete one and borrowed inodes."""
    client = start_client(name)
    writer = subprocess.Popen([sys.executable, "-c", WRITE_AND_STOP_CLIENT, name, str(client),
                               *directory], stdout=subprocess.PIPE)
    writer.stdout.readline()
    yield client, next(one["id"] for one in query("client list")["items"]
                       if one["mount"].endswith(name))
    writer.kill()


def is_verdict_logged():
    """No command tells a stored verdict from one that the leader has only in memory."""
    return any(b"writing" in path.read_bytes()
               for path in (DATA_DIR / "raft").rglob("*") if path.is_file())


def interrupt_clients(*directory):
    with stalled_client("evicted") as (client, session):
        cli(f"client evict {session}")
        os.kill(client, signal.SIGCONT)
        until(lambda: "FILES_RECOVERED" in problems())
    until(lambda: not sh("find /proc/[0-9]*/fd -lname '*/evicted/*' 2>/dev/null", status=None))
    sh("umount evicted")
    cli("mute FILES_RECOVERED --for 1d")
    assert not is_verdict_logged()
    with stalled_client("dormant", *directory) as (client, session):
        (CLUSTER / "dormant-session").write_text(session)
        until(lambda: f"session {session} does not respond" in (CLUSTER / "metad1.log").read_text())
        if directory:  # format 3, whose leader stores a verdict only on a connected client
            until(is_verdict_logged)
        os.kill(client, signal.SIGKILL)
    sh("umount --internal-only --no-canonicalize --lazy $PWD/dormant")


def order_volumes():
    Path("file").write_bytes(sample_data("file", 100))
    for volume in ("default", "second"):
        cli(f"upload file /file --volume {volume}")
    mirror = start_mirror()
    mirror.terminate()
    mirror.wait()
    sh(f"lumeofs dev down --dir {FOLLOWER}; mkdir {MOUNT}/scheduled {CLUSTER}/backups {STATES}")
    cli("snapshot schedule /scheduled --every 1d --keep 7")
    cli(f"backup now --to {CLUSTER}/backups")
    cli(f"backup schedule --to {CLUSTER}/backups --daily 03:30 --keep 9d")


def move_chunkd_to_another_address():
    cli("dev stop chunkd4")
    config = CLUSTER / "chunkd4.json"
    config.write_text(json.dumps(json.loads(config.read_text()) | {"address": "127.0.0.4"}))
    chunkd = subprocess.Popen(["lumeofs-chunkd", "-config", config], stderr=subprocess.DEVNULL)
    until(host_at_another_address)
    chunkd.terminate()
    chunkd.wait()


def order_features_of_format_3():
    move_chunkd_to_another_address()
    sh(f"mkdir -p {MOUNT}/held {MOUNT}/template/inner")
    cli("quota set /held --bytes 1G --inodes 10000")
    for job in "clone -r /template /copy", "chown -R 7:8 /copy", "rm -r /copy":
        cli(job)
    cli("export set 127.0.0.0/8 --squash none")
    cli("export set 10.0.7.0/24 /template --ro --squash all")


def order_features_of_format_4():
    cli("changes keep 7d --max-size 64M")
    sh(f"mkdir {MOUNT}/locked {MOUNT}/buckets; lumeofs sync {MOUNT}")
    cli("snapshot create /locked kept --lock 30d --anyway")  # the trash's clock lags by decades
    cli(f"token create --name gateway --gateway >{CLUSTER}/gateway.key")
    os.chmod(CLUSTER / "gateway.key", 0o600)
    cli(f"token create --name s3 --export /buckets --root --s3 >{CLUSTER}/s3.credentials")
    with stored_format_3.s3_client():
        until(lambda: query("gateway list")["items"])


def store_states(release):
    cli("dev stop metad1")
    sh(f"cp -a {DATA_DIR} old")
    cli("dev start metad1")
    until(lambda: query("node list"))
    cli("dev stop metad1")  # the copy will reach this term too
    cli("dev start metad1")
    # A new leader counts a chunkd as online before it has heard of its space.
    until(lambda: all(query(f"node show datanode-{n}")["total_bytes"] for n in (1, 2, 3)))
    cli("node maintenance datanode-3 --hours 5")
    cli("synceronly on")
    sh(f"umount {MOUNT}")
    confirming = start_client("confirming") if format_of(release) >= 4 else None
    if format_of(release) >= 3:  # `cluster stop` would wait for the dormant writer
        cli("""api POST /cluster/stop '{"enable": true}'""")
    if confirming:
        until(mount_that_has_confirmed)
        os.kill(confirming, signal.SIGKILL)
        sh("umount --internal-only --no-canonicalize --lazy $PWD/confirming")
    cli("dev stop metad1")
    # The chunkds have seen a later term than this copy has.
    sh(f"mv {DATA_DIR} {STATES}/serving; mv old {DATA_DIR}")
    cli("dev start metad1")
    until(lambda: "METADATA_OLD" in problems())
    cli("dev down")
    sh(f"""cd {CLUSTER}; mv {DATA_DIR} {STATES}/outdated
           lumeofs-metad-tool restore backups --config metad1.json
           mv {DATA_DIR} {STATES}/restored; rm -r chunkd* metad[23]* backups/*""")


def record(release):
    leave_trash_clock_behind()
    order_servers()
    order_volumes()
    if format_of(release) >= 4:
        order_features_of_format_4()
    if format_of(release) >= 3:
        order_features_of_format_3()
        interrupt_clients("/held")
    else:
        interrupt_clients()
    store_states(release)
    del os.environ["LD_PRELOAD"]
    stored_cluster.pack(release, "directives")
    record_effects(release)


def record_effects(release):
    kinds, found = unpack_complete(release), {}
    for state, effects in EFFECTS.items():
        with running(state):
            found.update({kind: observe(effect, lambda: effect_in(release, effect))
                          for kind, effect in effects.items() if kind in kinds})
    unobserved = [kind for kind in kinds if not found.get(kind)]
    assert not unobserved, f"EFFECTS shows nothing for {unobserved}"
    stored_cluster.write_record(release, "directives.json", found)
