# SPDX-License-Identifier: Apache-2.0
"""Draws the main results of compare and of the rig as one SVG file, and prints Markdown tables."""

import argparse
import sys
from pathlib import Path

from ..compare.report import print_table
from .sections import Section, read_sections
from .svg import draw


def print_section(section: Section, systems: list[str], every_row: bool) -> None:
    rows = []
    for row in section.rows:
        if row.is_headline or every_row:
            cells = [row.cells[name].text if name in row.cells else "-" for name in systems]
            rows.append([row.title, row.unit, *cells])
    if rows:
        print_table(section.title, ["Workload", "Unit", *systems], rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/dev bench chart", description=__doc__)
    add = parser.add_argument
    add("file", type=Path, nargs="+", help="written by `compare run --out` or `rig --out`")
    add("--out", type=Path, default="chart.svg", help="default: %(default)s")
    add("--ref", default="moosefs", help="what the geometric mean refers to; default: %(default)s")
    add("--all", action="store_true", help="list every workload in the tables")
    options = parser.parse_args()
    try:
        systems, sections = read_sections(options.file, options.ref)
        if not sections:
            raise ValueError("the files contain no results")
        options.out.write_text(draw(systems, sections), encoding="utf-8")
    except (OSError, ValueError) as error:
        sys.exit(f"chart: {error}")
    for section in sections:
        print_section(section, systems, options.all)


if __name__ == "__main__":
    main()
