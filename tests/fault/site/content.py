# SPDX-License-Identifier: Apache-2.0
"""The expected contents of a file, as ranges of one pool of random bytes.

Contents are immutable and small, so the model of a snapshot is a copy of a dictionary.
"""

import random
from collections.abc import Iterator
from functools import cache

MIB = 1 << 20
POOL_BYTES = 8 * MIB
Content = tuple[range, ...]


@cache
def pool() -> bytes:
    return random.Random(0).randbytes(POOL_BYTES)


def fresh(dice: random.Random, size: int) -> Content:
    lengths = [min(MIB, size - done) for done in range(0, size, MIB)]
    starts = [dice.randrange(POOL_BYTES - MIB) for _ in lengths]
    return tuple(range(start, start + length) for start, length in zip(starts, lengths))


def size_of(content: Content) -> int:
    return sum(map(len, content))


def between(content: Content, start: int, end: int) -> Content:
    parts, offset = [], 0
    for part in content:
        if kept := part[max(start - offset, 0):max(end - offset, 0)]:
            parts.append(kept)
        offset += len(part)
    return tuple(parts)


def overwritten(content: Content, offset: int, new: Content) -> Content:
    """The offset must not lie beyond the end."""
    tail = between(content, offset + size_of(new), size_of(content))
    return between(content, 0, offset) + new + tail


def pieces(content: Content) -> Iterator[bytes]:
    return (pool()[part.start:part.stop] for part in content)
