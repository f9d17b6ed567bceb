# SPDX-License-Identifier: Apache-2.0
"""Cases in which a server is lost."""

import json
import os
import signal
import time

from ..rig.lumeofs import LumeoFS
from .support import Outcome, Outcomes, Site, make_tree, parallel, pids, processor_seconds, seconds

WRITERS = 8


def replica_counts(system: LumeoFS) -> list[int]:
    nodes = json.loads(system.admin("api", "GET", "/nodes"))["items"]
    return [one["chunks"] for one in nodes if one["number"] > 100]


def repair_small_chunks(site: Site) -> Outcomes:
    """Repair of 20,000 files of 8 KiB after the loss of one of four servers, 2 ms apart."""
    files = site.files or 20_000
    with site.cluster(servers=4, rtt_ms=2) as system:

        def write(part: int) -> None:
            make_tree(system.mounts[0] / str(part), files // WRITERS, 500, lambda: 8192)

        def await_copies(count: int) -> None:
            while sum(replica_counts(system)[:-1]) - sum(kept) < count:
                time.sleep(0.2)

        system.admin("config", "set", "node_timeout", "5s")
        writing = seconds(parallel, write, range(WRITERS)) + seconds(system.drain)
        time.sleep(3)
        *kept, lost = replica_counts(system)
        os.kill(pids(system, "chunkd")[-1], signal.SIGKILL)
        await_copies(1)
        began = time.monotonic()
        left = lost + sum(kept) - sum(replica_counts(system)[:-1])
        if left <= 0:
            raise RuntimeError("the repair was too short to measure: raise --files")
        used = processor_seconds(system, "metad chunkd", lambda: await_copies(lost))
        rate = left / (time.monotonic() - began)
    print(f"  ({lost} replicas; {used / left * 1e6:.0f} µs of processor time each)")
    yield Outcome("replicas per second", rate, ">=", 2580)
    yield Outcome("time, relative to writing", lost / rate / writing, "<=", 1)


CASES = [repair_small_chunks]
