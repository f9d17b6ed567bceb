# SPDX-License-Identifier: Apache-2.0
"""The campaign: mounts lose changes under the jobs of two authors, which go on."""
import collections
import contextlib
import multiprocessing
import random
import shutil
import subprocess
import time
from pathlib import Path

from authors import FENCED, Author
from causes import lost_lock
from jobs import JOBS
from lab import SEED, figure, sh
from mounts import Mount

# Each loss is followed by a wait for the lost session or lock, so several mounts take turns.
MOUNTS = 10
OPTIONS = ("nosole_writer", "sole_writer")
# Every kind of call that a fence stops.
CHANGES = "ln {0} {0}.link; mv {0}.link {0}.moved; : >{0}; rm {0} {0}.moved; echo data >{0}"


class Host:
    """One mount. `witness` is the path of another, which is never killed."""

    def __init__(self, number, witness, causes):
        self.causes = causes
        self.number, self.name, self.counts = number, f"host{number}", collections.Counter()
        self.options = OPTIONS[number % 2]
        self.mount = Mount(self.name, self.options)
        self.here, self.there = Path(self.name, self.name), Path(witness, self.name)
        self.random = random.Random(random.getrandbits(64))
        first, second, third = (61_000 + 10 * number + user for user in range(3))
        self.authors = [Author(first, f"{self.name}-a"), Author(second, f"{self.name}-b")]
        self.bystanders = [Author(third, f"{self.name}-a")]
        if Author.top:
            self.bystanders.append(Author(first, f"{self.name}-c"))
        sh(f"install -d -m 777 {self.there}; touch {self.there}/lock")
        for one in self.authors + self.bystanders:
            one.sh(self.there, f"echo data >{self.file_of(one)}")

    @staticmethod
    def file_of(author):
        return f"{author.uid}-{author.group}" if Author.top else str(author.uid)

    def prepare(self, author, kind, name, is_new):
        """A directory is private to the mount that has just created it."""
        author.sh(self.here if is_new else self.there, f"mkdir {name}; cd {name}; {kind.prepare}")
        sh(f"lumeofs sync {self.here if is_new else self.there}")
        return kind(self.there / name)

    @contextlib.contextmanager
    def holding_lock(self):
        """Its loss takes the changes of all programs that have exited."""
        with subprocess.Popen(["flock", self.here / "lock", "cat"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, bufsize=0) as holder:
            holder.stdin.write(b"\n")
            assert holder.stdout.readline() == b"\n"
            yield

    def run_and_kill(self, cause, jobs, at_pause):
        """The first job's progress decides the moment. The second one is hit wherever it is."""
        client, (job, other) = self.mount.client(), jobs
        beside = self.authors[1].start(self.here / other.place.name, other.script,
                                       subprocess.DEVNULL)
        process = self.authors[0].start(self.here / job.place.name, job.script)
        left = self.random.randint(1, job.pauses if at_pause else job.steps)
        if not at_pause:
            process.stdin.write("\n" * 100)
        for line in process.stdout:
            job.output += line
            if (line == "ready\n") != at_pause or left == 0:
                continue
            if (left := left - 1) == 0:
                if not at_pause:
                    time.sleep(self.random.uniform(0, 0.005))  # to land anywhere in the next step
                cause(self.mount, client, self.there / "lock")
            if at_pause:
                process.stdin.write("\n" * (1 if left else 100))
        assert left == 0, f"the job ended before the kill:\n{job.output}"
        other.output = beside.communicate(timeout=180)[0]
        process.communicate(timeout=180)
        return process.returncode, beside.returncode

    def judge(self, author, job, status):
        job.check()
        is_fenced = author.is_fenced(self.mount)
        if job.recovers_alone:
            assert status == 0 and not is_fenced, "the program has not recovered"
        if status == 0 and not is_fenced:
            assert job.is_done(), "changes are lost, and nobody is told"
        return is_fenced

    def end_fence(self, author):
        author.sh(self.here, f"rm {self.file_of(author)}", FENCED, 1)
        author.sh(self.here, "lumeofs sync --accept-loss .")
        assert not author.is_fenced(self.mount)

    def turn(self, number):
        # The first kills cover each job, at a pause and in a new directory, where most is at stake.
        is_first = number < len(JOBS)
        kinds = JOBS[number % len(JOBS)], self.random.choice(JOBS)
        at_pause, *are_new = (is_first or self.random.random() < 0.5 for _ in range(3))
        self.random.shuffle(self.authors)
        jobs = [self.prepare(author, kind, f"{number}-{author.uid}", is_new)
                for author, kind, is_new in zip(self.authors, kinds, are_new)]
        cause, fenced = self.causes[number % len(self.causes)], []
        with self.holding_lock() if cause is lost_lock else contextlib.nullcontext():
            statuses = self.run_and_kill(cause, jobs, at_pause)
        for author, job, status, is_new in zip(self.authors, jobs, statuses, are_new):
            try:
                if self.judge(author, job, status):
                    fenced.append(author)
            except Exception as error:
                error.add_note(f"{cause.__name__} {number}: {type(job).__name__} in {job.place}, "
                               f"which is {'new' if is_new else 'old'}, with {self.options}; "
                               f"status {status}:\n{job.output}")
                raise
        has_gap = at_pause and jobs[0].has_gap()
        assert not has_gap or self.authors[0] in fenced, f"kill {number} has fenced nobody"
        for one in self.bystanders + [one for one in self.authors if one not in fenced]:
            one.sh(self.here, CHANGES.format(self.file_of(one)))
        barrier = sh(f"lumeofs sync {self.here}", status=None)
        assert "were lost" in barrier or not (barrier or fenced), barrier
        for author in fenced:
            self.end_fence(author)
            author.sh(self.here, CHANGES.format(self.file_of(author)))
        for job in jobs:
            shutil.rmtree(job.place)
        sh(f"lumeofs sync {self.here}")
        self.counts[cause.__name__] += bool(barrier)
        self.counts.update(kills=1, reported=bool(barrier), fenced=bool(fenced), gaps=has_gap)

    def work(self, turns, results, failed):
        try:
            for author in self.authors:
                author.log_in()
            for number in turns:
                if not failed.is_set():
                    self.turn(number)
        except BaseException:
            failed.set()
            raise
        results.put(self.counts)


def kills(count, causes):
    witness = Mount("witness")
    hosts = [Host(number, witness.path, causes) for number in range(min(MOUNTS, count))]
    results, failed = multiprocessing.SimpleQueue(), multiprocessing.Event()
    workers = [multiprocessing.Process(target=host.work, daemon=True,
                                       args=(range(host.number, count, MOUNTS), results, failed))
               for host in hosts]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert all(worker.exitcode == 0 for worker in workers), f"see above; LUMEO_SEED={SEED}"
    counts = sum((results.get() for _ in workers), collections.Counter())
    assert counts["kills"] == count and counts["gaps"] > 0, f"no kill has lost anything: {counts}"
    assert count < 100 or all(counts[cause.__name__] for cause in causes), counts
    for mount in witness, *(host.mount for host in hosts):
        mount.unmount()
    for name in "reported", "fenced", "gaps":
        figure(f"kills_{name}", counts[name])
    return ("{kills} kills; {reported} lost changes, {fenced} fenced an author, and {gaps} at a "
            "pause left a visible gap").format_map(counts)
