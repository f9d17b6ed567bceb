# SPDX-License-Identifier: Apache-2.0
"""The campaign. A kill is mostly a wait, so several mounts work at once."""
import collections
import concurrent.futures
import glob
import math
import multiprocessing
import os
import random
import re
import signal
import statistics
import time
from pathlib import Path

from jobs import Job, prepare
from lab import SEED, TOP, figure, sh
from mounts import Mount

KILLS_PER_TURN = 10
WORK_SECONDS = 0.4  # between two kills, at most
REPLAY_BEGINS = 1.0  # after the successor's start, when the kernel's cached names have expired
PATIENCE_SECONDS = 120
LOSSES = {"CHANGES_LOST", "FILES_INCOMPLETE", "FILES_RECOVERED"}
OLD_KERNEL = "local/6.1.so"


def differences(expected, found):
    return [f"{key}: {found.get(key, 'missing')} instead of {expected.get(key, 'nothing')}"
            for key in sorted(expected.keys() | found.keys())
            if expected.get(key) != found.get(key)]


def sessions(lab):
    return {(one["mount"], one["id"]) for one in lab.api("GET /clients")["items"]}


class Progress:
    """What the processes of all hosts share."""

    def __init__(self, names, count):
        self.names, self.count = names, count
        self.kills_per_turn = min(KILLS_PER_TURN, math.ceil(max(count, 1) / len(names)))
        self.turns, self.kills = multiprocessing.Value("i"), multiprocessing.Value("i")
        self.failed = multiprocessing.Event()

    @staticmethod
    def take(counter):
        with counter.get_lock():
            counter.value += 1
            return counter.value - 1

    def next_turn(self):
        """Each job has one at least."""
        turn = self.take(self.turns)
        is_over = turn >= len(self.names) and self.kills.value >= self.count
        return None if is_over or self.failed.is_set() else turn


