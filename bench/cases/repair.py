# SPDX-License-Identifier: Apache-2.0
"""Cases in which a server is lost."""

import json
import os
import signal
import time

from tests.support.cluster.processes import wait_until

from ..rig.lumeofs import LumeoFS
from .support import Outcome, Outcomes, Site, make_tree, parallel, pids, processor_seconds, seconds

WRITERS = 8
TARGET_RATE = 2580


def replica_counts(system: LumeoFS) -> list[int]:
    nodes = json.loads(system.admin("api", "GET", "/nodes"))["items"]
    return [one["chunks"] for one in nodes if one["number"] > 100]


def repair_small_chunks(site: Site) -> Outcomes:
    """Repair of 20,000 files of 8 KiB after the loss of one of four servers, 2 ms apart."""
    files = site.files or 20_000
    with site.cluster(servers=4, rtt_ms=2) as system:

        def write(part: int) -> None:
            make_tree(system.mounts[0] / str(part), files // WRITERS, 500, lambda: 8192)

        def copied() -> int:
            return sum(replica_counts(system)[:-1]) - sum(kept)

        def await_repair() -> None:
            """Asks seldom, because each query makes the leader count the chunks."""
            while (missing := lost - copied()) > 0:
                time.sleep(max(0.2, missing / (2 * TARGET_RATE)))

        system.admin("config", "set", "node_timeout", "5s")
        writing = seconds(parallel, write, range(WRITERS)) + seconds(system.drain)
        wait_until(lambda: sum(replica_counts(system)) >= 3 * WRITERS * (files // WRITERS),
                   "the replicas")
        *kept, lost = replica_counts(system)
        os.kill(pids(system, "chunkd")[-1], signal.SIGKILL)
        while (left := lost - copied()) >= lost:
            time.sleep(0.2)
        began = time.monotonic()
        if left <= 0:
            raise RuntimeError("the repair was too short to measure: raise --files")
        used = processor_seconds(system, "metad chunkd", await_repair)
        rate = left / (time.monotonic() - began)
    print(f"  ({lost} replicas; {used / left * 1e6:.0f} µs of processor time each)")
    yield Outcome("replicas per second", rate, ">=", TARGET_RATE)
    yield Outcome("time, relative to writing", lost / rate / writing, "<=", 1)


CASES = [repair_small_chunks]
