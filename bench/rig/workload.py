# SPDX-License-Identifier: Apache-2.0
"""Runs tasks on the limited hardware, and reports what the hardware did meanwhile."""

import statistics
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial

from ..programs.job import BaseJob
from .disk import DiskTotals
from .figures import Figure, Task, timed
from .settings import Load
from .system import System


class Workload:
    """The base of all scenarios. A scenario is a method that yields figures, the main one last."""

    def __init__(self, system: System, load: Load) -> None:
        self.system, self.load = system, load
        self.rig, self.hardware = system.rig, system.rig.hardware

    def run_parallel(self, tasks: Sequence[Task]) -> None:
        """Runs the tasks concurrently. The mounts are aborted if that takes too long."""
        with ThreadPoolExecutor(len(tasks)) as pool:
            futures = [pool.submit(task) for task in tasks]
            try:
                if wait(futures, self.load.patience).not_done:
                    raise TimeoutError(f"not finished after {self.load.patience:.0f} s")
            except BaseException:
                self.system.abort_mounts()
                raise
        for future in futures:
            future.result()

    def counters(self) -> dict[str, float]:
        disks = DiskTotals(*map(sum, zip(*(disk.totals() for disk in self.rig.disks))))
        received, sent = map(sum, zip(*(host.traffic() for host in self.rig.clients)))
        return {
            "s": time.monotonic(),
            "processor s": self.rig.processor_seconds(),
            "busy s per disk": disks.busy_seconds / len(self.rig.disks),
            "seeks": disks.seeks,
            "MB from disks": disks.bytes_read / 1e6,
            "MB to disks": disks.bytes_written / 1e6,
            "MB of them zeros": disks.zeros_written / 1e6,
            "MB to clients": received / 1e6,
            "MB from clients": sent / 1e6,
            "MB from servers": sum(host.traffic()[1] for host in self.rig.servers) / 1e6,
            **self.system.incidents(),
        }

    def measure(self, *tasks: Task) -> float:
        """Seconds that the tasks take on the limited hardware. Prints what the hardware did."""
        self.rig.wait_for_idle_disks()
        with self.rig.limited():
            before = self.counters()
            try:
                return timed(partial(self.run_parallel, tasks))
            finally:
                used = {name: value - before[name] for name, value in self.counters().items()}
                parts = (f"{round(n, 1):g} {name}" for name, n in used.items() if n >= 0.05)
                print(f"  ({', '.join(parts)})")

    def measure_with_drain(self, task: Task) -> float:
        """Includes the write-back of changes that the mount has acknowledged from memory."""

        def work() -> None:
            task()
            self.system.drain()

        return self.measure(work)

    def run_jobs(self, group: str, jobs: Mapping[str, BaseJob]) -> Iterator[Figure]:
        self.system.make_cold()
        rates = []
        for name, job in jobs.items():
            with job:
                job.warm_up()
                seconds = self.measure_with_drain(job.run)
                job.verify()
            rates.append(job.operations / seconds)
            yield Figure(name, rates[-1], job.unit)
        yield Figure(f"mean of the {group}", statistics.geometric_mean(rates), "ops/s")

    def for_seconds(self, task: Task, latencies: list[float]) -> None:
        end = time.monotonic() + self.load.seconds
        while time.monotonic() < end:
            latencies.append(timed(task))
