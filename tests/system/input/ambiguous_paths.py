# SPDX-License-Identifier: Apache-2.0
"""A path with two meanings changes nothing, and each command that the refusal prints works."""
import json
import re
from pathlib import Path

from lab import sh

SURVEY = "find mnt/mnt /mnt/srv -printf '%p %U %s\\n' | sort"
CHANGES = ("rm -r {}", "rm {}/f", "chown -R 7 {}", "upload local {}/f", "download {}/f local",
           "clone /notes {}/new", "policy set {} replica:2", "quota set {} --bytes 1G",
           "snapshot create {} s", "snapshot rollback {} s", "trash time {} 1d", "trash purge {}",
           "trash restore {}", "token create --name t --export {}")


def meanings(command):
    """The commands that the refusal offers."""
    return re.findall("^ {6}(lumeofs .*)", sh(command, "has two meanings", 64), re.M)


def two_volumes():
    before = sh(SURVEY)
    for change in CHANGES:
        assert len(meanings("lumeofs " + change.format("/mnt/srv/run"))) == 2, change
    for path in ("/mnt/link/run", "/mnt/link", "/mnt/./srv/run", "//mnt/srv/run", "/mnt/srv/gone"):
        assert len(meanings(f"lumeofs chown -R 7 {path}")) == 2, path
    assert len(meanings("cd /; lumeofs chown 7 mnt/srv/run")) == 2
    assert len(meanings("lumeofs upload local /mnt/bound")) == 2  # or a new file of that name
    error = json.loads(sh("lumeofs rm /mnt/srv/run/f --json 2>/dev/null", status=64))["error"]
    assert [one["command"].split()[2] for one in error["meanings"]] == ["/run/f", "/mnt/srv/run/f"]
    assert sh(SURVEY) == before
    sh("lumeofs cat /mnt/srv/run/f; lumeofs trash time /mnt/srv/run", "^default\n/mnt/srv/run: ")

    odd = "$'a \\'b\\' $(c)\\n\\xe9'"
    sh(f"mkdir -p /mnt/srv/{odd}/d mnt/mnt/srv/{odd}")
    on_host, from_root = meanings(f"lumeofs rm -r /mnt/srv/{odd}")
    sh(on_host, r"\Alumeofs: removed 2 items at /a .*\(volume scratch, metads 10.0.1.1:9100,.*\n\Z")
    sh(f"test ! -e /mnt/srv/{odd} -a -e mnt/mnt/srv/{odd}")
    meanings(f"lumeofs rm -r /mnt/srv/{odd}")  # a repetition does not reach the other tree
    sh(from_root, r"removed 1 item at /mnt/srv/a .*\(volume default, ")
    assert sh(SURVEY).count("\n") == before.count("\n")


def one_meaning():
    sh("lumeofs chown -R 7 /mnt/srv/run --volume default", "owner of 2 items at /mnt/srv/run ")
    sh("lumeofs chown -R 8 /mnt/srv/run --volume scratch", r"owner of 2 items at /run \(volume scr")
    sh("stat -c %u mnt/mnt/srv/run/f /mnt/srv/run/f", r"\A7\n8\n\Z")
    # The first path chooses the volume, which has no /mnt.
    sh("cd /mnt/srv; lumeofs clone -r run /mnt/srv/copy; cat copy/f", "at /copy .*\nscratch$")
    sh("""cd /mnt/srv; lumeofs trash time copy 1d; lumeofs rm copy/f; touch copy/f
          lumeofs trash restore copy/f""", "next: .* --to /copy/f.old --volume scratch$", 1)
    # The directory is mounted under its own name.
    sh("""mkdir -p mnt/mnt/same/real /mnt/same; mount --bind mnt/mnt/same /mnt/same
          ln -s real /mnt/same/link; lumeofs trash time /mnt/same 1d
          lumeofs upload local /mnt/same/link/new; rm /mnt/same/real/new""")
    sh("lumeofs trash restore /mnt/same/real/new", "restored 1 deleted item at /mnt/same/real/new")
    sh("lumeofs rm /mnt/same/link/new; lumeofs trash purge /mnt/same", "purged 1 deleted item at")
    sh("""umask 077; lumeofs token create --name boss --manage >configs/boss.key
          lumeofs quota set /mnt/same --bytes 1G --key configs/boss.key""", "^/mnt/same ")
    # Both are in the same volume, but differ.
    sh("mkdir /mnt/same/sub; mount --bind mnt/mnt/srv /mnt/same/sub")
    assert len(meanings("lumeofs rm -r /mnt/same/sub/run")) == 2
    sh("umount /mnt/same/sub")
    sh("lumeofs clone -r /mnt/same/real /mnt/bound/new", "different mounts", 64)
    sh("umount /mnt/same")


def missing_and_dead_mounts():
    sh("umount /mnt/bound")
    sh("umount -f /mnt/srv 3</mnt/srv", status=32)  # this ends the connection, but it stays mounted
    [from_root] = meanings("lumeofs chown 9 /mnt/srv/run")
    sh(f"{from_root}; umount /mnt/srv; stat -c %u mnt/mnt/srv/run", "^9$")
    fstab = Path("/etc/fstab")
    fstab.write_text("10.0.1.1:@scratch /mnt/srv/ lumeofs noauto\n"
                     "10.0.1.1 /mnt/same fuse.lumeofs subdir=/mnt/same\n", encoding="utf-8")
    for command in ("lumeofs rm -r /mnt/srv/run", "lumeofs rm /mnt/link/run/f",
                    "cd /mnt/srv; lumeofs rm notes", "cd /mnt/srv; lumeofs upload $OLDPWD/local"):
        sh(command, "/mnt/srv is in /etc/fstab, but not mounted", 64)
    sh("lumeofs rm -r /mnt/same; lumeofs rm -r /mnt/srv/run --volume default")
    fstab.unlink()


def ambiguous_paths():
    sh("lumeofs volume create scratch")
    sh("""mount -t tmpfs none /mnt; mkdir -p /mnt/{srv,bound} mnt/mnt/{srv,link}/run mnt/mnt/bound
          lumeofs-fuse $LUMEOFS_METADS:@scratch /mnt/srv; ln -s srv /mnt/link; mkdir /mnt/srv/run
          mount --bind /mnt/srv/run /mnt/bound; echo local >local; touch mnt/notes
          echo default >mnt/mnt/srv/run/f; echo scratch >/mnt/srv/run/f; rmdir mnt/mnt/bound""")
    two_volumes()
    one_meaning()
    missing_and_dead_mounts()
    sh("umount /mnt")
