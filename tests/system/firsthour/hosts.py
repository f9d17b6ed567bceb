# SPDX-License-Identifier: Apache-2.0
"""Empty Debian hosts in namespaces: each has a disk, an address, and systemd as its first process.

The kernel is shared, so a host gets no unit of its base but the journal, cannot write /sys and
/proc/sys, and lacks the capabilities that reach beyond it.
"""
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3]))
from tests.support.cluster import network  # noqa: E402
from tests.support.cluster.processes import Supervisor, wait_until  # noqa: E402

PREPARE = r"""
truncate -s 8G $NAME.disk && mkfs.ext4 -q $NAME.disk
mkdir $NAME && mount -o loop,noinit_itable $NAME.disk $NAME
cd $NAME
mkdir -p dev proc sys run tmp mnt root
mkdir -p var/{tmp,log/apt,cache/apt/archives/partial,lib/apt/lists/partial}
chmod 1777 tmp var/tmp
for dir in bin sbin lib lib64; do ln -s usr/$dir; done
for dir in $LAYERS; do
    mkdir -p $dir .upper/$dir .work/$dir
    mount -t overlay base -o lowerdir=$BASE/$dir,upperdir=.upper/$dir,workdir=.work/$dir $dir
done
rm -rf etc/{lumeofs,fstab,hostname,systemd/system/*,apt/apt.conf.d/*,dpkg/dpkg.cfg.d/*}
rm -rf usr/sbin/policy-rc.d usr/lib/systemd/{system/*.wants,system-generators}
mkdir etc/systemd/system/sysinit.target.wants
ln -s /lib/systemd/system/systemd-journald.service $_
: > etc/machine-id; : > var/lib/dpkg/triggers/File; echo 127.0.0.1 localhost $NAME > etc/hosts
echo $NAME > etc/hostname
echo 'APT::Get::Assume-Yes "true";' > etc/apt/apt.conf.d/yes
[ -z "$PACKAGES" ] || cp $PACKAGES/*.deb root
mkdir $CGROUP/$NAME
"""
BOOT = r"""
hostname $NAME && cd $NAME
mount -t tmpfs -o mode=755 dev dev && cp -a /dev/{null,zero,full,random,urandom,tty,fuse} dev
ln -s pts/ptmx dev/ptmx && ln -s /proc/self/fd dev/fd && ln -s fd/0 dev/stdin
mount -t tmpfs -o mode=755 run run && mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sys sys && mount -t cgroup2 cgroup sys/fs/cgroup
pivot_root . mnt && umount -l /mnt && mount --make-rshared / && cd /
touch /run/$NAME.is-up
exec setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio,-audit_control,-audit_read \
    env -i container=lumeofs "$@"
"""
SYSTEMD = ["/lib/systemd/systemd", "--unit=multi-user.target"]
NO_SYSTEMD = ["/bin/bash", "-c", "sleep infinity & wait"]


def sh(command, sees="", status=0, within=(), **variables):
    done = subprocess.run([*within, "bash", "-o", "pipefail", "-ec", command], text=True,
                          errors="replace", timeout=900, env={**os.environ, **variables},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    assert status in (None, done.returncode) and re.search(sees, done.stdout, re.M), (
        f"{command}: expected status {status} and /{sees}/, found {done.returncode}:\n" +
        done.stdout[-3000:])
    return done.stdout


def until(attempt, seconds=90):
    """Tries until no assertion fails."""
    return wait_until(lambda: [attempt()], "a condition", seconds, 0.25, (AssertionError,))[0]


class Site:
    """The network and the control groups of all hosts. It ends all processes of its namespace."""
    def __init__(self, base, packages):
        self.hosts = []
        clean = " var/lib/apt var/cache/apt" if base else ""
        self.variables = {
            "BASE": base,
            "LAYERS": "usr etc var/lib/dpkg" + clean,
            "PACKAGES": packages,
            "CGROUP": os.path.abspath("cgroup/" + os.path.basename(os.getcwd()))
        }

    def __enter__(self):
        sh("""mount -t tmpfs run /run
              mkdir cgroup && mount -t cgroup2 cgroup cgroup && mkdir $CGROUP""", **self.variables)
        self.switch = network.Switch(Supervisor(Path.cwd()), own=True)
        return self

    def __exit__(self, failure, *_):
        for host in self.hosts if failure else ():
            print(sh(f"tail -n 15 {host.name}/var/log/lumeofs/*.log", status=None))
        if self.hosts:
            os.kill(-1, signal.SIGKILL)
        until(lambda: sh("find $CGROUP -depth -type d -delete", **self.variables))

    def host(self, init=SYSTEMD, **variables):
        number = len(self.hosts) + 1
        self.hosts.append(Host(self.switch, number, init, {**self.variables, **variables}))
        self.hosts[-1].boot()
        return self.hosts[-1]


class Host:
    def __init__(self, switch, number, init, variables):
        self.name, self.address, self.init = f"node{number}", f"10.0.0.{number}", init
        self.variables = {**variables, "NAME": self.name}
        self.running = self.pid = None
        network.Host(switch, self.name, f"{self.address}/24").register()
        sh(PREPARE, **self.variables)

    def boot(self):
        enter = 'echo $$ > $CGROUP/$NAME/cgroup.procs && exec nsenter --net=/run/netns/$NAME "$@"'
        apart = ["unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--kill-child"]
        self.running = subprocess.Popen(
            ["sh", "-c", enter, "-", *apart, "bash", "-ec", BOOT, "-", *self.init],
            env={**os.environ, **self.variables}, stdin=subprocess.DEVNULL)
        self.pid = int(until(lambda: sh(f"pgrep -P {self.running.pid}")))
        # Before that a command would see the files of this machine.
        until(lambda: sh(f"ls /proc/{self.pid}/root/run/{self.name}.is-up"))
        if self.init == SYSTEMD:
            self.soon("systemctl is-active multi-user.target")

    def shut_down(self):
        os.kill(self.pid, signal.SIGRTMIN + 4)
        self.running.wait(300)

    def lose_power(self):
        self.running.kill()
        self.running.wait()
        os.kill(self.pid, signal.SIGKILL)
        os.waitpid(self.pid, 0)  # an orphan of this namespace

    def sh(self, command, sees="", status=0):
        within = ["nsenter", "-t", str(self.pid), "--all", "env", "-i", "-C", "/root", "HOME=/root",
                  "PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]
        return sh(command, sees, status, within)

    def soon(self, command, sees="", status=0):
        return until(lambda: self.sh(command, sees, status))
