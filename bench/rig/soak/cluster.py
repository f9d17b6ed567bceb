# SPDX-License-Identifier: Apache-2.0
"""The cluster of a soak run. Its caches and logs are small, so that they fill early."""

import json
from typing import Any

from ..lumeofs import LumeoFS
from ..settings import Software

ROOT = "soak"
TRASH_SECONDS = 60
SOFTWARE = Software(tls=True, mount_options="cache_mb=16,read_ahead_mb=8,dirty_mb=16")


class Cluster(LumeoFS):
    extra_settings = {
        "metad": {"raft_log_max_size": "16MiB"},
        "chunkd": {"wal_max_size": "64MiB", "read_cache_size": "2MiB"},
    }

    def configure(self) -> None:
        self.roots = [mount / ROOT for mount in self.mounts]
        self.roots[0].mkdir()
        self.admin("trash", "time", f"/{ROOT}", f"{TRASH_SECONDS}s")

    def query(self, *arguments: object) -> Any:
        return json.loads(self.admin(*arguments, "--json"))

    def status(self) -> Any:
        """Unlike `lumeofs status`, this succeeds on a degraded cluster."""
        return json.loads(self.admin("api", "GET", "/cluster/status"))

    def problems(self) -> list[str]:
        return [problem["code"] for problem in self.status()["problems"]]
