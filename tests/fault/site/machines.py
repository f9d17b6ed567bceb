# SPDX-License-Identifier: Apache-2.0
"""The site's three hosts. Each has a metad, a chunkd with two disks, a mount and an S3 gateway."""
import http.client
import json
import os
import runpy
import signal
import ssl
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import gateways
from bench.rig.network import CLONE_NEWNET, Namespace
from bench.rig.sandbox import LIBC, checked, opened
from lab import BUILD, TOP, sh, until, wait_for_leader

Host = runpy.run_path(f"{TOP}/tests/fault/hosts")["Host"]

PATIENCE_SECONDS = 300
FENCED_SECONDS = 35  # after these, no request of a silent client can take effect
LOG_SECONDS = 300  # the retention of the change log
DISK_MIB, S3_PORT = 2048, 9400
# Caches and logs are small, so that they fill early.
METAD_SETTINGS = {"raft_log_max_size": "1MiB", "database_cache_size": "2MiB"}
CHUNKD_SETTINGS = {"wal_max_size": "64MiB", "read_cache_size": "2MiB", "gc_keep_percent": 1}
MOUNT_OPTIONS = "allow_other,cache_mb=16,read_ahead_mb=8,dirty_mb=16,metadata_cache_mb=2"
ALLOCATOR_SETTINGS = {"TCMALLOC_MAX_TOTAL_THREAD_CACHE_BYTES": str(4 << 20)}
UNSYNCED = b"not synced"
WATCHER_KEY, BACKUPS = "watcher", "/var/backups/lumeofs"


class Interrupted(Exception):
    """A fault has ended an operation, which may or may not have taken effect."""


def query(command):
    """It changes nothing, so it is repeated through an election."""
    return until(lambda: json.loads(sh(f"lumeofs {command} --json")))


class Part(Host):
    """A process, a disk or both. All parts of a machine share its network and its host name."""

    def __init__(self, site, role, number):
        super().__init__(site, f"{role}{number}", role, number, f"10.77.0.{number}")
        self.namespace, self.log = f"host{number}", f"/var/log/lumeofs/{self.name}.log"

    def inside(self, *command):
        return super().inside(f"--uts=/run/{self.namespace}", *command)

    def configure(self, key_file, **settings):
        Path(self.config).write_text(json.dumps({
            "node_id": self.node, "address": self.address, "http_port": 0,
            "auth": {"key_file": key_file}, **settings}))

    def pids(self):
        """A mount has two: its client's and its guard's."""
        pid = self.pid()
        return [*map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()), pid]


class Mount(Part):
    def __init__(self, site, role, number, export, options):
        super().__init__(site, role, number)
        self.export, self.options, self.point = export, options, Path(site.dir, self.name)
        self.point.mkdir()

    def start(self):
        self.launch("lumeofs-fuse", f"{self.place.metads}:{self.export}", self.point, "-f", "-o",
                    f"{MOUNT_OPTIONS},{self.options}")
        until(self.point.is_mount, PATIENCE_SECONDS)
        self.client, _ = self.pids()

    def await_new_client(self):
        until(lambda: len(pids := self.pids()) == 2 and self.client not in pids, PATIENCE_SECONDS)
        os.statvfs(self.point)
        self.client, _ = self.pids()

    def reap_client(self):
        """This process inherits it, and the next mount would take its zombie for running."""
        with suppress(ChildProcessError):
            os.waitpid(self.client, os.WNOHANG)
        return not os.path.exists(f"/proc/{self.client}")

    def remove_remains(self):
        until(self.reap_client)
        sh(f"umount --internal-only --no-canonicalize --lazy {self.point}")


class HttpsClient(gateways.Client):
    """Runs on its gateway's host, so that its connections end with that host."""

    def __new__(cls, machine, key):
        client = super().__new__(cls, S3_PORT, key)
        client.machine = machine
        return client

    def connect(self):
        with opened(Namespace.OWN) as own, opened(f"/run/netns/{self.machine.name}") as other:
            checked(LIBC.setns(other, CLONE_NEWNET))
            try:
                connection = super().connect()
            finally:
                checked(LIBC.setns(own, CLONE_NEWNET))
        return self.machine.site.tls.wrap_socket(connection, server_hostname="s3.test")


