# SPDX-License-Identifier: Apache-2.0
"""`lumeofs upload` over an existing file never leaves a readable part of it."""
import os
import subprocess

from lab import sh, until

NOBODY = "setpriv --reuid 65534 --regid 65534 --clear-groups user/lumeofs"
AS_USER = "--key configs/user.key --metads 10.77.0.1:9101"
ATTRIBUTES = "stat -c '%a %u:%g' {0}; getfattr -d -m - {0}; lumeofs policy get $PWD/{0}"


def prepare():
    sh("""mkdir -p user mnt/up; cp $BUILD/bin/lumeofs user
          install -m 600 -o 65534 configs/client.key configs/user.key
          head -c 300K /dev/urandom >old; head -c 200K /dev/urandom >new; echo tiny >tiny
          head -c 400K /dev/urandom >larger; : >empty; head -c 4M /dev/urandom >large""")


def replaces_by_rename():
    prepare()
    sh("""cp old mnt/up/f; cd mnt/up; chown 7:8 f; chmod 640 f; setfacl -m u:5:r f; ln -s f link
          setfattr -n user.a -v b f; setfattr -n lumeofs.policy -v replica:2 f
          setfacl -dm u:9:rwx .""")
    before = sh(ATTRIBUTES.format("mnt/up/f"))
    with open("mnt/up/f", "rb") as reader, open("old", "rb") as old:
        sh("lumeofs upload new /up/link >said; cmp new mnt/up/f; ls -A mnt/up", r"\Af\nlink\n\Z")
        assert reader.read() == old.read()
    assert sh(ATTRIBUTES.format("mnt/up/f")) == before and os.path.islink("mnt/up/link")


def keeps_other_names_and_owners():
    prepare()
    sh("mkdir mnt/linked; cp old mnt/linked/f; ln mnt/linked/{f,g}; chmod 666 mnt/linked/f")
    for name in ("new", "larger", "tiny", "old", "empty", "tiny", "empty", "new"):
        sh(f"{NOBODY} upload {name} /linked/f {AS_USER}; cmp {name} mnt/linked/g")
    sh("stat -c '%h %u' mnt/linked/f; ls -A mnt/linked", r"\A2 0\nf\ng\n\Z")


def errors_keep_the_old_version():
    prepare()
    sh("""mkdir -p mnt/open/small; chmod 777 mnt/open; install -m 666 old mnt/open/small/f
          lumeofs quota set /open/small --bytes 1200K; head -c 1100K large >fits
          cp fits holey; truncate -s 3M holey; touch -d @1000 mnt/open/small/f; mkdir spool
          umask 077; lumeofs token create --name mapped --as 7:7 >configs/mapped.key
          lumeofs token create --name small --export /open/small --root >configs/small.key""")
    old = "cmp old mnt/open/small/f"
    sh("lumeofs upload large /open/small/f", "(?i)quota", 1)
    sh(f"{old}; stat -c %Y mnt/open/small/f", "^1000$")
    # Holes are free, so `holey` fits in place of the old version, but not beside it.
    sh("""lumeofs upload holey /open/small/f; cmp holey mnt/open/small/f
          lumeofs upload old /open/small/f""")
    # This key sees no directory above the quota.
    inside = "TMPDIR=spool lumeofs upload --key configs/small.key"
    sh(f"{inside} large /f", "(?i)quota", 1)
    sh(f"{old}; {inside.replace('spool', 'absent')} fits /f", "cannot save the old version", 1)
    sh(f"{old}; {inside} fits /f; cmp fits mnt/open/small/f; {inside} old /f; rmdir spool")

    # Neither another policy nor a target that cannot be read puts the old version at risk.
    mapped = "lumeofs upload --key configs/mapped.key"
    sh(f"lumeofs policy set /open/small ec:2+1; {mapped} large /open/small/f", "(?i)quota", 1)
    sh(f"{old}; chmod 622 mnt/open/small/f; {mapped} large /open/small/f", "(?i)quota", 1)
    sh(f"{old}; {mapped} fits /open/small/f; cmp fits mnt/open/small/f")
    sh("ls -A mnt/open/small", r"\Af\n\Z")
    # This key can write in no directory above the file.
    sh(f"install -m 666 old mnt/shared; {mapped} new /shared; cmp new mnt/shared")


def unwritten_output_is_an_error():
    for command in "ls /", "status --json", "cat /long", "token create --name unwritten", "--help":
        sh(f"seq 100000 >mnt/long; lumeofs {command} >/dev/full", "could not be written", 1)


def a_killed_rewrite_cannot_be_opened():
    prepare()
    sh("""mkdir mnt/cut; install -m 666 old mnt/cut/f; cp tiny mnt/cut/whole
          head -c 40M /dev/urandom >slow; umask 077
          lumeofs token create --name cut --as 7:7 >configs/cut.key
          tc qdisc add dev host2 root tbf rate 40mbit burst 64k latency 50ms""")
    upload = "TMPDIR=. exec lumeofs upload --key configs/cut.key"
    with subprocess.Popen(["bash", "-c", f"{upload} slow /cut/f"]) as killed:
        until(lambda: sh("lumeofs file info /cut/f", r" 0 bytes .*\nINDEX"))
        killed.kill()
    sh("tc qdisc del dev host2 root; cmp old lumeofs-upload-*; cat mnt/cut/f", "Input/output", 1)
    until(lambda: sh("lumeofs file info /cut/f", "^incomplete"))
    sh("lumeofs verify /cut/f", "incomplete", 1)
    sh("lumeofs clone -r /cut /cut2; cmp tiny mnt/cut2/whole", "has 1 incomplete file;")
    sh("cat mnt/cut2/f", "Input/output", 1)
    sh(f"({upload} new /cut/f); cmp new mnt/cut/f; rm -r mnt/cut2", "upload: 1 file,")


PARTS = (replaces_by_rename, keeps_other_names_and_owners, errors_keep_the_old_version,
         unwritten_output_is_an_error, a_killed_rewrite_cannot_be_opened)
