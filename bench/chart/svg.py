# SPDX-License-Identifier: Apache-2.0
"""Draws each row as a panel of horizontal bars with its own scale.

Every bar carries its system's name and value, so no information depends on colour. The chart has
its own background, because a page's theme may differ from the browser's.
"""

from collections.abc import Iterator
from html import escape

from .sections import Row, Section

COLOURS = "#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00"  # Okabe and Ito
COLUMNS, PANEL_WIDTH, MARGIN = 3, 290, 16
VALUE_WIDTH, LETTER_WIDTH, LINE_HEIGHT = 65, 8, 17
STYLE = """<style>
text { font: 12px system-ui, sans-serif; fill: #1f2328 }
.section { font-size: 15px; font-weight: bold }
.title { font-weight: bold }
.note { font-weight: normal; fill: #59636e }
.page { fill: #fff }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .note { fill: #9198a1 }
  .page { fill: #0d1117 }
}
</style>"""


def text(x: float, y: float, content: str, style: str = "") -> str:
    attribute = f' class="{style}"' if style else ""
    return f'<text x="{x:.0f}" y="{y:.0f}"{attribute}>{content}</text>'


def panel(row: Row, systems: list[str], x: int, y: int) -> Iterator[str]:
    yield text(x, y, f'{escape(row.title)} <tspan class="note">{escape(row.unit)}</tspan>', "title")
    indent = min(LETTER_WIDTH * max(map(len, systems)), PANEL_WIDTH // 2)
    longest = PANEL_WIDTH - indent - VALUE_WIDTH
    largest = max(cell.value for cell in row.cells.values()) or 1
    for number, name in enumerate(systems):
        y += LINE_HEIGHT
        value, label = row.cells.get(name, (0, "not measured"))
        width, colour = longest * value / largest, COLOURS[number % len(COLOURS)]
        yield text(x, y, escape(name))
        yield (
            f'<rect x="{x + indent}" y="{y - 11}" width="{width:.1f}" height="13" '
            f'fill="{colour}"/>'
        )
        yield text(x + indent + width + 5, y, escape(label))


def draw(systems: list[str], sections: list[Section]) -> str:
    parts, y = [], MARGIN
    for section in sections:
        if not (rows := [row for row in section.rows if row.is_headline]):
            continue
        parts.append(text(MARGIN, y + 14, escape(section.title), "section"))
        y += 40
        for first in range(0, len(rows), COLUMNS):
            for column, row in enumerate(rows[first:first + COLUMNS]):
                parts += panel(row, systems, MARGIN + column * PANEL_WIDTH, y)
            y += (len(systems) + 2) * LINE_HEIGHT
        y -= LINE_HEIGHT
    note = "Medians of the rounds. Longer is better; each panel has its own scale."
    parts.append(text(MARGIN, y + 12, note, "note"))
    size = f'width="{2 * MARGIN + COLUMNS * PANEL_WIDTH}" height="{y + 12 + MARGIN}"'
    box = f'viewBox="0 0 {2 * MARGIN + COLUMNS * PANEL_WIDTH} {y + 12 + MARGIN}"'
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} {box} role="img">',
        f"<title>Throughput of {escape(', '.join(systems))}</title>",
        STYLE,
        f'<rect class="page" {size} rx="6"/>',
        *parts,
        "</svg>\n",
    ])
