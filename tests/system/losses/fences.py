# SPDX-License-Identifier: Apache-2.0
"""One loss at a time: whom it stops, who is told, and what ends that."""
import json
import os
import re
import signal
from pathlib import Path

from authors import FENCED, Author
from causes import lost_lock
from jobs import NEW, OLD, PRODUCER, Replace, python, replacement
from lab import sh, until
from mounts import Mount

FULL = "No space left on device"
# Partial pieces stay in memory. Together they exceed what a full disk may still have free.
SCATTERER = """import os
for number in range(40):
    os.pwrite(1, bytes(200_000), number << 20)
os.write(2, b"ready\\n")
os.read(0, 1)"""
LOCKER = "import fcntl, os; fcntl.flock(os.open('lock', os.O_RDONLY), fcntl.LOCK_EX)\n"
MOVE = python("import shutil; shutil.move('new', 'data')", "")


def begin_replacement(author, mount, name, script=Replace.script):
    """Returns `PROGRAM >new; mv new data`, with the end of the program's output still in memory."""
    sh(f"""install -d -m 777 mnt/{name}; cd mnt/{name}; {Replace.prepare}
           install -m 666 data old; install -m 666 data spare; install /dev/null lock""")
    job = author.start(f"{mount.path}/{name}", script)
    assert "ready\n" in iter(job.stdout.readline, "")
    return job


def fails_to_replace(job, name, error):
    said = job.communicate("\n", 180)[0]
    data = Path("mnt", name, "data").read_bytes()
    assert data == OLD, f"it is replaced by {len(data)} bytes"
    assert job.returncode == 1 and re.search(f"cannot move.*{error}", said), said


def lose_output(cause, author, mount, name, producer=PRODUCER):
    """Only the program holds the lock, so that `mv` is stopped by the fence alone."""
    client = mount.client()
    program = LOCKER + producer if cause is lost_lock else producer
    job = begin_replacement(author, mount, name, replacement(program, "$INPUTS/1/7"))
    cause(mount, client, f"mnt/{name}/lock")
    fails_to_replace(job, name, FENCED)
    return f"{mount.path}/{name}"


def problem(code):
    """The problem's paragraph in `status`, as one line."""
    found = re.search(rf"^.*\b{code}\b.*(\n +.*)*", sh("lumeofs status", status=None), re.M)
    return " ".join(found[0].split()) if found else ""


def status_names(code, *words):
    def has_all():
        said = problem(code)
        assert all(word in said for word in words), said
        return True
    until(has_all)


def is_stopped(author, here):
    for command in "rm old", "mv old moved", "ln old linked", "truncate -s 1 old", "touch later":
        author.sh(here, command, FENCED, 1)
    author.sh(here, "cat old >/dev/null; echo more >>spare")


def goes_on(author, here):
    author.sh(here, "mv spare moved; ln moved spare; truncate -s 1 spare; rm moved")


def fence(cause):
    mount = Mount("fenced")
    anna, ben = Author(60_001, "batch").log_in(), Author(60_002, "batch")
    here = lose_output(cause, anna, mount, "job")
    is_stopped(anna, here)
    anna.sh(here, "gzip new", FENCED, 1)
    goes_on(ben, here)
    if Author.top:
        goes_on(Author(anna.uid, "login"), here)
    group = f"control group {(Author.top / 'batch').stat().st_ino}" if Author.top else ""
    status_names("CHANGES_LOST", f"user {anna.uid}", group, "/job/new",
                 "lumeofs sync --accept-loss", os.path.abspath(mount.path))
    until(lambda: "lumeofs sync --accept-loss" in Path(mount.log).read_text())

    # The mark binds all users and hosts.
    status_names("FILES_INCOMPLETE", "/job/new")
    ben.sh(here, "mv new data", FENCED, 1)
    until(lambda: json.loads(sh("lumeofs file info /job/new --json"))["lost_data"])
    # The leader lists the file up to a second before the mount has marked it.
    until(lambda: FENCED in sh("cd mnt/job; ln new probe && rm probe", status=None))
    for command in "mv new data", "ln new linked":
        sh(f"cd mnt/job; {command}", FENCED, 1)

    for _ in range(2):
        anna.sh(here, "lumeofs sync .", "--accept-loss", 1)
    ben.sh(here, "lumeofs sync --accept-loss .")
    mount.upgrade()
    for crash in mount.kill_client, mount.kill_client_with_damaged_journal:
        crash()
        is_stopped(anna, here)

    anna.log_out()
    anna.sh(here, "mv new data", FENCED, 1)
    anna.sh(here, "cat $INPUTS/1/7 >new; mv new data")
    goes_on(anna, here)
    assert Path("mnt/job/data").read_bytes() == NEW
    until(lambda: "--accept-loss" not in problem("CHANGES_LOST") + problem("FILES_INCOMPLETE"))
    until(lambda: not problem("FILES_INCOMPLETE"))
    sh(f"lumeofs sync --accept-loss {here}")
    mount.unmount()
    sh("rm -r mnt/job")
    return "it binds only its author, outlasts restarts, and ends with its file"


