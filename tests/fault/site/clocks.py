# SPDX-License-Identifier: Apache-2.0
"""A wall clock that only the programs started with it see. The machine's own is never set."""
import struct
from functools import cache
from pathlib import Path

from lab import sh


@cache
def library():
    path = Path("stepped_clock.so").absolute()
    sh(f"cc -std=gnu23 -O2 -shared -fPIC -o {path} {Path(__file__).with_name('stepped_clock.c')}")
    return path


class Clock:
    def __init__(self, name):
        self.file = Path(f"{name}.clock").absolute()
        self.file.write_bytes(struct.pack("q", 0))
        self.prefix = "env", f"LD_PRELOAD={library()}", f"CLOCK_OFFSET_FILE={self.file}"

    def set_offset(self, seconds):
        with open(self.file, "r+b") as file:  # a truncation would fault the mappings
            file.write(struct.pack("q", seconds))

    def is_used_by(self, pid):
        return str(self.file) in Path(f"/proc/{pid}/maps").read_text()
