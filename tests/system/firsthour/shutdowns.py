# SPDX-License-Identifier: Apache-2.0
"""Steps that shut hosts down under a verified load (docs/SHUTDOWN.md)."""
import concurrent.futures
import contextlib
import os
import time

from hosts import Host, sh

SOURCE = "10.0.0.1,10.0.0.2,10.0.0.3:/"
WRITER = "/usr/bin/python3 -IS /srv/writer.py"
MOUNTS = ["/srv/fstab", "/srv/manual", "/srv/direct"]
# The host loses its network as early as systemd allows.
LINK = """[Unit]
DefaultDependencies=no
Wants=network.target
Before=network.target network-online.target shutdown.target
Conflicts=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link set eth0 up
ExecStop=ip link set eth0 down
[Install]
WantedBy=multi-user.target"""


def on_all(hosts, action):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(action, hosts))


@contextlib.contextmanager
def hosts_with_fstab(site, options=""):
    def prepare(host):
        sh("""install -D -t $NAME/srv $HERE/writer.py
              generators=lib/systemd/system-generators
              install -D -t $NAME/usr/$generators $BASE/$generators/systemd-fstab-generator""",
           HERE=os.path.dirname(os.path.abspath(__file__)), **host.variables)
        host.sh(f"""mkdir -p {" ".join(MOUNTS)}; mkdir -m 777 /srv/ledgers
            echo '{SOURCE} /srv/fstab fuse.lumeofs _netdev,nofail,allow_other{options}' > /etc/fstab
            echo '{LINK}' > /etc/systemd/system/link.service
            systemctl enable --now link.service remote-fs.target""")
        site.hosts[0].soon("lumeofs status", r"\Ahealthy")
        host.sh("systemctl start srv-fstab.mount")

    on_all(site.hosts[:3], prepare)
    yield site.hosts[:3]
    on_all(site.hosts[:3], lambda host: host.sh(
        "rm -r /etc/fstab /srv/ledgers; umount -a -t fuse.lumeofs"))


def start_writer(host, command):
    count = "find /srv/ledgers -type f ! -empty | wc -l"
    before = int(host.sh(count))
    host.sh(command)
    host.soon(count, f"^{before + 1}$")


def start_load(host, turn):
    """The service names neither its mounts nor the network. The scopes stand for logins."""
    host.soon("mountpoint /srv/fstab")
    mounts = " ".join(MOUNTS[turn % 3:] + MOUNTS[:turn % 3])
    start_writer(host, f"""
        systemd-run --scope mount -t fuse.lumeofs {SOURCE} /srv/manual -o _netdev,allow_other
        systemd-run --scope lumeofs-fuse {SOURCE} /srv/direct
        systemd-run -u load {WRITER} write /srv/ledgers {(0.3, 0.3, 3)[turn % 3]} {mounts}""")


def verify(host):
    host.soon("mountpoint /srv/fstab")
    return int(host.sh(f"systemctl stop 'load*'; {WRITER} verify /srv/ledgers /srv/fstab"))


def restart(hosts):
    """Returns the seconds that the shutdown took."""
    began = time.monotonic()
    on_all(hosts, Host.shut_down)
    took = time.monotonic() - began
    on_all(hosts, Host.boot)
    return took


def campaign(site, reboots, power_offs):
    took = []
    with hosts_with_fstab(site) as hosts:
        idle = hosts
        for turn in range(reboots + power_offs):
            hosts[0].soon("lumeofs status", r"\Ahealthy.*\nmetads +3 of 3.*\nchunkds +3 of 3")
            on_all(idle, lambda host: start_load(host, turn + hosts.index(host)))
            idle = [hosts[turn % 3]] if turn < reboots else hosts
            took.append(f"{restart(idle):.1f}")
        writes = sum(on_all(hosts, verify))
        for host in hosts:
            host.sh("grep 'wait for mounts has reached' /var/log/lumeofs/*.log", status=1)
    return f"{writes} writes kept; the shutdowns took {' '.join(took)} s"


def one_reboot_and_one_power_off(site):
    return campaign(site, 1, 1)


def ten_reboots_and_five_power_offs(site):
    return campaign(site, 10, 5)


def a_slow_service_at_a_power_off(site):
    """It takes longer than the servers wait for a mount whose host stays on. Its own mount gets
    no signal until then, and is the only one."""
    with hosts_with_fstab(site) as hosts:
        on_all(hosts, lambda host: host.sh("systemctl stop srv-fstab.mount"))
        hosts[0].sh("systemd-run -u client -p After=network.target -p After=remote-fs-pre.target "
                    f"lumeofs-fuse {SOURCE} /srv/direct -f")
        hosts[0].soon("mountpoint /srv/direct")
        start_writer(hosts[0], "systemd-run -u load -p TimeoutStopSec=5min -p After=client.service "
                               f"{WRITER} write /srv/ledgers 140 /srv/direct")
        took = restart(hosts)
        assert took > 140 and verify(hosts[0]) > 0, took


def the_cluster_stops_and_returns_late(site):
    with hosts_with_fstab(site, ",x-systemd.mount-timeout=5") as (one, two, three):
        three.sh("systemd-run sh -c 'exec > /srv/fstab/held; seq 9999; : > /run/held; sleep 1d'")
        three.soon("ls /run/held")
        one.sh("lumeofs cluster stop --timeout soon", "--timeout", 64)
        one.sh("lumeofs cluster stop", "all writes are durable")
        three.lose_power()
        one.sh("lumeofs status", "CLUSTER_STOPPED", 1)
        on_all((one, two), Host.shut_down)
        one.boot()
        one.soon("journalctl -b -u srv-fstab.mount | grep -c 'Mounting timed out'", "^[2-9]")
        two.boot()
        one.soon("seq 9999 | cmp - /srv/fstab/held")
        one.soon("""lumeofs nodes --json |
                    jq -r '.items[] | select(.running or .state == "online").id' | xargs""",
                 "^master-1 master-2 datanode-1 datanode-2$")
        one.sh("lumeofs cluster start --timeout 1s", "not running: master-3, datanode-3", 1)
        three.boot()
        one.sh("lumeofs cluster start; echo again > /srv/fstab/held", "the cluster is running")

        # A service outlasts the timeout of the unmount.
        start_writer(one, f"systemd-run {WRITER} write /srv/ledgers 8 /srv/fstab")
        restart([one])
        assert verify(one) > 0


def the_mount_of_a_user_outlasts_the_login(site):
    with hosts_with_fstab(site) as (one, _, _):
        start_writer(one, f"""
            mkdir -m 777 /srv/fstab/user; chmod 666 /dev/fuse; install -d -o nobody /srv/user
            install -o nobody -m 600 /etc/lumeofs/client.key /srv/user.key
            systemctl start dbus.service
            systemd-run --scope --slice user-65534 --uid nobody --gid nogroup -p SendSIGHUP=yes \
                -p After=network.target -p After=remote-fs.target -p After=dbus.service sh -ec '
                    cd /; lumeofs-fuse {SOURCE}user /srv/user -o key_file=/srv/user.key
                    {WRITER} write /srv/ledgers 2 /srv/user > /dev/null 2>&1 &'""")
        restart([one])
        one.soon("mountpoint /srv/fstab")
        one.sh(f"{WRITER} verify /srv/ledgers /srv/fstab/user", "^[1-9]")


STEPS = (one_reboot_and_one_power_off, ten_reboots_and_five_power_offs,
         a_slow_service_at_a_power_off, the_mount_of_a_user_outlasts_the_login,
         the_cluster_stops_and_returns_late)