def outputs(cause):
    mount, anna = Mount("outputs"), Author(60_007, "first-job")
    here = lose_output(cause, anna, mount, "outputs", PRODUCER.replace("os.fsync(1)", "pass"))
    anna.sh(here, "touch new.done", FENCED, 1)
    until(lambda: os.stat("mnt/outputs/new").st_mtime == 0)  # so `make` builds it again
    for author, place in (Author(60_008, "second-job"), here), (Author(0, "mover"), "mnt/outputs"):
        author.sh(place, "cat new", FENCED, 1)
        author.sh(place, MOVE, FENCED, 1)  # it copies the file when the rename fails
    assert Path("mnt/outputs/data").read_bytes() == OLD
    anna.sh(here, "cat $INPUTS/1/7 >new; touch new.done")
    assert Path("mnt/outputs/new").read_bytes() == NEW
    anna.sh(here, "lumeofs sync --accept-loss .")
    mount.unmount()
    sh("rm -r mnt/outputs")
    return "nobody reads one that was never synced, and the next attempt replaces it"


def policies(cause):
    anna, ben = Author(60_003, "first").log_in(), Author(60_004, "second")
    mount = Mount("everybody", "on_loss=mount")
    here = lose_output(cause, anna, mount, "everybody")
    anna.log_out()
    is_stopped(ben, here)
    sh(f"lumeofs sync --accept-loss {here}")
    goes_on(ben, here)
    mount.unmount()

    mount = Mount("nobody", "on_loss=continue")
    here = lose_output(cause, anna.log_in(), mount, "nobody")
    goes_on(anna, here)
    anna.sh(here, "lumeofs sync .", "were lost", 1)
    anna.sh(here, "lumeofs sync .")
    mount.unmount()

    # Root's loss binds the users of its group, such as a service's workers.
    if Author.top:
        mount, root = Mount("service"), Author(0, "second").log_in()
        here = lose_output(cause, root, mount, "service")
        is_stopped(ben, here)
        goes_on(anna, here)
        ben.sh(here, "lumeofs sync --accept-loss .", status=None)
        is_stopped(ben, here)
        root.sh(here, "lumeofs sync --accept-loss .")
        goes_on(ben, here)
        mount.unmount()
        root.log_out()
    anna.log_out()
    sh("rm -rf mnt/{everybody,nobody,service}")
    return "on_loss=mount, on_loss=continue, and a loss of root"


def resize_disks(lab, size):
    """The chunkds pause, because the kernel refuses a size that one has just outgrown."""
    pids = " ".join(str(lab.running[name].pid) for name in lab.chunkds())
    sh(f"kill -STOP {pids}")
    until(lambda: set(sh(f"ps -L -o state= -p '{pids}'").split()) == {"T"})
    sh(f"for disk in datanode-?; do mount -o remount,size={size} $disk; done; kill -CONT {pids}")


def full_disk(lab):
    mount, anna = Mount("full"), Author(60_005, "filler").log_in()
    sh("touch mnt/filler")
    client, here = mount.client(), "full/full"
    job = begin_replacement(anna, mount, "full", replacement(SCATTERER, ""))
    os.kill(client, signal.SIGSTOP)  # or it would write back while there is still room
    resize_disks(lab, "$(($(df --output=used $disk | tail -1) + 64))k")
    for size in "1M", "16k":
        sh(f"dd if=/dev/zero of=mnt/filler bs={size} oflag=sync,append conv=notrunc", FULL, 1)
    os.kill(client, signal.SIGCONT)
    until(lambda: "SPACE_FULL" in lab.problems())
    fails_to_replace(job, "full", f"({FULL}|{FENCED})")  # the latter once the cluster has the mark
    assert anna.is_fenced(mount)
    anna.sh(here, "mv old moved", FENCED, 1)
    anna.sh(here, "truncate -s 0 spare; rm old spare new lock")
    assert os.listdir("mnt/full") == ["data"] and not anna.is_fenced(mount)
    resize_disks(lab, "4G")
    until(lambda: "SPACE_FULL" not in lab.problems())
    until(lambda: "recovery_pending 0" in Path("full/.lumeofs/mount").read_text(), 120)
    anna.sh(here, "cat $INPUTS/1/7 >new; mv new data")
    assert Path("mnt/full/data").read_bytes() == NEW
    anna.sh(here, "lumeofs sync .", "were lost", 1)
    mount.unmount()
    return "its user cannot publish a short file, can delete files, and then goes on"
