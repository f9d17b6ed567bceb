# SPDX-License-Identifier: Apache-2.0
"""--victims is a list that is gone through in a circle: a daemon's name, `role:ROLE` (each daemon
of that role in turn), `leader`, `all` (every daemon at once).
`kill` is SIGKILL, then a restart after --down seconds; `stop` is SIGSTOP, then SIGCONT. A campaign
has further kinds. Several kinds take turns; each goes through the victims.

Prints one JSON line for each kill: the longest operation of any worker that was running at the kill
or began before the next, and how long the cluster took to say that it is healthy; last, a summary
with p50 and max of the pauses. Everything acknowledged is compared at the end. Exit status 1 at any
error, difference, hang or failed restart, and when no kill fired or nothing was at risk.
"""
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter

from tests.support.cluster.processes import wait_until
from workload import WORKERS

POLL_SECONDS = 0.02
COMMAND_POLL_SECONDS = 0.25   # for conditions that start a program


def wait_until_healthy(cluster, seconds, what="a healthy cluster"):
    """A daemon may fail to start in between."""
    wait_until(cluster.healthy, what, seconds, COMMAND_POLL_SECONDS, (RuntimeError,))


def plan(cluster, victims):
    """The circle of victims: (label, function that gives the daemons)."""
    def leader():
        return [wait_until(cluster.leader, "the name of the leader", 60, COMMAND_POLL_SECONDS)]

    circle, known = [], cluster.daemons() + cluster.mounts
    for word in victims.split(","):
        if word == "leader":
            circle.append((word, leader))
        elif word == "all":
            circle.append((word, cluster.daemons))
        elif members := [one for one in known if word in (one.name, f"role:{one.role}")]:
            circle += [(word.removeprefix("role:"), lambda one=one: [one]) for one in members]
        else:
            raise RuntimeError(f"no victim {word!r} among {', '.join(one.name for one in known)}")
    return circle


def running_pid(daemon):
    """Never 0, which would send a signal to this process group."""
    if not (pid := daemon.pid()):
        raise RuntimeError(f"{daemon.name} was not running before it was to be hurt")
    return pid


class Kill:
    """SIGKILL, and later a restart."""

    def begin(self, daemons, _):
        self.daemons = daemons
        for daemon in daemons:
            os.kill(running_pid(daemon), signal.SIGKILL)
        for daemon in daemons:
            wait_until(lambda: not daemon.pid(), f"the end of {daemon.name}", 30, POLL_SECONDS)
        return "killed"

    def end(self):
        for daemon in self.daemons:
            daemon.start()


class Stop:
    """SIGSTOP, and later SIGCONT: what a lost machine or a stuck disk looks like."""

    def begin(self, daemons, _):
        self.pids = [running_pid(daemon) for daemon in daemons]
        # A mount's client is the child of the process that was started.
        clients = ["pgrep", "-x", "lumeofs-fuse", "-P", ",".join(map(str, self.pids))]
        self.pids += map(int, subprocess.run(clients, stdout=subprocess.PIPE).stdout.split())
        for pid in self.pids:
            os.kill(pid, signal.SIGSTOP)
        return "stopped"

    def end(self):
        for pid in self.pids:
            os.kill(pid, signal.SIGCONT)


def fault_of(cluster, how):
    if how in cluster.faults:
        return cluster.faults[how]
    if how not in ("kill", "stop"):
        raise RuntimeError(f"no fault named {how!r}: kill, stop, {', '.join(cluster.faults)}")
    return Kill() if how == "kill" else Stop()


class Load:
    def __init__(self, directories, seed, rate):
        self.base = tempfile.mkdtemp(prefix="kill_loop.", dir=directories[0])
        bases = [os.path.join(directory, os.path.basename(self.base)) for directory in directories]
        self.workers = [kind(index, bases, seed, rate) for index, kind in enumerate(WORKERS)]
        for worker in self.workers:
            worker.start()

    def in_flight(self):
        return sum(1 for worker in self.workers if worker.began)

    def done(self):
        return sum(worker.done() for worker in self.workers)

    def hanging(self):
        rows = sorted((worker.waiting(), worker.name) for worker in self.workers if worker.began)
        return "running: " + ", ".join(f"{name} for {took:.1f} s" for took, name in rows)

    def all_went_on_since(self, moment):
        for worker in self.workers:
            if not worker.is_alive():
                raise RuntimeError(f"worker {worker.name} ended")
        return all(worker.last_began >= moment for worker in self.workers)

    def finish(self, seconds):
        """Ends the workers, which compare everything. Yields what was wrong with their ends."""
        for worker in self.workers:
            worker.stopping.set()
        deadline = time.monotonic() + seconds
        for worker in self.workers:
            worker.join(max(0.1, deadline - time.monotonic()))
            if worker.is_alive():
                yield f"worker {worker.name} was still hanging after {seconds:g} s"
            elif worker.error:
                yield f"worker {worker.name} ended with {worker.error!r}"


