# SPDX-License-Identifier: Apache-2.0
"""The site's three hosts. Each has a metad, a chunkd with two disks, a mount and an S3 gateway."""
import http.client
import json
import os
import shutil
import signal
import ssl
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import gateways
from clocks import Clock
from lab import BUILD, make_switch, sh, until
from tests.support.cluster import daemons
from tests.support.cluster.disks import ImageDisk
from tests.support.cluster.network import Host

PATIENCE_SECONDS = 300
FENCED_SECONDS = 35  # after these, no request of a silent client can take effect
LOG_SECONDS = 300  # the retention of the change log
DISK_MIB, CACHE_MIB, S3_PORT = 2048, 64, 9400
S3_SKEW_SECONDS = 600  # a gateway refuses requests if its clock is off by over 15 minutes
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


class Mount(daemons.Mount):
    def __init__(self, machine, role, export, options):
        name = f"{role}{machine.number}"
        point = Path(name).absolute()
        command = machine.site.mount_command(point, f"{MOUNT_OPTIONS},{options}", export)
        super().__init__(name, machine, point, *machine.prefix, *command)

    def start(self):
        super().start()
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
        with self.machine.entered():
            connection = super().connect()
        return self.machine.site.tls.wrap_socket(connection, server_hostname="s3.test")


class Machine(Host):
    def __init__(self, site, number):
        super().__init__(site.console, f"host{number}", f"10.77.0.{number}/24")
        self.site, self.number = site, number
        self.disks = [ImageDisk(f"{kind}{number}", DISK_MIB)
                      for kind in ("metad", "ssd", "hdd", "cache")]
        self.metadata, self.flash, self.hard_disk, self.cache = self.disks
        self.clock, self.gateway_clock = Clock(self.name), Clock(f"s3-{self.name}")
        self.prefix = *self.with_hostname(), *self.clock.prefix
        self.metad = site.add_metad(f"metad{number}", self, self.metadata.data, **METAD_SETTINGS)
        self.chunkd = site.add_chunkd(f"chunkd{number}", self, self.flash.data,
                                      self.hard_disk.data, **CHUNKD_SETTINGS)
        for daemon in self.metad, self.chunkd:
            daemon.command = (*self.prefix, *daemon.command)
        self.is_up, self.failures = False, 0

    def add_clients(self):
        key = self.site.create_key(self.name, "--root")
        options = f"key_file={key},cache_dir={self.cache.data},cache_size={CACHE_MIB}M"
        # On one host, replayed events meet the load and the kills.
        self.mount = Mount(self, "mount", "/", options + ",inotify" * (self.number == 1))
        self.mounts, self.root = [self.mount], self.mount.point / "users"
        self.scratch = self.mount.point / "scratch"
        self.gateway = daemons.Service(
            f"s3-{self.number}", self, *self.with_hostname(), *self.gateway_clock.prefix,
            "lumeofs-s3", "--metads", self.site.addresses(),
            "--key", self.site.create_key(f"s3-{self.name}", "--gateway"),
            "--certificate", "/etc/lumeofs/s3.pem", port=S3_PORT)
        self.processes = [self.metad, self.chunkd, self.mount, self.gateway]

    def start_clients(self):
        for client in self.gateway, *self.mounts:
            client.start()
        self.is_up = True

    def add_watching_mount(self):
        """Its key may write, so that a replay which reached the cluster would take effect."""
        key = self.site.create_key(WATCHER_KEY, "--root")
        mount = Mount(self, "watcher", "/users", f"key_file={key},inotify")
        mount.start()
        self.mounts.append(mount)
        self.processes.append(mount)
        return mount

    def kill_client(self):
        os.kill(self.mount.client, signal.SIGKILL)
        self.mount.await_new_client()
        self.site.faults += 1

    def set_clock(self, offset):
        for part in self.processes:
            clock = self.gateway_clock if part is self.gateway else self.clock
            assert all(map(clock.is_used_by, part.pids())), f"{part.name} has the real clock"
        self.clock.set_offset(offset)
        self.gateway_clock.set_offset(max(-S3_SKEW_SECONDS, min(offset, S3_SKEW_SECONDS)))
        self.site.faults += 1

    def remove_remains(self):
        for part in self.processes:
            part.stop()
        for mount in self.mounts:
            mount.remove_remains()
        for disk in self.disks:
            disk.unplug()

    def start_servers_again(self):
        for disk in self.disks:
            disk.plug()
        files = [disk.path / f"unsynced{self.failures}" for disk in self.disks]
        # The kernel may have written one back by chance.
        assert not all(file.exists() and file.read_bytes() == UNSYNCED for file in files), (
            f"the disks of {self.name} have kept their unsynced writes")
        self.reboot()
        self.metad.start()
        self.chunkd.start()

    @contextmanager
    def in_use(self):
        """Excuses an error only if this host has lost power, or if its gateway has given up
        waiting for another one that has. Wrong data is never excused."""
        failures, began = self.failures, time.monotonic()
        if not self.is_up:
            raise Interrupted
        try:
            yield
        except (OSError, http.client.HTTPException, AssertionError) as error:
            timed_out = ("ServiceUnavailable" in str(error)
                         or isinstance(error, http.client.IncompleteRead))
            if self.failures != failures or (
                    timed_out and began < self.site.failed_at + FENCED_SECONDS):
                raise Interrupted from error
            raise


class Site(daemons.Cluster):
    def __init__(self):
        super().__init__(make_switch("10.77.0.254/24"), Path(BUILD, "bin"), Path("/etc/lumeofs"))
        self.dead_sessions, self.faults, self.failed_at = set(), 0, 0
        self.may_be_full = False
        os.environ.update(ALLOCATOR_SETTINGS)
        sh("chmod 755 .; mount -t tmpfs run /run")
        self.machines = [Machine(self, number) for number in (1, 2, 3)]
        *self.victims, self.survivor = self.machines
        os.environ["LUMEOFS_METADS"] = self.addresses()
        self.start()
        sh("umask 077; lumeofs certificate --print --names s3.test >/etc/lumeofs/s3.pem")
        sh(f"lumeofs changes keep {LOG_SECONDS}s")
        self.tls = ssl.create_default_context(cafile="/etc/lumeofs/https-ca.crt")
        for one in self.machines:
            for disk, name in (one.flash, "ssd"), (one.hard_disk, "hdd"):
                sh(f"lumeofs disk class {one.chunkd.node} {disk.data} {name}")
            sh(f"sync -f {one.cache.data}")  # or a power failure could remove the directory
            one.add_clients()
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
            one.unplug()
            for disk in one.disks:
                (disk.path / f"unsynced{one.failures}").write_bytes(UNSYNCED)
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

    def problems(self):
        return {problem["code"] for problem in self.status()["problems"]}

    def free_bytes(self):
        return shutil.disk_usage(self.survivor.mount.point).free

    def allocated_bytes(self):
        return sum(shutil.disk_usage(disk.path).used
                   for one in self.machines for disk in (one.flash, one.hard_disk))

    def plant_in_trash(self):
        (removed := self.survivor.mount.point / "removed").write_text("kept for a day")
        removed.unlink()

    def make_leader(self, machine):
        if self.status()["raft"]["leader_id"] != f"master-{machine.number}":
            sh(f"lumeofs raft transfer master-{machine.number}")
