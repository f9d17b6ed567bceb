# SPDX-License-Identifier: Apache-2.0
# mypy: disable-error-code="import", allow-subclassing-any
"""MkDocs hooks: take the navigation from the manual's index, and parse pages as GitHub does."""
import posixpath
import re
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import cmarkgfm
from markdown.extensions import Extension


class TakeSource:
    """Keeps a page from Python-Markdown's parser, which breaks code and tables inside lists."""
    text = ""

    def run(self, lines: list[str]) -> list[str]:
        self.text = "\n".join(lines)
        return []


class ParseSource:
    def __init__(self, source: TakeSource) -> None:
        self.source = source

    def run(self, root: ElementTree.Element) -> None:
        html = cmarkgfm.markdown_to_html_with_extensions(self.source.text, extensions=["table"])
        root.extend(ElementTree.fromstring(f"<div>{html}</div>"))


class GitHubMarkdown(Extension):
    def extendMarkdown(self, md: Any) -> None:
        source = TakeSource()
        md.preprocessors.register(source, "take_source", 100)
        # After inline parsing (20), but before the table of contents (5) and MkDocs's link check.
        md.treeprocessors.register(ParseSource(source), "parse_source", 9)


def heading_id(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def navigation(index: str) -> list[object]:
    """A section for each heading of the index, with the pages that are linked below it."""
    sections: list[object] = [{"Overview": "README.md"}, {"Contents": "docs/README.md"}]
    for section in index.split("\n## ")[1:]:
        pages = re.findall(r"\]\(([^)#]+\.md)\)", section)
        title = section.splitlines()[0]
        sections.append({title: [posixpath.normpath("docs/" + page) for page in pages]})
    return sections


def on_config(config: Any) -> None:
    config.nav = navigation(Path(config.docs_dir, "docs/README.md").read_text("utf-8"))
    config.markdown_extensions.append(GitHubMarkdown())
    config.mdx_configs["toc"] = {"slugify": heading_id}