def strike(args, cluster, load, how, label, daemons, chance, rows):
    """One fault, from a healthy cluster to a healthy cluster. Adds its row once it has fired."""
    if not all(daemon.pid() for daemon in daemons):
        # Who meets late what an earlier fault has damaged ends himself, and is started again.
        wait_until_healthy(cluster, args.heal_limit)
    for daemon in daemons:
        running_pid(daemon)
    fault = fault_of(cluster, how)
    row = dict(victim=label, daemons=[daemon.name for daemon in daemons], how=how)
    row["in_flight"], done_before = load.in_flight(), load.done()
    row["at"] = time.monotonic()
    row["what"] = fault.begin(daemons, random.Random(chance.randrange(1 << 32)))
    rows.append(row)
    time.sleep(max(0.0, row["at"] + chance.uniform(*args.down) - time.monotonic()))
    # Paced workers may all be resting, and a fault that no operation meets proves nothing.
    wait_until(lambda: load.in_flight() or load.done() > done_before,
               "an operation during the fault", args.stall_limit, POLL_SECONDS)
    # Begun since, and stopped by the fault: at the moment of it all may have been between two.
    row["stopped"] = load.in_flight()
    fault.end()
    row["down_s"] = round(time.monotonic() - row["at"], 3)
    row["done_meanwhile"] = load.done() - done_before
    restarted = time.monotonic()
    try:
        wait_until(lambda: load.all_went_on_since(restarted), "the workers to go on",
                   args.stall_limit, POLL_SECONDS)
    except (RuntimeError, TimeoutError) as problem:
        names = ", ".join(row["daemons"])
        raise RuntimeError(
            f"{problem} after {names} came back ({row['what']}); {load.hanging()}") from None
    wait_until_healthy(cluster, args.heal_limit)
    row["healthy_s"] = round(time.monotonic() - restarted, 3)
    time.sleep(args.calm)


def add_pauses(rows, workers, end):
    """For each kill the longest operation that ended after it and began before the next."""
    for row, following in zip(rows, [row["at"] for row in rows[1:]] + [end]):
        longest = {}
        for worker in workers:
            for start, took, kind in worker.slow:
                felt = start + took >= row["at"] and start < following
                if felt and took > longest.get(worker.name, (0,))[0]:
                    longest[worker.name] = (took, kind)
        row["pauses_s"] = {name: round(took, 3) for name, (took, _) in longest.items()}
        took, kind = max(longest.values(), default=(0.0, ""))
        row["pause_s"], row["pause_in"] = round(took, 3), kind