class Machine:
    def __init__(self, site, number):
        self.site, self.number, self.name = site, number, f"host{number}"
        self.metad, self.chunkd, self.hard_disk, self.gateway = (
            Part(site, role, number) for role in ("metad", "chunkd", "hdd", "s3-"))
        self.etc = f"/etc/lumeofs/{self.name}"
        # On one host, replayed events meet the load and the kills.
        self.mount = Mount(site, "mount", number, "/",
                           f"key_file={self.etc}/mount.key" + ",inotify" * (number == 1))
        self.mounts, self.root = [self.mount], self.mount.point / "users"
        self.gateway.port = S3_PORT
        self.processes = [self.metad, self.chunkd, self.mount, self.gateway]
        self.disks = [self.metad, self.chunkd, self.hard_disk]
        self.is_up, self.failures = False, 0
        self.kill_phase = 0  # odd from the kill of the client until its successor serves
        sh(f"touch /run/{self.name}; unshare --uts=/run/{self.name} hostname {self.name}")
        for disk in self.disks:
            disk.make_disk(DISK_MIB)

    def connect(self):
        self.metad.make_link("switch")
        # A host keeps its hardware address, which the others have cached.
        sh(f"ip -n {self.name} link set eth0 address 02:00:00:00:00:0{self.number}")

    def join(self):
        wait_for_leader()
        token = sh("lumeofs token create --role chunkd").split()[-1]
        sh(f"""umask 077
               lumeofs join {token} --node {self.chunkd.node} --etc {self.etc} \
                   --address {self.chunkd.address} --data unused
               lumeofs token create --name {self.name} --root >{self.etc}/mount.key
               lumeofs token create --name s3-{self.name} --gateway >{self.etc}/gateway.key""")
        self.chunkd.configure(f"{self.etc}/chunkd.key", master_address=self.site.metads,
                              data_dir=[self.chunkd.data, self.hard_disk.data], **CHUNKD_SETTINGS)

    def start_clients(self):
        gateway = self.gateway.launch(
            "lumeofs-s3", "--metads", self.site.metads, "--key", f"{self.etc}/gateway.key",
            "--certificate", "/etc/lumeofs/s3.pem")
        for mount in self.mounts:
            mount.start()
        until(lambda: self.gateway.listens(gateway), PATIENCE_SECONDS)
        self.is_up = True

    def add_watching_mount(self):
        """Its key may write, so that a replay which reached the cluster would take effect."""
        key = f"{self.etc}/watcher.key"
        sh(f"umask 077; lumeofs token create --name {WATCHER_KEY} --root >{key}")
        mount = Mount(self.site, "watcher", self.number, "/users", f"key_file={key},inotify")
        mount.start()
        self.mounts.append(mount)
        self.processes.append(mount)
        return mount

    def kill_client(self):
        self.kill_phase += 1
        os.kill(self.mount.client, signal.SIGKILL)
        self.mount.await_new_client()
        self.kill_phase += 1
        self.site.faults += 1

    def remove_remains(self):
        for part in self.processes:
            part.end()
        for mount in self.mounts:
            mount.remove_remains()
        sh(f"ip link delete {self.metad.name}; ip netns delete {self.name}")
        for disk in self.disks:
            disk.unplug()

    def start_servers_again(self):
        for disk in self.disks:
            disk.plug()
        files = [Path(disk.disk, f"unsynced{self.failures}") for disk in self.disks]
        # The kernel may have written one back by chance.
        assert not all(file.exists() and file.read_bytes() == UNSYNCED for file in files), (
            f"the disks of {self.name} have kept their unsynced writes")
        self.connect()
        self.metad.start()
        self.chunkd.start()

    @contextmanager
    def in_use(self, changes=False):
        """Excuses an error only if this host has lost power, or if its gateway has given up
        waiting for another one that has. A kill of its client excuses the EIO of a change.
        Wrong data is never excused."""
        failures, kill_phase, began = self.failures, self.kill_phase, time.monotonic()
        if not self.is_up:
            raise Interrupted
        try:
            yield
        except (OSError, http.client.HTTPException, AssertionError) as error:
            timed_out = ("ServiceUnavailable" in str(error)
                         or isinstance(error, http.client.IncompleteRead))
            was_killed = (changes and (kill_phase % 2 or self.kill_phase != kill_phase)
                          and "Input/output error" in str(error))
            if was_killed or self.failures != failures or (
                    timed_out and began < self.site.failed_at + FENCED_SECONDS):
                raise Interrupted from error
            raise


