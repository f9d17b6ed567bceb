# SPDX-License-Identifier: Apache-2.0
"""A cluster in a lab, with a host for each daemon and mount, and a disk for each daemon.

  cut     links go away; the seed chooses whose, and in which directions
  power   the disk forgets what was not synced, the daemon dies
  full    other files take the whole disk
  damage  the daemon dies, and one of its files is emptied, removed, zeroed, cut off or changed
  wal, index, log, database, identity   the same, with a file of that kind
  empty   the daemon dies, and its directory is empty; healing takes it in again by its command
  older   the daemon dies, and its disk is what it was at the last fault of this kind
"""
import os
import shutil
import signal
import traceback
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from lab import BUILD, make_switch, run_apart
from tests.support.cluster.daemons import Cluster, Mount
from tests.support.cluster.disks import ImageDisk
from tests.support.cluster.network import Host
from tests.support.cluster.processes import opened, run, wait_until

FILES = {"wal": "wal", "index": "index", "log": "log", "database": "metad.db",
         "identity": "identity"}


class Damage:
    """Ways in which one file of a daemon that does not run goes wrong."""

    def __init__(self, data, chance):
        self.data, self.chance, self.has_lost_vote = data, chance, False

    def strike(self, wanted):
        kinds = {}   # a file of each kind is hit as often, however many there are of one
        for folder, _, names in sorted(os.walk(self.data)):
            for name in sorted(names):
                if not name.endswith("lock"):
                    path = os.path.join(folder, name)
                    kinds.setdefault(self.kind_of(folder, name), []).append(path)
        path = self.chance.choice(kinds[wanted or self.chance.choice(sorted(kinds))])
        kind = self.chance.choice(("emptied", "removed", "zeroed", "cut_off", "changed"))
        with open(path, "rb") as file:
            before = file.read(4096)
        getattr(self, kind)(path, os.path.getsize(path))
        if os.path.basename(path) == "log.synced" and not self.holds(path, before):
            self.has_lost_vote = True   # nobody knows what its log has lost
        return f"{os.path.relpath(path, self.data)} {kind}"

    @staticmethod
    def holds(path, content):
        if not os.path.exists(path):
            return False
        with open(path, "rb") as file:
            return file.read(4096) == content

    @staticmethod
    def kind_of(folder, name):
        """What the file is for: `identity`, or its name; files with numbers by their folder."""
        if "identity" in name or name == "disks":
            return "identity"
        return os.path.basename(folder) if name[0].isdigit() or name == "spare" else name

    @staticmethod
    def emptied(path, _):
        os.truncate(path, 0)

    @staticmethod
    def removed(path, _):
        os.unlink(path)

    @staticmethod
    def zeroed(path, size):
        os.truncate(path, 0)
        os.truncate(path, size)

    def cut_off(self, path, size):
        os.truncate(path, self.chance.randrange(size + 1))

    def changed(self, path, size):
        with open(path, "r+b", buffering=0) as file:
            for _ in range(60 if size else 0):
                at = self.chance.randrange(size)
                byte = os.pread(file.fileno(), 1, at)[0] ^ (1 << self.chance.randrange(8))
                os.pwrite(file.fileno(), bytes([byte]), at)


