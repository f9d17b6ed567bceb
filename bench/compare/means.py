# SPDX-License-Identifier: Apache-2.0
"""The geometric means that compare and chart report."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from statistics import geometric_mean, median
from typing import NamedTuple

from .results import JOB_GROUPS, Result


class Mean(NamedTuple):
    title: str
    ratios: dict[str, float]  # by label


def means(results: Sequence[Result], labels: Sequence[str], reference: str) -> Iterator[Mean]:
    """The mean of all workloads, and then those of the programs, the services and the others.

    A workload counts if every target finished it, unless it is a _remount one that repeats a
    _cold one.
    """
    if reference not in labels:
        return
    values: defaultdict[str, defaultdict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for result in results:
        if result["value"] > 0:
            values[result["w"]][result["label"]].append(result["value"])
    finished = {name for name, by_label in values.items() if by_label.keys() >= set(labels)}
    distinct = finished - {one.replace("_cold", "_remount") for one in finished if "_cold" in one}
    parts: dict[str, set[str]] = {noun: set() for noun in (*JOB_GROUPS, "others")}
    for result in results:
        if result["w"] in distinct:
            parts.get(result.get("group", ""), parts["others"]).add(result["w"])

    def ratio(name: str, label: str) -> float:
        return median(values[name][label]) / median(values[name][reference])

    def mean(names: set[str], noun: str) -> Mean:
        ratios = {label: geometric_mean(ratio(name, label) for name in names) for label in labels}
        return Mean(f"Mean of {len(names)} {noun}", ratios)

    if distinct:
        yield mean(distinct, "workloads")
    yield from (mean(names, noun) for noun, names in parts.items() if names and names != distinct)
