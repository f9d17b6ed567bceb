# SPDX-License-Identifier: Apache-2.0
"""Decides whether a series of samples has levelled off."""

from collections.abc import Sequence
from statistics import fmean

SLACK_MIB = 1


def excess_growth(series: Sequence[float], tolerance: float) -> str | None:
    """Compares the mean of the last quarter with the higher of the two before it.

    The first quarter fills the caches. The third begins with the disk replacement.
    """
    ends = [len(series) * number // 4 for number in range(1, 5)]
    second, third, last = (fmean(series[start:end]) for start, end in zip(ends, ends[1:]))
    if last <= max(second, third) * (1 + tolerance) + SLACK_MIB:
        return None
    return f"{second:.1f}, {third:.1f} and {last:.1f} MiB in the last three quarters"
