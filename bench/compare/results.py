# SPDX-License-Identifier: Apache-2.0
"""The results file: one JSON line per workload, target and round."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import NotRequired, TypedDict, cast

JOB_GROUPS = ("programs", "services")  # fsbench runs the other groups


class Result(TypedDict):
    label: str
    w: str
    unit: str
    value: float
    n: int
    secs: float
    p50_us: float
    p99_us: float
    errors: int
    cpu_s: float
    timeout: NotRequired[bool]
    round: NotRequired[int]
    group: NotRequired[str]


def read_results(path: Path) -> Iterator[Result]:
    for number, line in enumerate(path.read_text().splitlines(), 1):
        try:
            result = json.loads(line)
        except json.JSONDecodeError:
            result = None
        if not isinstance(result, dict) or Result.__required_keys__ - result.keys():
            raise ValueError(f"{path}:{number}: not a result of fsbench")
        yield cast(Result, result)
