# SPDX-License-Identifier: Apache-2.0
"""The mount helper under mount(8): fstab types, bg, -N and SELinux contexts."""
import re
import subprocess

from lab import sh, until

SOURCE = "10.77.0.1:9101:/"
WALL = "table ip wall { chain out { type filter hook output priority 0; tcp dport 9101 reject; }; }"


def fstab_type():
    sh(f"""mkdir typed; echo "{SOURCE} $PWD/typed lumeofs _netdev,bg 0 0" >fstab
           mount -a -T fstab; mount -a -T fstab; mount -T fstab -o remount,ro $PWD/typed
           findmnt -n -o FSTYPE,OPTIONS typed; umount typed""", r"\Afuse.lumeofs +ro,.*\n\Z")


def flags_of_mount() -> None:
    mount = f"mount -t lumeofs {SOURCE} flagged"
    sh(f"mkdir flagged; {mount} -f")
    sh("findmnt flagged", status=1)
    sh(f"{mount} -n -s -o unheard; cat flagged/anna/f; umount flagged", "^mine$")


def background():
    """The mounts are in the network of host 4, which a firewall cuts off."""
    apart = "nsenter --net=/run/netns/host4"
    sh(f"mkdir late; {apart} nft '{WALL}'")
    mount = f"{apart} mount -t lumeofs {SOURCE} late -o bg"
    pids = [re.search(r"process (\d+) mounts it", sh(mount + more))[1]
            for more in ("", ",soft,timeo=1")]
    sh(f"SYSTEMD_EXEC_PID=$$ exec {mount},soft,timeo=1", "no metadata leader responded", 32)
    sh("findmnt late", status=1)
    sh(f"{apart} nft flush ruleset")
    until(lambda: sh(f"ps -o stat= -p {','.join(pids)} | grep -vc Z", "^1$"))
    sh("findmnt -n late | wc -l; cat late/anna/f; umount late", r"\A1\nmine\n\Z")


def namespace(*flags, prepare=":"):
    holder = subprocess.Popen(["unshare", "--mount", *flags, "sh", "-c", f"{prepare}; echo; cat"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    return holder


def other_namespace():
    sh("mkdir there own-etc")
    mount = f"mount -t fuse.lumeofs {SOURCE} $PWD/there -N"
    with namespace() as other:
        sh(f"{mount} {other.pid}")
        sh("findmnt there", status=1)
        sh(f"cat /proc/{other.pid}/root$PWD/there/anna/f; umount -N {other.pid} $PWD/there", "mine")
    for container in (namespace(prepare="mount --bind own-etc /etc"), namespace("--map-root-user")):
        with container:
            sh(f"{mount} {container.pid}", "it is a container's", 32)
            sh(f"! grep /there /proc/{{self,{container.pid}}}/mounts")


def selinux_context():
    """mount(8) drops the option without SELinux. The kernel then refuses it."""
    context = 'context="system_u:object_r:httpd_sys_content_t:s0:c1,c2"'
    said = sh(f"""mkdir labelled; mount.fuse.lumeofs {SOURCE} labelled -o '{context}'
                  findmnt -n -o OPTIONS labelled; umount labelled""", status=None)
    assert context in said or "SELinux is disabled, or rejects" in said, said


PARTS = (fstab_type, flags_of_mount, background, other_namespace, selinux_context)
