# SPDX-License-Identifier: Apache-2.0
"""Cases about programs that unpack or copy trees."""

from ..prerequisites import require_packages
from ..programs.catalog import COPIER_PACKAGES, COPIERS, RSYNC_EXISTING, Job
from ..programs.inputs import Inputs
from .support import Outcome, Outcomes, Site, requests_per, seconds

PROGRAMS = COPIERS | {"rsync-existing": RSYNC_EXISTING}
RTT_MS = 25


def copy_round_trips(site: Site) -> Outcomes:
    """Round trips per file of 20 kB, for ten programs that write a new tree and rsync over one."""
    require_packages(COPIER_PACKAGES)
    files = site.files or 40
    trips_per_second = 1e3 / RTT_MS / files
    with site.cluster(rtt_ms=RTT_MS) as system:
        local = system.rig.directory / "inputs"
        inputs = Inputs(local, files, change_every=1, file_bytes=lambda _: 20_000)
        for name in site.programs or PROGRAMS:
            job = Job(PROGRAMS[name], inputs, system.mounts[0] / name)
            if job.program.prepare:
                system.make_cold()
            with requests_per(system, files, name):
                trips = seconds(job.run) * trips_per_second
                write_back = seconds(system.drain) * trips_per_second
            print(f"  ({name}: {write_back:.2f} more round trips per file until all is durable)")
            job.verify()
            yield Outcome(f"{name}, round trips", trips, "<=", 3 if name in COPIERS else 12)


CASES = [copy_round_trips]
