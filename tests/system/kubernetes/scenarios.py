# SPDX-License-Identifier: Apache-2.0
"""The steps of the suite. Each takes the Lab and the command line."""
import functools
import glob
import os
import random
import signal
import statistics
from pathlib import Path

import driver
import kube
from controller import MIB, items, repeated
from driver import IMAGES, Pod, claim, controller
from lab import TOP, figure, sh, until
from records import Report

WRITER = "python3 /run/shared/records.py /part/records /run/shared/"
NOBODY = 65534


def entries(lab):
    return lab.api("GET /raft/status", lab.leader())["commit_index"]


def example(lab, options):
    sh(f"kubectl apply --validate=strict -f {TOP}/packaging/kubernetes/example.yaml")
    files = claim("example", "ReadWriteMany", 10 << 30)
    until(lambda: kube.is_ready(kube.api(driver.DEFAULT + "/pods/example")), 300)
    until(lambda: sh("kubectl logs example", "10.0G"))
    sh(f"kubectl exec example -- sh -c 'echo hello >/data/f'; cat {files}/f", "hello")
    repeated(lambda: controller.CreateSnapshot(name="first", source_volume_id="example"))
    claim("view", "ReadOnlyMany", 10 << 30,
          volume_content_source={"snapshot": {"snapshot_id": "first"}})
    Pod("view", user=1000, group=2000).sh(
        "cat /data/f; touch /data/g", "(?s)(?=.*hello).*Read-only", 1)


def upgrades(lab, options):
    """The leader is killed after the record writer has stopped, to measure only the handovers."""
    writer = Report("/run/shared/writer", claim("writer", "ReadWriteMany") + "/part/records")
    claim("postgres", "ReadWriteOncePod")
    Pod("writer", WRITER + "writer", 1000, 2000, sub_path=True)
    setup = (f"export PATH={max(glob.glob('/usr/lib/postgresql/*/bin'))}:$PATH PGDATA=/data/db "
             "PGHOST=/run/shared PGDATABASE=postgres; cd /run/shared; ")
    database = Pod("postgres", setup + """{ initdb --data-checksums &&
        pg_ctl start -t 600 -o '-k /run/shared -c listen_addresses= -c checkpoint_timeout=30' &&
        pgbench -i && touch started && while [ ! -e stop ]; do
            pgbench -n -c 2 --rate 10 -T 10 || echo ERROR; done; } >postgres.log 2>&1
        touch ended""", NOBODY, 2000)
    until(lambda: {"started", "ended"} & set(os.listdir("/run/shared")), 600)
    for turn in range(options.count):
        image = sorted(IMAGES)[1 - turn % 2]
        driver.replace(["node", "guard"], image)
        until(lambda: sum(row["release"] == "previous" for row in items("client list"))
              == 2 * image.endswith("previous"))
        kube.stop("kubelet")
        kube.start("kubelet")
        if turn % 7 < 3:
            driver.replace([["guard"], ["node", "guard"], ["node"]][turn % 7])
        writer.continues()
        assert not os.path.exists("/run/shared/ended"), sh("tail /run/shared/postgres.log")
    figure("handover_pause_s", writer.stop())
    leader = lab.leader()
    lab.stop(leader, signal.SIGKILL)
    driver.replace(["node", "guard"], min(IMAGES))
    lab.start(leader)
    Path("/run/shared/stop").touch()
    until(lambda: os.path.exists("/run/shared/ended"), 300)
    sh("grep -E 'ERROR|FATAL|PANIC|WARNING' /run/shared/postgres.log", status=1)
    count = int(sh("awk '/actually processed/ {n += $NF} END {print n}' /run/shared/postgres.log"))
    assert count > 0
    database.sh(setup + """psql -Atc 'select count(*), sum(delta) =
        (select sum(abalance) from pgbench_accounts) from pgbench_history'
        pg_ctl stop -t 170; pg_checksums""", rf"^{count}\|t$")
    figure("transactions", count)
    lab.wait_until_stable(3)


def kills(lab, options):
    writer = Report("/run/shared/killed", claim("killed") + "/part/records")
    pod = Pod("killed", WRITER + "killed", sub_path=True)
    driver.wait_for_guard()
    kube.kill(driver.pids_of("node"))
    writer.continues()
    driver.wait_for_guard()
    writer.continues()
    kube.kill(driver.pids_of("guard"))
    writer.continues()
    writer.stop()
    pod.sh("echo new >/part/f; cat /data/part/f", "new")
    driver.wait_for_guard()


def quota(lab, options):
    claim("quota", size=10 * MIB)
    pod, fill = Pod("quota"), "dd if=/dev/zero of=/data/f bs=1M count=40 conv=fsync"
    pod.sh(fill, "Disk quota exceeded", 1)
    for command in "mkdir /data/.snap/kept", "setfattr -n lumeofs.quota.bytes -v 1T /data":
        pod.sh(command, "not permitted", 1)
    controller.ControllerExpandVolume(volume_id="quota",
                                      capacity_range={"required_bytes": 100 * MIB})
    until(lambda: pod.sh("df -m /data", " 100 "))
    pod.sh(fill)


