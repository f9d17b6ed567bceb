# SPDX-License-Identifier: Apache-2.0
"""The cost of `upload`, `download` and `rm`, and what holds with several files in flight."""
import os
import re
import subprocess
from pathlib import Path

from lab import sh, until

FILES = 200


def fill(directory, count, size):
    os.makedirs(directory)
    for number in range(count):
        Path(f"{directory}/f{number}").write_bytes(os.urandom(size))


def requests():
    """Without those whose number depends on the machine's pace. Releases go in timed batches."""
    metrics = sh("lumeofs metrics")
    counters = re.findall(r'^lumeofs_requests_total{op="(\w+)".* (\d+)$', metrics, re.M)
    return sum(int(count) for kind, count in counters
               if kind not in ("renew", "heartbeat", "touch", "status", "metrics", "release"))


def requests_per_file(command):
    before = requests()
    sh(command)
    return (requests() - before) / FILES


def requests_of_a_tree():
    for user in (0, 65534):
        fill(f"cost{user}/tree/a/b", FILES, 4096)
        sh(f"""mkdir -m 777 mnt/cost{user}; lumeofs sync mnt; chmod 755 .; cd cost{user}
               cp ../configs/client.key key; cp $BUILD/bin/lumeofs .; chown -R {user}:{user} .""")
        run = f"cd cost{user}; setpriv --reuid {user} --regid {user} --clear-groups ./lumeofs"
        up = requests_per_file(f"{run} upload tree /cost{user} --key key")
        down = requests_per_file(f"{run} download /cost{user}/tree back --key key")
        assert 1 <= up <= 3.2 and down <= 0.5, (user, up, down)
        sh(f"""cd cost{user}; diff -r tree back; lumeofs verify tree /cost{user}/tree
               rm key lumeofs""")


def cached_names_keep_permissions():
    sh("""mkdir -p rights mnt/rights/d; chmod 755 .; cp $BUILD/bin/lumeofs rights
          install -m 600 -o 65534 configs/client.key rights/key; chmod 777 rights
          mkdir -m 777 mnt/rights/d/in; echo text >mnt/rights/d/in/f""")
    run = "cd rights; rm -rf copy; setpriv --reuid 65534 --regid 65534 --clear-groups ./lumeofs"
    # The listing of d is allowed, and brings the names below it into the cache.
    for change, is_open in (("chmod 744 d", False), ("chmod 755 d", True),
                            ("setfacl -m u:65534:r d", False),
                            ("setfacl -b d; chgrp 65534 d; chmod 745 d", False),
                            ("chown 65534 d; chmod 655 d", False), ("chmod 500 d", True)):
        sh(f"cd mnt/rights; {change}; lumeofs sync .")
        sh(f"{run} download /rights copy --key key", "" if is_open else "denied", int(not is_open))
        assert os.path.exists("rights/copy/d/in/f") == is_open, change
    sh("rm -r rights")


def connections():
    names, values = (line.split() for line in open("/proc/net/snmp") if line.startswith("Tcp:"))
    return int(values[names.index("ActiveOpens")])


def removal_of_many_paths():
    for prefix in ("/", "mnt/"):
        opened = []
        for count in (1, 40):
            sh(f"mkdir mnt/gone; cd mnt/gone; seq {count} | xargs touch; lumeofs sync .")
            before = connections()
            sh(f"lumeofs rm $(seq -f {prefix}gone/%g {count})")
            opened.append(connections() - before)
            sh("rmdir mnt/gone")
        assert opened[1] <= opened[0] + 20, (prefix, opened)
    # A later path must not be answered from what an earlier removal has outdated.
    sh("mkdir -p mnt/gone/a/b mnt/gone/c; touch mnt/gone/f")
    sh("lumeofs rm -r /gone/a /gone/a/b", "/gone/a/b: |No such file.*/gone/a", 1)
    sh("lumeofs rm /gone/f /gone/c /gone; test ! -e mnt/gone")


def a_tree_under_a_quota():
    fill("fitting", 8, 100_000)
    fill("newer", 8, 100_000)
    sh("""mkdir mnt/tight; lumeofs quota set /tight --bytes 900K; lumeofs trash time /tight 0
          umask 077; lumeofs token create --name tight --export /tight --root >configs/tight.key""")
    # There is room for one more file, and this key reaches no directory outside the quota.
    upload = "TMPDIR=. lumeofs upload --key configs/tight.key"
    for version in ("fitting", "newer"):
        sh(f"{upload} {version}/. /; diff -r {version} mnt/tight")
    fill("excess", 4, 1_000_000)
    # A set-ID bit is not sent with the data, so that call meets the error first.
    sh("cd excess; mv f2 new; mv f3 setuid; chmod 4755 setuid; touch empty")
    said = sh(f"{upload} excess/. /", "upload: 1 file,", 1)
    for name in ("f0", "f1", "new", "setuid"):
        assert re.search(f"/{name}: .*quota", said, re.I), said
    sh("rm mnt/tight/empty; diff -r newer mnt/tight")


def a_killed_tree_upload():
    fill("doomed", 400, 20_000)
    with subprocess.Popen(["bash", "-c", "exec lumeofs upload doomed /killed"]) as upload:
        until(lambda: sh("ls mnt/killed"))
        upload.kill()
    sh("cd mnt/killed; for name in $(ls -A); do cmp $name ../../doomed/$name; done")
    sh("lumeofs upload doomed/. /killed; lumeofs verify doomed/. /killed")


def progress_only_on_a_terminal():
    fill("shown", 3, 100)
    assert "\r" not in sh("lumeofs upload shown /unseen")
    sh("script -qec 'lumeofs upload shown /shown' /dev/null", r"\[[# ]{30}\] +\d+ % ")


PARTS = (requests_of_a_tree, cached_names_keep_permissions, removal_of_many_paths,
         a_tree_under_a_quota, a_killed_tree_upload, progress_only_on_a_terminal)
