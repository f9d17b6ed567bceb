# SPDX-License-Identifier: Apache-2.0
"""A crash that loses changes. After a plain kill, the successor would replay the journal.

The layouts are those of fuse/guard/ledger_file.h and client/journal/record_store.cc.
Nothing here starts a process, which would flush the caller's open files."""
import os
import signal
import struct
import time
from contextlib import suppress
from pathlib import Path

GATE_OFFSETS = 0, 65_536 * 512  # behind a RequestJournal, if the kernel cannot resend
GATE = struct.Struct("=4xi24xQ24x")  # the client's PID, and the size of the journal that follows
SUMS_IN_JOURNAL, WRONG_SUMS = 8, b"damaged!" * 2


def is_halted(pid):
    """A thread that waits in the kernel stops before it runs again."""
    states = set()
    for stat in Path(f"/proc/{pid}/task").glob("*/stat"):
        with suppress(FileNotFoundError, ProcessLookupError):
            states.add(stat.read_bytes().rsplit(b")", 1)[1].split()[0])
    return b"T" in states and b"R" not in states


def find_journal(pid):
    """Returns the path of the client's own ledger, and the journal's offset in it."""
    status = Path(f"/proc/{pid}/status").read_text()
    own_pid = int(status.split("NSpid:")[1].split("\n")[0].split()[-1])
    for link in Path(f"/proc/{pid}/fd").iterdir():
        if os.readlink(link).startswith("/memfd:lumeofs-ledger"):
            with open(link, "rb") as ledger:
                for offset in GATE_OFFSETS:
                    owner, size = GATE.unpack(os.pread(ledger.fileno(), GATE.size, offset))
                    if owner == own_pid and size > 0:
                        return link, offset + GATE.size
    raise LookupError(f"process {pid} has no journal")


def stop_and_damage_journal(client):
    """The client must have answered a request: until then, its guard has the previous journal."""
    os.kill(client, signal.SIGSTOP)
    deadline = time.monotonic() + 60
    while not is_halted(client):
        assert time.monotonic() < deadline, f"process {client} does not stop"
        time.sleep(0.001)
    path, offset = find_journal(client)
    with open(path, "r+b") as ledger:
        os.pwrite(ledger.fileno(), WRONG_SUMS, offset + SUMS_IN_JOURNAL)


def kill_plainly(client):
    """Its successor continues the session, and nothing is lost."""
    os.kill(client, signal.SIGKILL)


def kill_with_damaged_journal(client):
    """Its successor starts a new session, and reports the unsynced changes as lost."""
    try:
        stop_and_damage_journal(client)
    finally:
        kill_plainly(client)
