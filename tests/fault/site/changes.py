# SPDX-License-Identifier: Apache-2.0
"""Follows the change log, and compares it with the users' models and a watching mount's events."""
import json
import os
import subprocess
import threading
import time
from collections import Counter, deque
from contextlib import suppress

from lab import sh, until
from machines import LOG_SECONDS, PATIENCE_SECONDS, WATCHER_KEY
from states import UPLOAD_PREFIX, Mismatch, data_of, expect
from watcher import Watcher

NAME_CHANGES = ("added", "removed", "renamed")
NAME_EVENTS = ("CREATE", "DELETE", "MOVED_FROM", "MOVED_TO")


def split(path):
    """Into the user's name and the path in that user's directory."""
    return tuple(path.split("/", 3)[2:])


def events_of(record):
    """Those that a watch on each user's directory gets. A replaced object raises no DELETE."""
    if record["change"] == "removed" and record["replaced_inode"] == record["inode"]:
        return []
    sides = {"added": [("CREATE", "path")], "removed": [("DELETE", "path")],
             "renamed": [("MOVED_FROM", "old_path"), ("MOVED_TO", "path")]}[record["change"]]
    events = [(kind, *split(record[side]), record["type"] == "directory") for kind, side in sides]
    return [event for event in events if "/" not in event[2]]


class Tree:
    """A user's directory as the records describe it. A lost or repeated one does not fit."""

    def __init__(self, user):
        self.user, self.entries = user, {}  # by path: the type and the inode
        self.compared, self.written = {}, set()  # the model at the last comparison; paths since

    def apply(self, record):
        change, name = record["change"], split(record["path"])[1]
        source = split(record["old_path"])[1] if change == "renamed" else name
        entry = record["type"], record["inode"]
        if self.entries.get(source) != (None if change == "added" else entry):
            raise Mismatch(f"the log has {self.entries.get(source)} there, and now {record}")
        if change in NAME_CHANGES and record["uid"] != self.user.uid:
            raise Mismatch(f"the author is {self.user.uid}: {record}")
        if change in ("added", "written"):
            self.entries[name] = entry
            self.written.add(name)
        elif change == "removed":
            del self.entries[name]
        elif change == "renamed":
            for old in [one for one in self.entries if (one + "/").startswith(source + "/")]:
                self.entries[new := name + old[len(source):]] = self.entries.pop(old)
                self.written.add(new)

    def differences(self):
        model = self.user.model
        files = {name for name, (kind, _) in self.entries.items()
                 if kind == "file" and not name.startswith(UPLOAD_PREFIX)}
        found = {name: "is missing" if name in model else "should not exist"
                 for name in files ^ model.keys()}
        for name in (model.keys() & self.compared.keys()) - self.written:
            old, new = self.compared[name], model[name]
            if old != new and data_of(old) != data_of(new):
                found[name] = "has changed without a record"
        return found


class ChangeLog:
    """One follower runs through all faults. It keeps up, so it must get no gap.
    The users' directories must be empty at the start."""

    def __init__(self, users, watching_mount):
        self.trees = {user.name: Tree(user) for user in users}
        self.counts, self.lock, self.unfinished_line = Counter(), threading.Lock(), b""
        self.name_changes = []  # their cursors
        self.expected_events = deque()  # each with the time at which its record was read
        self.began, self.first_cursor = time.monotonic(), sh("lumeofs changes cursor").strip()
        self.top = watching_mount.point
        self.watcher = Watcher(self.top, list(self.trees))
        with open("/var/log/lumeofs/changes.log", "wb") as output:
            self.follower = subprocess.Popen(
                ["lumeofs", "changes", "list", "/users", "--after", self.first_cursor, "--follow",
                 "--json"], stdout=output, stderr=output)
        self.output = open(output.name, "rb", buffering=0)

    def _read(self):
        *lines, self.unfinished_line = (self.unfinished_line + self.output.read()).split(b"\n")
        if self.follower.poll() is not None:
            raise Mismatch(f"the follower has exited: {lines[-10:]}")
        for record in map(json.loads, lines):
            if record["change"] == "gap" or record["key"] == WATCHER_KEY:
                raise Mismatch(f"the follower got {record}")
            self.counts["records followed"] += 1
            if len(split(record["path"])) == 2:
                self.trees[split(record["path"])[0]].apply(record)
            if record["change"] in NAME_CHANGES:
                self.name_changes.append(record["cursor"])
                self.expected_events.extend((one, time.monotonic()) for one in events_of(record))

    def differences(self, user):
        with self.lock:
            self._read()
            return self.trees[user.name].differences()

    def compare(self, user):
        """The user must have no change in progress."""
        with suppress(AssertionError):
            until(lambda: not self.differences(user), PATIENCE_SECONDS)
        expect(f"{user.name} in the change log", self.differences(user))
        with self.lock:
            tree = self.trees[user.name]
            tree.compared, tree.written = user.model, set()

    def match_events(self):
        """Returns whether each record and each event so far has its counterpart."""
        with self.lock:
            self._read()
        while self.watcher.read(0):
            pass
        events, expected = self.watcher.unread, self.expected_events
        while events and (expected or events[0].kind not in NAME_EVENTS):
            event = events.pop(0)
            if event.kind in NAME_EVENTS and event[:4] != (wanted := expected.popleft()[0]):
                raise Mismatch(f"the watcher got {event} instead of {wanted}")
            if event.kind == "CLOSE_WRITE":  # as a real watcher; later replays then meet the node
                with suppress(FileNotFoundError):
                    os.stat(self.top / event.watch / event.name)
            self.counts[f"events {event.kind}"] += 1
        if expected and time.monotonic() - expected[0][1] > PATIENCE_SECONDS:
            raise Mismatch(f"the watcher did not get {expected[0][0]}")
        return not events and not expected

    def verify_late_reader(self):
        """From the first cursor, it gets all the follower's names, or a gap and the last ones."""
        must_have_gap = time.monotonic() - self.began > LOG_SECONDS + PATIENCE_SECONDS
        done = subprocess.run(["lumeofs", "changes", "list", "/users", "--after",
                               self.first_cursor, "--json"], capture_output=True)
        records = list(map(json.loads, done.stdout.splitlines()))
        has_gap = any(one["change"] == "gap" for one in records)
        assert done.returncode == has_gap >= must_have_gap, (done.returncode, records[0])
        while any(one["change"] == "gap" for one in records):  # more may expire as it reads
            del records[0]
        found = [one["cursor"] for one in records if one["change"] in NAME_CHANGES]
        assert found and found == self.name_changes[-len(found) if has_gap else 0:]
