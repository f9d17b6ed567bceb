# SPDX-License-Identifier: Apache-2.0
"""Keeps changes out of polled conditions, where a repetition would hide a wrong refusal."""
import contextlib
import re
import threading
from collections.abc import Iterator

# The commands of docs/COMMANDS.md that change something whatever their arguments are.
CHANGING = {
    "": "init join upload clone rm chown",
    "api": "POST PUT DELETE",
    "backup": "now restore",
    "chunk": "repair",
    "client": "evict break",
    "cluster": "stop start",
    "config": "set unset",
    "dev": "up down start stop",
    "disk": "add drain remove replace balance",
    "export": "set remove reset",
    "gateway": "remove",
    "gc": "run resume",
    "job": "cancel",
    "key": "rotate renew retire confirm",
    "mirror": "create switch promote rejoin delete",
    "node": "maintenance decommission remove readmit",
    "policy": "set remove",
    "quota": "set remove",
    "raft": "add promote remove transfer compact readmit recover adopt",
    "rebalance": "start stop",
    "recovery": "start",
    "scrub": "start",
    "snapshot": "create lock delete rename rollback",
    "synceronly": "on off",
    "token": "create extend replace reissue revoke",
    "trash": "restore purge",
    "upgrade": "finish mount",
    "volume": "create rename delete move leave join",
}
COMMANDS = "|".join(f"{group} {verb}".strip()
                    for group, verbs in CHANGING.items() for verb in verbs.split())
PATTERN = re.compile(rf"\b(lumeofs ({COMMANDS})|curl .*-X (POST|PUT|DELETE))(?![\w-])")


class State(threading.local):
    depth = 0


STATE = State()


class RepeatedChange(Exception):
    """Not an AssertionError, which `until` would swallow."""


@contextlib.contextmanager
def read_only() -> Iterator[None]:
    STATE.depth += 1
    try:
        yield
    finally:
        STATE.depth -= 1


def refuse_if_polling(change: str) -> None:
    if STATE.depth:
        raise RepeatedChange(f"`until` would repeat `{change}`: wait for a read-only condition, "
                             "and then make the change once")


def check_command(command: str) -> None:
    if found := PATTERN.search(command):
        refuse_if_polling(found[0])


def check_request(method: str, path: str) -> None:
    if method not in ("GET", "HEAD"):
        refuse_if_polling(f"{method} {path}")
