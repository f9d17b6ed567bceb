# SPDX-License-Identifier: Apache-2.0
"""The states that a user's tree may have while it changes, as docs/GUARANTEES.md defines them.

A model maps paths to the contents of content.py. A reading maps them to bytes.
"""
import errno
import os
from typing import NamedTuple

from content import pieces

INCOMPLETE = None  # in a reading: the file fails to open with EIO
UPLOAD_PREFIX, UNPACKING = ".lumeofs-upload-", "unpacking"


class Mismatch(Exception):
    """A wrong byte or a lost commit."""


def data_of(content):
    return b"".join(pieces(content))


def read_tree(root, prefix=""):
    reading = {}
    for entry in list(os.scandir(root)):
        if entry.name.startswith(UPLOAD_PREFIX):
            continue
        if entry.is_dir():
            reading |= read_tree(entry, f"{prefix}{entry.name}/")
            continue
        try:
            file = open(entry, "rb")
        except OSError as error:
            if error.errno != errno.EIO or prefix != UNPACKING + "/":
                raise
            reading[prefix + entry.name] = INCOMPLETE
        else:
            with file:
                reading[prefix + entry.name] = file.read()
    return reading


def difference(reading, model, name):
    if name not in reading or name not in model:
        return "is missing" if name in model else "should not exist" if name in reading else None
    found, expected = reading[name], data_of(model[name])
    if found == expected:
        return None
    if found is INCOMPLETE:
        return "is incomplete"
    if len(found) != len(expected):
        return f"has {len(found)} bytes instead of {len(expected)}"
    return f"differs at byte {next(at for at, byte in enumerate(found) if byte != expected[at])}"


def differences(reading, model):
    return {name: text for name in sorted({*reading, *model})
            if (text := difference(reading, model, name))}


def expect(where, found_differences):
    if found_differences:
        raise Mismatch(f"{where}: " + "; ".join(map(" ".join, found_differences.items())))


def is_partly_written(found, old, new):
    return len(old) <= len(found) <= len(new) and (new.startswith(found) or all(
        byte in pair for byte, pair in zip(found, zip(old.ljust(len(new), b"\0"), new))))


class Change(NamedTuple):
    """Leads from `before` to `staged` file by file, and then to `after` atomically.
    Files are written in the order of their names."""
    began: float
    before: dict
    staged: dict
    after: dict

    def staged_names(self):
        return sorted(name for name in {*self.before, *self.staged}
                      if self.before.get(name) != self.staged.get(name))

    def violations(self, reading):
        """Empty if the change passes through this state."""
        from_after = differences(reading, self.after)
        if not from_after or self.before == self.staged == self.after:
            return from_after
        found = differences(reading, self.before)
        written = [name for name in self.staged_names() if name in self.staged]
        last = max(reading.keys() & written, default="")  # the others have been closed
        for name in self.staged_names():
            old, new = (data_of(model.get(name, ())) for model in (self.before, self.staged))
            if (not difference(reading, self.staged, name) or reading.get(name, b"") is INCOMPLETE
                    or name == last and is_partly_written(reading[name], old, new)):
                found.pop(name, None)
            elif name < last:
                found[name] = difference(reading, self.staged, name)
        return min(found, from_after, key=len)
