# SPDX-License-Identifier: Apache-2.0
"""Turns results files into sections: one for compare, and one for each hardware of the rig."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median
from typing import NamedTuple, cast

from ..compare.means import means
from ..compare.report import abbreviate, median_cell, throughputs
from ..compare.results import Result, read_results
from ..rig.records import Record

SYSTEM_NAMES = {
    "lumeofs": "LumeoFS",
    "moosefs": "MooseFS",
    "gluster": "GlusterFS",
    "cephfs": "CephFS",
}
COMPARE_WORKLOADS = {
    "seq_write_1s": "Sequential write",
    "seq_read_cold_1s": "Sequential read, cold",
    "rand_read_4k_cold_1t": "Random 4 KiB reads, cold",
    "append_fsync_4k": "Append 4 KiB and fsync",
    "create_1t": "Create empty files",
    "stat_cold_1t": "stat, cold",
    "small_write_fsync_1t": "Write small files with fsync",
    "small_read_cold_1t": "Read small files, cold",
    "tar_extract": "Extract a tar archive",
    "git_clone": "git clone",
    "rm_rf": "rm -rf",
    "existing_create": "Small files, existing directory",
    "existing_append_close": "Append a line and close",
    "rsync_new": "rsync into a new directory",
    "rsync_existing": "rsync over an existing tree",
}
RIG_FIGURES = {
    "write": "Sequential write",
    "read": "Sequential read, cold",
    "random read": "Random reads, cold",
    "untar": "Extract a tar archive",
    "cold read": "Read small files, cold",
    "mean of the programs": "Mean of the programs",
    "mean of the services": "Mean of the services",
}


class Cell(NamedTuple):
    value: float
    text: str


class Row(NamedTuple):
    title: str
    unit: str
    cells: dict[str, Cell]  # by system
    is_headline: bool
    workload: str = ""  # of fsbench


class Section(NamedTuple):
    title: str
    rows: list[Row]


def system_names(labels: Iterable[str]) -> dict[str, str]:
    """Display names by label, in a fixed order. Two variants of one system keep their labels."""
    present = dict.fromkeys(labels)
    ordered = dict.fromkeys([*(label for label in SYSTEM_NAMES if label in present), *present])
    names = [SYSTEM_NAMES.get(label, label) for label in ordered]
    return {label: name if names.count(name) == 1 else label for label, name in zip(ordered, names)}


def mean_rows(results: list[Result], names: dict[str, str], reference: str) -> Iterator[Row]:
    for title, ratios in means(results, list(names), reference):
        cells = {names[label]: Cell(ratio, f"{ratio:.2f}") for label, ratio in ratios.items()}
        yield Row(title, f"× {names[reference]}", cells, True)


def compare_section(results: list[Result], names: dict[str, str], reference: str) -> Section:
    rounds: dict[tuple[str, str], dict[str, list[Result]]] = defaultdict(lambda: defaultdict(list))
    for result in results:
        rounds[result["w"], result["unit"]][names[result["label"]]].append(result)
    rows = []
    for (workload, unit), by_system in rounds.items():
        cells = {
            name: Cell(median(throughputs(ones) or [0]), median_cell(ones, []))
            for name, ones in by_system.items()
        }
        title = COMPARE_WORKLOADS.get(workload, workload)
        rows.append(Row(title, unit, cells, workload in COMPARE_WORKLOADS, workload))
    rank = {workload: number for number, workload in enumerate(COMPARE_WORKLOADS)}
    rows.sort(key=lambda row: rank.get(row.workload, len(rank)))
    return Section("One machine", [*mean_rows(results, names, reference), *rows])


def rig_row(records: list[Record], names: dict[str, str]) -> Row:
    """The records are those of one figure of one command."""
    first, cells = records[0], {}
    for label in {record["label"] for record in records}:
        value = median(record["value"] for record in records if record["label"] == label)
        cells[names[label]] = Cell(value, abbreviate(value))
    title = RIG_FIGURES.get(first["w"], first["w"])
    if first["streams"] > 1:
        title += f", {first['streams']} streams"
    return Row(title, first["unit"], cells, first["w"] in RIG_FIGURES)


def rig_sections(records: list[Record], names: dict[str, str]) -> Iterator[Section]:
    groups: dict[str, dict[tuple[str, str], list[Record]]] = defaultdict(lambda: defaultdict(list))
    for record in records:
        groups[record["hardware"]][record["command"], record["w"]].append(record)
    for hardware, figures in groups.items():
        yield Section(f"Rig: {hardware}", [rig_row(ones, names) for ones in figures.values()])


def read_records(path: Path) -> list[Record]:
    """Returns nothing unless the rig wrote the file."""
    try:
        lines = [json.loads(line) for line in path.read_text().splitlines()]
    except json.JSONDecodeError:
        return []
    if all(isinstance(line, dict) and Record.__required_keys__ <= line.keys() for line in lines):
        return cast(list[Record], lines)
    return []


def read_sections(paths: list[Path], reference: str) -> tuple[list[str], list[Section]]:
    """Returns the names of all systems, and the sections."""
    results: list[Result] = []
    records: list[Record] = []
    for path in paths:
        if from_rig := read_records(path):
            records += from_rig
        else:
            results += read_results(path)
    names = system_names(one["label"] for one in results)
    rig_names = system_names(one["label"] for one in records)
    sections = [compare_section(results, names, reference)] if results else []
    systems = list(dict.fromkeys([*names.values(), *rig_names.values()]))
    return systems, [*sections, *rig_sections(records, rig_names)]
