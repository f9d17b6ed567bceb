# SPDX-License-Identifier: Apache-2.0
"""records.py FILE REPORT: writes and rereads checksummed records through one locked descriptor,
until REPORT.stop exists or a call fails. Report follows it from another process."""
import errno
import fcntl
import hashlib
import json
import os
import random
import sys
import time
from pathlib import Path

SIZE = 1024


def record(number):
    return hashlib.sha256(b"%d" % number).digest() * (SIZE // 32)


def write_records(path, report):
    state = {"written": 0, "synced": 0, "pause": 0, "end": None}
    choice = random.Random(1)
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o660)
    fcntl.flock(fd, fcntl.LOCK_EX)
    while not state["end"]:
        began, is_last = time.monotonic(), os.path.exists(report + ".stop")
        try:
            os.write(fd, record(state["written"]))
            state["written"] += 1
            if state["written"] % 10 == 0 or is_last:
                os.fsync(fd)
                state["synced"] = state["written"]
            number = choice.randrange(state["written"])
            if os.pread(fd, SIZE, number * SIZE) != record(number):
                state["end"] = f"record {number} is wrong"
            elif is_last:
                state["end"] = "stopped"
        except OSError as error:
            state["end"] = errno.errorcode[error.errno]
        state["pause"] = max(state["pause"], time.monotonic() - began)
        Path(report + ".new").write_text(json.dumps(state))
        os.rename(report + ".new", report)
        time.sleep(0.02)


class Report:
    """`path` leads to the same file through another mount."""

    def __init__(self, report, path):
        self.report, self.path = Path(report), Path(path)

    def wait(self, condition):
        deadline = time.monotonic() + 180
        while True:
            state = self.report.exists() and json.loads(self.report.read_text())
            if state and (state["end"] or condition(state)):
                return state
            assert time.monotonic() < deadline, f"the writer hangs: {state}"
            time.sleep(0.05)

    def continues(self):
        before = self.wait(bool)["synced"]
        state = self.wait(lambda now: now["synced"] > before)
        assert not state["end"], state
        with self.path.open() as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return
        raise AssertionError("the lock is lost")

    def ends_with(self, end):
        """Checks the synced records, and returns the longest pause."""
        state = self.wait(lambda _: False)
        assert state["end"] == end, state
        assert self.path.read_bytes().startswith(b"".join(map(record, range(state["synced"]))))
        return state["pause"]

    def stop(self):
        Path(f"{self.report}.stop").touch()
        return self.ends_with("stopped")


if __name__ == "__main__":
    write_records(*sys.argv[1:])