def groups(lab, options):
    files = claim("groups")
    sh(f"cd {files}; umask 077; mkdir 1; touch 1/{{1..1000}}; lumeofs sync .")
    for copy in range(2, options.files // 1000 + 1):
        sh(f"lumeofs clone -r /k8s/volumes/groups/data/{{1,{copy}}}")
    before = entries(lab)
    pod = Pod("groups", user=1000, group=2000, waits=False)
    pod.wait_until_ready(1200)
    figure("first_start_entries", entries(lab) - before)
    pod.sh("find /data -type f -gid 2000 -perm 660 | wc -l", f"^{options.files}$")
    driver.delete_pods()
    driver.wait_until_unmounted()
    before = entries(lab)
    pod = Pod("groups", user=1000, group=2000)
    used = entries(lab) - before
    figure("second_start_entries", used)
    assert used < 10
    pod.sh("echo more >>/data/1/1; touch /data/1/new; stat -c %u:%g /data/1/new", "1000:2000")


def untar(lab, options):
    count = options.files // 20
    for number in range(count):
        path = Path(f"tree/{number // 50}/{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(random.randbytes(int(2 ** random.uniform(8, 15))))
    sh("tar -cf /run/shared/tree.tar tree; rm -r tree; mkdir mnt/plain")
    claim("untar", size=100 << 30)
    places = {"mnt/plain": sh, "/data": Pod("untar").sh}
    driver.wait_for_guard()
    times, used = {place: [] for place in places}, {place: [] for place in places}
    for turn in range(5):
        for place, run in places.items():
            before = entries(lab)
            began, ended = run(f"""cd {place}; /usr/bin/date +%s.%N; mkdir {turn}
                /usr/bin/tar -C {turn} -xf /run/shared/tree.tar
                getfattr --only-values -n system.lumeofs.sync .; /usr/bin/date +%s.%N""").split()
            times[place].append(float(ended) - float(began))
            used[place].append(entries(lab) - before)
    sh("diff -r mnt/plain/0 mnt/k8s/volumes/untar/data/0")
    plain, pod = map(statistics.median, times.values())
    figure("pod_untar_ratio", plain / pod)
    plain, pod = map(statistics.median, used.values())
    figure("pod_untar_entries_ratio", pod / plain)


def outage(lab, options):
    claim("whole")
    claim("partial")
    claim("reader", "ReadWriteMany")
    write = "while echo x >>/data/f; do sleep 0.1; done"
    whole, partial = Pod("whole", write), Pod("partial", write, sub_path=True)
    reader = Pod("reader", """echo kept >/part/f; /usr/bin/sync /part/f
        while stat /part >/dev/null && grep -q kept /part/f; do
            touch /run/shared/read; sleep 0.5; done""", sub_path=True)
    beside_reader = functools.partial(Pod, sub_path=True, volume="reader")
    neighbour = beside_reader("neighbour")
    has_read = Path("/run/shared/read")
    until(has_read.exists)
    driver.wait_for_guard()
    staged = glob.glob("/var/lib/kubelet/plugins/kubernetes.io/csi/*/*/globalmount")
    assert len(staged) == 3
    servers = list(lab.running)
    for name in servers:
        lab.stop(name, signal.SIGKILL)
    try:
        for path in staged:
            until(lambda: b'"lease_valid":false' in os.getxattr(path, "system.lumeofs.stats"))
        late, cancelled = (beside_reader(name, waits=False) for name in ("late", "cancelled"))
        for pod in late, cancelled:
            until(lambda: "failed to prepare subPath" in str(kube.api(pod.path)["status"]), 300)
        has_read.unlink()
        driver.delete(whole, partial, cancelled)
        kube.stop("kubelet")
        kube.start("kubelet")
        driver.delete(neighbour)
        assert not has_read.exists() and not kube.is_ready(kube.api(late.path))
    finally:
        for name in servers:
            lab.start(name)
    lab.wait_until_stable(3)
    until(has_read.exists, 300)  # its loop ends at the first error
    assert kube.api(reader.path)["status"]["containerStatuses"][0]["restartCount"] == 0
    late.wait_until_ready()
    late.sh("cat /part/f", "kept")
    # The restarted kubelet has forgotten any volume that it was unstaging. That must block no pod.
    for pod in [Pod(name, waits=False) for name in ("whole", "partial")]:
        pod.wait_until_ready()
        pod.sh("cat /data/f; echo y >>/data/f", "^x$")


def stale_mounts(lab, options):
    claim("stale")
    pod = Pod("stale", sub_path=True)
    pod.sh("echo kept >/part/f; /usr/bin/sync /part/f")
    driver.wait_for_guard()
    kube.kill(driver.pids_of("node") + driver.pids_of("guard"))
    pod.sh("cat /part/f", "not connected", 1)
    driver.delete_pods()
    pod = Pod("stale", sub_path=True)
    pod.sh("cat /part/f", "kept")
    kube.reboot()
    until(lambda: os.path.exists("/run/lumeofs-csi") and os.listdir("/run/lumeofs-csi"), 300)
    until(lambda: pod.sh("cat /part/f", "kept"), 300)


STEPS = {step.__name__: step
         for step in (example, quota, groups, untar, upgrades, kills, outage, stale_mounts)}