class Place(Cluster):
    def __init__(self, chunkds, mounts, disk_mib):
        super().__init__(make_switch("10.77.0.254/24"), Path(BUILD, "bin"), Path("/etc/lumeofs"))
        self.disks, self.mounts, self.to_readmit = {}, [], set()
        for name in "metad1", "metad2", "metad3":
            self.add_daemon(self.add_metad, name, disk_mib)
        for number in range(1, chunkds + 1):
            self.add_daemon(self.add_chunkd, f"chunkd{number}", disk_mib, reserve_percent=1)
        self.start()
        for number in range(1, mounts + 1):
            self.add_mount(f"mount{number}", Path(f"mnt{number}").absolute())
        faults = self.cut, self.power, self.full, self.damage, self.empty, self.older
        kinds = {fault.__name__: fault for fault in faults}
        kinds |= {name: partial(self.damage, kind=kind) for name, kind in FILES.items()}
        self.faults = {name: SimpleNamespace(begin=begin, end=self.heal)
                       for name, begin in kinds.items()}

    def add_host(self, name):
        return Host(self.console, name, f"10.77.0.{self.console.ports + 1}/24")

    def add_daemon(self, add, name, disk_mib, **settings):
        disk = ImageDisk(name, disk_mib)
        self.disks[add(name, self.add_host(name), disk.data, **settings)] = disk

    def add_mount(self, name, point):
        key = self.create_key(name, "--root")
        options = f"allow_other,status_file={point}.status,key_file={key}"
        # Directories stop being private at the first failover. Later faults must meet a name log.
        if name == "mount2":
            options += ",sole_writer"
        command = self.mount_command(point, options)
        self.mounts.append(Mount(name, self.add_host(name), point, *command))
        self.mounts[-1].start()

    def filler(self, daemon):
        return self.disks[daemon].path / "filler"

    def problems(self):
        return self.query("status").get("problems", [])

    def healthy(self):
        for daemon in self.daemons():
            daemon.start()   # who ended by himself is started again, as an init system does
        return self.is_stable()

    # --- faults

    def cut(self, victims, chance):
        """The victims lose the links to all others, those of a role, or one; both ways or one."""
        others = [one for one in self.daemons() + self.mounts if one not in victims]
        shape = chance.choice(("all", "metads", "chunkds", "mounts", "one"))
        if shape == "one":
            others = [chance.choice(others)]
        elif shape != "all":
            others = [one for one in others if one.role + "s" == shape]
        incoming, outgoing = chance.choice(((True, True), (True, True), (True, False),
                                            (False, True)))
        for victim in victims:
            victim.host.cut([one.host for one in others], incoming, outgoing)
        return (f"{'incoming ' if not outgoing else 'outgoing ' if not incoming else ''}"
                f"links to {', '.join(one.name for one in others)} are cut")

    def power(self, victims, _):
        for daemon in victims:
            self.disks[daemon].lose_power()
        for daemon in victims:
            daemon.stop()
            self.disks[daemon].unplug()
        return "power is gone"

    def full(self, victims, _):
        for filler in map(self.filler, victims):
            with opened(filler, os.O_CREAT | os.O_RDWR) as file:
                try:
                    free = os.statvfs(file)
                    os.posix_fallocate(file, 0, free.f_bfree * free.f_frsize)
                except OSError:   # not in one piece: what fits is taken
                    run("dd", "if=/dev/zero", f"of={filler}", "bs=1M", check=False)
        return "the disk is full"

    def damage(self, victims, chance, kind=None):
        words = []
        for daemon in victims:
            daemon.stop()
            damage = Damage(self.disks[daemon].data, chance)
            words.append(damage.strike(kind))
            if damage.has_lost_vote:
                self.to_readmit.add(daemon)
        return ", ".join(words)

    def empty(self, victims, _):
        for daemon in victims:
            daemon.stop()
            shutil.rmtree(self.disks[daemon].data)
            self.disks[daemon].data.mkdir()
            self.to_readmit.add(daemon)
        return "the directory is empty"

    def older(self, victims, _):
        words = []
        for daemon in victims:
            disk = self.disks[daemon]
            daemon.stop()
            disk.unplug()
            copy = disk.image.with_suffix(".older")
            back = copy.exists()
            if back:
                copy.rename(disk.image)
                if daemon.role == "metad":
                    self.to_readmit.add(daemon)
            else:
                run("cp", "--sparse=always", disk.image, copy)
            words.append("its disk is an older one" if back else "a copy of its disk is kept")
        return ", ".join(words)

    def heal(self):
        for one in self.daemons() + self.mounts:
            one.host.heal()
        for daemon, disk in self.disks.items():
            disk.plug()
            self.filler(daemon).unlink(missing_ok=True)
            try:
                daemon.start()
            except RuntimeError:   # it refuses what is left of its files, and says what to do
                self.empty([daemon], None)
                daemon.start()
        for daemon in self.daemons():
            if daemon in self.to_readmit:
                self.readmit(daemon)

    def awaits_readmission(self, daemon):
        if daemon.role == "chunkd":
            name = self.query("node", "show", daemon.node).get("id")
            return any(one["code"] == "NODE_REFUSED" and one["about"] == name
                       for one in self.problems())
        # A metad whose disk is an older one is a member until it has found that out.
        return any(one["id"] == f"master-{daemon.node}"
                   and (one["came_back_empty"] or one["role"] != "voter")
                   for one in self.query("raft", "members").get("members", []))

    def readmit(self, daemon):
        """What people do when a disk is lost for good."""
        def is_noticed():
            daemon.start()
            return self.awaits_readmission(daemon)

        # It may exit meanwhile, and is started again.
        wait_until(is_noticed, f"the new disk of {daemon.name}", 60, 0.25, (RuntimeError,))
        group = "raft" if daemon.role == "metad" else "node"
        said = self.admin(group, "readmit", daemon.node, "--json")
        if daemon.role == "metad" and "votes as soon" not in said:
            raise RuntimeError(f"readmission of {daemon.name}: {said.strip()}")
        daemon.start()
        self.to_readmit.remove(daemon)


def run_on_hosts(test, chunkds=4, mounts=2, disk_mib=4096, search_data=True):
    """Runs test(Place) in a lab. With KEEP=1, the hosts of a failed test stay until Ctrl-C."""
    def in_lab(_lab):
        try:
            test(Place(chunkds, mounts, disk_mib))
        except Exception:
            if os.environ.get("KEEP"):
                traceback.print_exc()
                print(f"the hosts are still in {os.getcwd()}; use `nsenter --all --target PID`")
                signal.pause()
            raise

    run_apart(in_lab, search_data=search_data, unsearched=("*.img", "*.older"))
