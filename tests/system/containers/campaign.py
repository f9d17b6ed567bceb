# SPDX-License-Identifier: Apache-2.0
"""The long parts: upgrades and crashes under real programs, and the POSIX suite."""
import glob
import itertools
import os
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path

from lab import BUILD, TOP, figure, sh, until
from mounts import Mount, mount_in_pod
from recipes import prepare_runtime

AS_NOBODY = "cd / && setpriv --reuid nobody --regid nogroup --clear-groups "
UNIDENTIFIED = f"{TOP}/tests/system/containers/unidentified_callers.txt"
BOOKS = "select sum(delta) = (select sum(abalance) from pgbench_accounts) from pgbench_history"
# Each line says that a file is durable. A call that fails is reported, and the loop goes on.
WRITER = """n=0
while [ ! -e /data/stop ]; do
    n=$((n + 1))
    seq $n 20000 | dd of=/data/f$n conv=fsync status=none && sync /data && echo $n
    sleep 0.05
done"""


def repeat(command):
    """Runs a command again and again, until the file `enough` exists."""
    return subprocess.Popen(["bash", "-ec", f"while [ ! -e enough ]; do {command}; done"])


def start_postgres(data):
    os.environ["PATH"] = ":".join(glob.glob("/usr/lib/postgresql/*/bin") + [os.environ["PATH"]])
    os.environ.update(PGHOST="127.0.0.1", PGUSER="nobody", PGDATABASE="postgres")
    sh(f"chmod 755 . && install -d -o nobody {data}")
    sh(AS_NOBODY + f"initdb --data-checksums --no-locale {data}")
    sh(AS_NOBODY + f"pg_ctl start -D {data} -l {data}/log -o \"-k '' -c shared_buffers=8MB\"")
    sh("pgbench -i -s 2 && psql -c 'create extension amcheck'")


def upgrades_under_load(count):
    mount = Mount("busy")
    start_postgres(data := os.path.abspath("busy/pg"))
    build = "cc -O1 -o {0}/program {0}/program.c && {0}/program"
    sh(f"""mkdir busy/src busy/fsx; cp {TOP}/tests/system/containers/program.c .
           cp program.c busy/src; {build.format('.')}""")
    loads = [repeat("pgbench -n -c2 -T3 >>pgbench.out"),
             repeat(build.format("busy/src") + "; cmp program busy/src/program"),
             repeat(f"{BUILD}/bin/lfsx --seed $RANDOM --ops 2000 busy/fsx >/dev/null")]
    pauses = [mount.upgrade() for _ in range(count)]
    Path("enough").touch()
    assert [load.wait(180) for load in loads] == [0, 0, 0]
    sh(f"psql -Atc '{BOOKS}'", "^t$")
    sh("pg_amcheck --heapallindexed")
    sh(AS_NOBODY + f"pg_ctl stop -D {data} && pg_checksums {os.path.abspath('mnt/pg')}")
    assert not re.search("PANIC|FATAL|ERROR", Path("mnt/pg/log").read_text())
    mount.unmount()
    figure("upgrade_pause_median_ms", statistics.median(pauses))
    figure("upgrade_pause_longest_ms", max(pauses))


def kills_under_container(count):
    mount = Mount("killed")
    prepare_runtime()
    os.mkdir("killed/volume")
    Path("box/writer").write_text(WRITER)
    sh(f"""cd box; jq --rawfile script writer '.process.args = ["sh", "-c", $script]
           | .mounts += [{{source: "{os.getcwd()}/killed/volume", destination: "/data",
                           options: ["bind"]}}]' base.json >config.json""")
    with open("durable", "wb") as out, open("writer.errors", "wb") as errors:
        container = subprocess.Popen(["crun", "run", "writer"], cwd="box", stdout=out,
                                     stderr=errors, stdin=subprocess.DEVNULL)

    def durable():
        return Path("durable").read_text().split()

    recoveries = []
    for pause in itertools.islice(itertools.cycle((0.6, 0.63, 0.71, 0.77)), count):
        time.sleep(pause)
        mount.kill_client()
        began, before = time.monotonic(), len(durable())
        until(lambda: len(durable()) >= before + 2)  # the first may have been under way
        recoveries.append(time.monotonic() - began)
    Path("mnt/volume/stop").touch()
    assert container.wait(60) == 0
    assert Path("writer.errors").read_text() == "", Path("writer.errors").read_text()
    for number in range(1, int(durable()[-1]) + 1):
        expected = "".join(f"{line}\n" for line in range(number, 20_001))
        assert Path(f"mnt/volume/f{number}").read_text() == expected, number
    mount.unmount()
    figure("restart_median_s", statistics.median(recoveries))
    figure("restart_longest_s", max(recoveries))


def campaign(_, count):
    upgrades_under_load(count)
    kills_under_container(count)
    return f"{count} upgrades and {count} kills"


def run_posix(directory, known=f"{TOP}/tests/posix/known_failures.txt"):
    # Not every seed of local/differential meets its known failure.
    seed = ["--seed", "0"] if known == UNIDENTIFIED else []
    return subprocess.call([sys.executable, f"{TOP}/tests/posix/run", "--known", known,
                            os.path.abspath(directory), "--quick", *seed])


def posix(*_):
    sh("chmod 755 .")
    pod = mount_in_pod("posix", "suid,dev")
    outside = run_posix("pod/posix", UNIDENTIFIED)
    pod.unmount()
    mapped = Mount("mapped-posix", "idmap,suid,dev")
    with_idmap = run_posix("mapped-posix")
    mapped.unmount()
    assert (outside, with_idmap) == (0, 0)
    return "outside the PID namespace, and with idmap"


def hidepid(*_):
    # The client is not root, so that hidepid applies to it. It may still mount and write its log.
    sh("chmod 755 .; install -o 4321 -m 600 /etc/lumeofs/client.key hidden.key")
    capabilities = "+sys_admin,+dac_override"
    sh("mount -t proc -o hidepid=invisible proc /proc; echo user_allow_other >>/etc/fuse.conf")
    as_user = ["setpriv", "--reuid", "4321", "--regid", "4321", "--clear-groups",
               "--inh-caps", capabilities, "--ambient-caps", capabilities]
    hidden = Mount("hidden", "key_file=" + os.path.abspath("hidden.key"), as_user)
    invisible = run_posix("hidden", UNIDENTIFIED)
    hidden.unmount()
    os.remove("hidden.key")
    assert invisible == 0
    return "callers are hidden from the client"