class Host:
    """One mount. `witness` is the path of another, which is never killed."""

    def __init__(self, number, witness, progress):
        self.name, self.progress = f"host{number}", progress
        options, is_old = ("nosole_writer", "sole_writer")[number % 2], number % 3 == 2
        self.kind = options + " on a feigned Linux 6.1" * is_old
        self.mount = Mount(self.name, options,
                           ["env", f"LD_PRELOAD={os.path.abspath(OLD_KERNEL)}"] * is_old)
        self.here, self.there = Path(self.name, self.name), Path(witness, self.name)
        (self.there / "probes").mkdir(parents=True)
        self.counts, self.killed, self.pauses = collections.Counter(), [], []
        self.prober = concurrent.futures.ThreadPoolExecutor(1)

    def client(self):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not (found := set(self.mount.clients()) - set(self.killed)):
            assert time.monotonic() < deadline, "there is no successor"
            time.sleep(0.01)
        return found.pop()

    def kill(self, client):
        os.kill(client, signal.SIGKILL)
        self.killed.append(client)
        self.counts["kills"] += 1
        self.progress.take(self.progress.kills)
        return time.monotonic()

    def probe(self, name):
        """Returns when the mount accepts changes again."""
        time.sleep(0.02)  # or the dying client might answer
        os.mkdir(self.here / "probes" / name)
        return time.monotonic()

    def crash(self, client, dice):
        killed_at = self.kill(client)
        resumed = self.prober.submit(self.probe, str(client))
        if dice.random() < 0.75:
            self.pauses.append(resumed.result(PATIENCE_SECONDS) - killed_at)
            return
        # The successor dies too: while it reads the journal, or while it sends the changes.
        successor = self.client()
        usual_end = statistics.median(self.pauses or [REPLAY_BEGINS + 0.2])
        moment = dice.choice((dice.uniform(0, 0.1), dice.uniform(REPLAY_BEGINS, usual_end)))
        concurrent.futures.wait([resumed], max(0, killed_at + moment - time.monotonic()))
        self.counts["in_replay"] += not resumed.done()
        self.kill(successor)
        resumed.result(PATIENCE_SECONDS)
        self.probe(str(successor))

    def kill_under(self, jobs, dice):
        """The last kill can follow the jobs' end, when their changes are still in memory."""
        first, running = len(self.killed), jobs
        while running and len(self.killed) - first < self.progress.kills_per_turn:
            client = self.client()
            moment = time.monotonic() + dice.uniform(0, WORK_SECONDS * dice.choice((0.2, 1)))
            while ((running := [job for job in jobs if job.is_running()])
                   and time.monotonic() < moment):
                time.sleep(0.005)
            self.counts.update(f"under {job.name}" for job in running)
            self.crash(client, dice)

    def turn(self, turn):
        """The first turns have one job each, which is repeated until a kill has met it."""
        dice, names = random.Random(f"{SEED} {turn}"), self.progress.names
        name = names[turn % len(names)]
        if turn >= len(names):
            second = dice.choice([one for one in names if one != "postgres"] or names)
            self.run([name, second], turn, dice)
        while turn < len(names) and not self.counts[f"under {name}"]:
            self.run([name], turn, dice)

    def run(self, chosen, turn, dice):
        jobs, expected = [], []
        for index, name in enumerate(chosen):
            seed, place = dice.getrandbits(30), f"{turn}.{index}-{name}"
            reference = Job(name, seed, *[Path("reference", place)] * 2).start()
            expected.append(reference.result())
            reference.remove()
            if dice.random() < 0.5:  # otherwise it is private to the mount that creates it
                (self.there / place).mkdir()
            jobs.append(Job(name, seed, self.here / place, self.there / place))
        self.kill_under([job.start() for job in jobs], dice)
        for job, wanted in zip(jobs, expected):
            wrong = differences(wanted, job.result())
            assert not wrong, f"{job.name} has {len(wrong)} differences:\n" + "\n".join(wrong[:20])
            job.remove()
        sh(f"lumeofs sync {self.here}", r"\A\Z")
        self.counts["jobs"] += len(jobs)

    def work(self, results):
        try:
            while (turn := self.progress.next_turn()) is not None:
                self.turn(turn)
        except BaseException as error:
            self.progress.failed.set()
            log = "\n".join(Path(self.mount.log).read_text().splitlines()[-15:])
            state = sh(f"""timeout 10 cat {self.name}/.lumeofs/mount
                           timeout 10 lumeofs sync {self.name}""", status=None)
            error.add_note(f"in turn {turn} on {self.name}, with {self.kind}:\n{log}\n{state}")
            raise
        results.put((self.counts, self.pauses))

    def check_log(self):
        """A successor would also hide a crash that is the client's own."""
        deaths = re.findall(r"the client of \S+ (.*), and is restarted(.*)",
                            Path(self.mount.log).read_text())
        # The guard may act before the client's status is known. It always knows of a fatal signal.
        assert set(deaths) <= {("was killed by signal 9", ""), ("has died", "")}, (
            f"{self.name}: {set(deaths)}")


def campaign(lab, names, count, mounts):
    prepare(names)
    sh(f"cc -shared -fPIC -DFEIGN_6_1 -o {OLD_KERNEL} {TOP}/tests/kernels/feigned_kernel.c")
    witness, progress = Mount("witness"), Progress(names, count)
    hosts = [Host(number, witness.path, progress) for number in range(mounts)]
    first_sessions, results = sessions(lab), multiprocessing.SimpleQueue()
    workers = [multiprocessing.Process(target=host.work, args=(results,), daemon=True)
               for host in hosts]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert all(worker.exitcode == 0 for worker in workers), (
        f"see above; {progress.kills.value} kills, LUMEO_SEED={SEED}")
    counts, pauses = collections.Counter(), []
    for _ in workers:
        its_counts, its_pauses = results.get()
        counts += its_counts
        pauses += its_pauses
    assert sessions(lab) == first_sessions, (first_sessions, sessions(lab))
    assert not lab.problems() & LOSSES, sh("lumeofs status", status=None)
    assert not glob.glob("mnt/lost+found*"), sh("ls -lR mnt/lost+found*")
    for host in hosts:
        host.check_log()
        host.mount.unmount()
    witness.unmount()
    hits = {name: counts[f"under {name}"] for name in names}
    if pauses:
        figure("crash_pause_median_s", statistics.median(pauses))
        figure("crash_pause_longest_s", max(pauses))
    return (f"{counts['kills']} kills, {counts['in_replay']} of them before a replay had ended, "
            f"changed none of {counts['jobs']} jobs; kills under each: {hits}")