def figures(rows):
    if not rows:
        return dict(kills=0)
    pauses = [row["pause_s"] for row in rows]
    return dict(kills=len(rows), pause_p50_s=round(statistics.median(pauses), 3),
                pause_p99_s=sorted(pauses)[(len(pauses) * 99 - 1) // 100], pause_max_s=max(pauses),
                healthy_max_s=max(row.get("healthy_s", 0) for row in rows))


def summary(rows, workers, reasons, started):
    victims = sorted({row["victim"] for row in rows})
    kinds = sorted({row["how"] for row in rows})
    calm = [took for worker in workers for start, took, _ in worker.slow
            if not rows or start + took < rows[0]["at"]]
    counts = sum((worker.counts for worker in workers), Counter())
    errors = sum(worker.errors for worker in workers)
    differences = sum(worker.differences for worker in workers)
    if not rows:
        reasons.append("no kill fired")
    elif not any(row["in_flight"] or row.get("stopped") or row.get("done_meanwhile")
                 for row in rows):
        reasons.append("nothing was at risk: no operation ran while a daemon was down")
    idle = [worker.name for worker in workers if not worker.counts]
    if idle:
        reasons.append(f"nothing done by {', '.join(idle)}")
    if errors or differences:
        reasons.append(f"{errors} errors, {differences} differences")
    return dict(result="failed" if reasons else "ok", reasons=reasons, **figures(rows),
                by_victim={victim: figures([row for row in rows if row["victim"] == victim])
                           for victim in victims},
                by_fault={how: figures([row for row in rows if row["how"] == how])
                          for how in kinds},
                errors=errors, differences=differences,
                longest_before_first_kill_s=round(max(calm, default=0), 3),
                operations=sum(counts.values()), operations_by_kind=counts,
                problems={worker.name: worker.problems for worker in workers if worker.problems},
                seconds=round(time.monotonic() - started, 1))


def seconds(text):
    low, _, high = text.partition("-")
    return float(low), float(high or low)


def add_options(parser):
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--victims", default="all")
    parser.add_argument("--how", default="kill", help="kinds of faults, separated by commas")
    parser.add_argument("--down", type=seconds, default=(0.0, 0.0),
                        help="seconds from the fault to its end; FROM-TO: chosen by the seed")
    parser.add_argument("--before", type=float, default=3.0,
                        help="seconds of workload before the first kill")
    parser.add_argument("--calm", type=float, default=1.0,
                        help="seconds from a healthy cluster to the next kill")
    parser.add_argument("--rate", type=float, default=50.0,
                        help="steps a second and worker, 0 for no limit")
    parser.add_argument("--seed", type=int,
                        default=os.environ.get("LUMEO_SEED") or random.randrange(1 << 32),
                        help="of the faults and the workload (default: LUMEO_SEED, or random)")
    parser.add_argument("--stall-limit", type=float, default=60.0,
                        help="seconds after a restart in which every worker must go on")
    parser.add_argument("--heal-limit", type=float, default=120.0)
    parser.add_argument("--verify-limit", type=float, default=900.0)
    parser.add_argument("--before-verify", default="",
                        help="command run before everything is compared")
    parser.add_argument("--out", default="", help="file that gets the same lines")


def passes(args, cluster, directories):
    """`cluster` has daemons(), leader(), healthy(), `mounts`, and further `faults` by name."""
    print(f"kill_loop: LUMEO_SEED={args.seed}", file=sys.stderr, flush=True)
    started = time.monotonic()
    rows, reasons, verify_limit = [], [], args.verify_limit
    circle, kinds = plan(cluster, args.victims), args.how.split(",")
    chance = random.Random(args.seed)
    for how in kinds:
        fault_of(cluster, how)
    load = Load(directories, args.seed, args.rate)
    try:
        wait_until(lambda: all(one.is_set_up.is_set() or one.error for one in load.workers),
                   "the files of the workers", 300, POLL_SECONDS)
        wait_until(lambda: load.all_went_on_since(started + args.before),
                   "the workload before the first kill", args.stall_limit + args.before,
                   POLL_SECONDS)
        wait_until_healthy(cluster, args.heal_limit, "a healthy cluster before the first kill")
        for number in range(args.kills):
            how = kinds[number % len(kinds)]
            label, daemons = circle[number // len(kinds) % len(circle)]
            strike(args, cluster, load, how, label, daemons(), chance, rows)
            names, took = ", ".join(rows[-1]["daemons"]), rows[-1]["healthy_s"]
            print(f"kill_loop: fault {number + 1} of {args.kills}: {names}: {rows[-1]['what']}, "
                  f"healthy after {took} s",
                  file=sys.stderr, flush=True)
        if args.before_verify and subprocess.run(args.before_verify, shell=True).returncode != 0:
            raise RuntimeError(f"the command before the comparison failed: {args.before_verify}")
    except (RuntimeError, TimeoutError) as problem:
        reasons.append(str(problem))
        verify_limit = min(verify_limit, 60.0)   # the run is lost; what can still be said is said
    end = time.monotonic()
    reasons += load.finish(verify_limit)
    add_pauses(rows, load.workers, end)
    total = summary(rows, load.workers, reasons, started)
    lines = []
    for number, row in enumerate(rows):
        row.pop("at")
        lines.append(json.dumps({"kill": number + 1, **row}))
    lines.append(json.dumps(total))
    print("\n".join(lines), flush=True)
    if args.out:
        with open(args.out, "w", encoding="utf-8") as out:
            out.write("\n".join(lines) + "\n")
    if total["result"] == "ok":
        shutil.rmtree(load.base, ignore_errors=True)
    return total["result"] == "ok"
