# SPDX-License-Identifier: Apache-2.0
"""The recorded names that have been removed since. The changelog has the upgrade step of each."""
import re

# The last release that has them. A later record may have a name again, and then it must stay.
LAST_RELEASE = "0.4.0"
MOUNT_OPTIONS = ["kernel_cache_ms"]
CONFIG_KEYS = ["slow_request_ms"]

NODE = "node silent_ms incarnation orders reads writes corrupt_blocks log_bytes"
CHUNK = "chunk inode length joiner members"
RAFT = "node leader log_first_index"
MEMBER = "node learner silent_ms"
SESSION = "session silent_ms"
# A pattern for the sources, the path of an object in their output, and its removed keys.
OUTPUT_KEYS = [
    (r"lumeofs status|openapi GET /cluster/status", "",
     "cluster_id sessions files bytes replicas chunks"),
    (r"lumeofs status|openapi GET /cluster/status", ".raft",
     "node role leader last_index commit_index applied_index log_first_index log_bytes trouble "
     "members"),
    (r"lumeofs nodes|openapi GET /nodes", ".items[]", NODE),
    (r"lumeofs node (show|can-stop) .*|openapi \w+ /nodes/{id}(/status|/maintenance)?", "", NODE),
    (r"lumeofs chunks.*|openapi GET /chunks", ".items[]", CHUNK),
    (r"openapi GET /chunks/{id}", "", CHUNK),
    (r"lumeofs file info .*|openapi GET /(file|files/{path})", ".chunks[]", CHUNK),
    (r"openapi GET /raft/status", "", RAFT),
    (r"lumeofs raft", ".items[]", RAFT),
    (r"lumeofs raft", ".items[].members[]", MEMBER),
    (r"lumeofs raft members|openapi \w+ /raft/.*", ".members[]", MEMBER),
    (r"lumeofs top .*", ".nodes[]", NODE),
    (r"lumeofs top .*", ".clients[]", SESSION),
    (r"lumeofs (sessions|client list)|openapi GET /(sessions|clients)", ".items[]", SESSION),
    (r"openapi GET /upgrade", ".other_clients[]", SESSION),
    (r"lumeofs cluster (start|stop)|openapi \w+ /cluster/stop", "", "cannot_confirm"),
    (r"openapi GET /stats/series", ".items[]", "servers"),
]


def removed_inputs(release):
    """Its mount options, and its configuration keys."""
    return (MOUNT_OPTIONS, CONFIG_KEYS) if release == LAST_RELEASE else ((), ())


def is_removed_output(release, source, name):
    """Also covers the type of a removed key, and the keys below it."""
    return release == LAST_RELEASE and any(
        re.match(re.escape(f"{path}.{key}") + r"\b", name)
        for sources, path, keys in OUTPUT_KEYS if re.fullmatch(sources, source)
        for key in keys.split())