class Site:
    def __init__(self):
        self.dir, self.bin, self.tag, self.failed_at = os.getcwd(), f"{BUILD}/bin", "", 0
        self.dead_sessions, self.faults = set(), 0
        os.environ.update(ALLOCATOR_SETTINGS)
        sh("""chmod 755 .; mount -t tmpfs run /run; ip netns attach switch 1
              ip link add bridge address 02:00:00:00:00:fe type bridge
              ip address add 10.77.0.254/24 dev bridge; ip link set bridge up
              lumeofs init --address 10.77.0.1 --data unused""")
        self.machines = [Machine(self, number) for number in (1, 2, 3)]
        *self.victims, self.survivor = self.machines
        peers = [{"node_id": one.number, "address": one.metad.address} for one in self.machines]
        self.metads = os.environ["LUMEOFS_METADS"] = ",".join(peer["address"] for peer in peers)
        for one in self.machines:
            one.connect()
            one.metad.configure("/etc/lumeofs/cluster.key", data_dir=one.metad.data, peers=peers,
                                **METAD_SETTINGS)
            one.metad.start()
        for one in self.machines:
            one.join()
            one.chunkd.start()
        self.wait_until_stable()
        sh("umask 077; lumeofs certificate --print --names s3.test >/etc/lumeofs/s3.pem")
        sh(f"lumeofs changes keep {LOG_SECONDS}s")
        self.tls = ssl.create_default_context(cafile="/etc/lumeofs/https-ca.crt")
        for one in self.machines:
            for disk, name in (one.chunkd, "ssd"), (one.hard_disk, "hdd"):
                sh(f"lumeofs disk class {one.chunkd.node} {disk.data} {name}")
            one.start_clients()
        until(self.classes_are_known)
        # As `lumeofs init` does on a real host.
        sh(f"""lumeofs config set trash_days 1; mkdir {BACKUPS}
               lumeofs backup schedule --to {BACKUPS} --keep 7d""")

    @staticmethod
    def classes_are_known():
        return all({disk["class"] for disk in node["disks"]} == {"ssd", "hdd"}
                   for node in query("nodes")["items"] if "used_bytes" in node)

    def pick(self, dice, preferred=None, avoided=None):
        running = [one for one in self.machines if one.is_up and one is not avoided]
        return preferred if preferred in running else dice.choice(running)

    def cut_power(self, victims):
        """The processes freeze and the links go first, so that others see no error or reset."""
        self.check_processes()
        self.failed_at, self.faults = time.monotonic(), self.faults + 1
        pids = [pid for one in victims for part in one.processes for pid in part.pids()]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        for one in victims:
            one.is_up, one.failures = False, one.failures + 1
            sh(f"ip link set {one.metad.name} down")
            for disk in one.disks:
                Path(disk.disk, f"unsynced{one.failures}").write_bytes(UNSYNCED)
                disk.lose_power()
        for pid in reversed(pids):  # a guard before its client, which it would restart
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for one in victims:
            one.remove_remains()

    def note_dead_sessions(self, victim):
        """Before the host returns, and opens new ones under the same name."""
        self.dead_sessions |= {one["id"] for one in query("client list")["items"]
                               if one["host"] == victim.name}

    def wait_until_fenced(self):
        """Until no request of a failed host can take effect, and no other waits for a recall."""
        def is_fenced():
            down = {one.name for one in self.machines if not one.is_up}
            for one in query("client list")["items"]:
                is_dead = one["host"] in down or one["id"] in self.dead_sessions
                assert one["state"] == "dormant" or (
                    not is_dead and one["connected"] and not one["owes"]), f"not fenced: {one}"
            return True

        until(is_fenced, PATIENCE_SECONDS)

    def restore_power(self, victims):
        for one in victims:
            one.start_servers_again()
        for one in victims:
            one.start_clients()
        self.wait_until_stable()

    def check_processes(self):
        for one in self.machines:
            for part in one.processes if one.is_up else []:
                assert part.pid(), f"{part.name} has exited:\n" + sh(f"tail {part.log}")
            for mount in one.mounts if one.is_up else []:
                assert mount.pids()[:-1] == [mount.client], (
                    f"the client of {mount.name} has crashed:\n" + sh(f"tail {mount.log}"))

    @staticmethod
    def status():
        return query("api GET /cluster/status")

    def wait_until_stable(self):
        until(lambda: (now := self.status())["stable"] and now["chunkds"]["online"] == 3,
              PATIENCE_SECONDS)

    def make_leader(self, machine):
        if self.status()["raft"]["leader"] != machine.number:
            sh(f"lumeofs raft transfer master-{machine.number}")
