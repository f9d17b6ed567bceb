# SPDX-License-Identifier: Apache-2.0
"""The data that scenarios write."""

import mmap
import os
import random
from pathlib import Path

from tests.support.cluster.processes import opened

MIB = 1 << 20
BLOCK = 4096
CREATE = os.O_WRONLY | os.O_CREAT
DATA = random.Random(1).randbytes(MIB)


def page_aligned(data: bytes) -> memoryview:
    """Aligns like dd and cp. FUSE splits a large unaligned buffer at odd offsets."""
    memory = mmap.mmap(-1, len(data) or 1)
    memory.write(data)
    return memoryview(memory)[: len(data)]


def write_durably(path: Path, data: bytes) -> None:
    with opened(path, CREATE) as descriptor:
        os.write(descriptor, page_aligned(data))
        os.fsync(descriptor)
