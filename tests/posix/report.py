# SPDX-License-Identifier: Apache-2.0
"""Judges and counts the results of `run`. Every planned test must be reported exactly once."""
import collections
import fnmatch
import re
import threading

RESULT = re.compile(r"(ok|skip|FAIL) ([^\s:]+):? ?(.*)", re.S)


def known_failures(path):
    """Reads lines of `NAME REASON` into a dictionary. `#` begins a comment."""
    with open(path, encoding="utf-8") as file:
        rows = [line.split("#")[0].strip().partition(" ") for line in file]
    return {name: reason.strip() for name, _, reason in rows if name}


class Report:
    """Prints one line per test. add() may be called from any thread."""

    def __init__(self, planned, known, permitted_skips):
        self.lock = threading.Lock()
        self.pending = dict.fromkeys(planned)
        self.known = known
        self.permitted_skips = permitted_skips
        self.counts = collections.Counter()

    def add(self, line):
        """Takes `ok NAME`, `skip NAME: REASON` or `FAIL NAME: REASON`."""
        with self.lock:
            self.count(self.judge(line))

    def judge(self, line):
        result, name, reason = RESULT.fullmatch(line).groups()
        if name not in self.pending:
            return f"FAIL {name}: not planned, or reported twice: {line}"
        del self.pending[name]
        if result == "skip" and not any(fnmatch.fnmatchcase(name, pattern) and reason == permitted
                                        for pattern, permitted in self.permitted_skips):
            return f"FAIL {name}: this skip is not in permitted_skips.py: {reason}"
        if result == "FAIL" and name in self.known:
            return f"known {name}: {self.known[name]}"
        if result == "ok" and name in self.known:
            return f"FAIL {name}: passes now: take it out of the known failures"
        return line

    def count(self, line):
        self.counts[line.split()[0]] += 1
        print(line, flush=True)

    def error(self, name, text):
        """Reports a test that gave no verdict. The known failures do not excuse that."""
        with self.lock:
            self.pending.pop(name, None)
            self.count(f"FAIL {name}: {text}")

    def finish(self):
        """Prints the totals, and returns whether the run has passed."""
        for name in list(self.pending):
            self.error(name, "planned, but not reported")
        print("{ok} passed, {FAIL} failed, {skip} skipped, {known} known failures"
              .format_map(self.counts))
        return self.counts["FAIL"] == 0 and self.counts["ok"] > 0
