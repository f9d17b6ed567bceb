# SPDX-License-Identifier: Apache-2.0
"""Find references to files and headings that do not exist.

A tree is a dictionary from repository-relative paths to file contents.
"""
import posixpath
import re
from collections import Counter
from pathlib import PurePosixPath

FENCED = re.compile(r"^ *```.*?^ *```", re.M | re.S)
INDEX = "docs/README.md"


def pages(tree):
    return {path: text for path, text in tree.items() if path.endswith(".md")}


def anchors(text):
    """The heading IDs that GitHub generates."""
    headings = re.findall(r"^#+ (.*)", FENCED.sub("", text), re.M)
    slugs = Counter(re.sub(r"[^\w -]", "", one.lower()).replace(" ", "-") for one in headings)
    return {f"{slug}-{n}" if n else slug for slug, count in slugs.items() for n in range(count)}


def files_and_folders(tree):
    return set(tree) | {str(folder) for path in tree for folder in PurePosixPath(path).parents}


def resolve(source, target):
    return posixpath.normpath(posixpath.join(posixpath.dirname(source), target))


def local_links(path, text):
    """Yield (file, anchor) for each link or image that points into the repository."""
    for link in re.findall(r"\]\(([^)\s]+)", re.sub(r"`[^`]*`", "", FENCED.sub("", text))):
        if not re.match(r"[a-z]+:", link):
            target, _, anchor = link.partition("#")
            yield resolve(path, target) if target else path, anchor


def broken_links(tree):
    existing = files_and_folders(tree)
    for path, text in pages(tree).items():
        for target, anchor in local_links(path, text):
            if target not in existing:
                yield f"{path}: no file {target}"
            elif anchor and anchor not in anchors(tree.get(target, "")):
                yield f"{path}: no heading {target}#{anchor}"


def broken_source_paths(tree):
    """Check code spans that begin with a top-level folder."""
    existing = files_and_folders(tree)
    for path, text in pages(tree).items():
        for name in re.findall(r"`([\w-]+/[\w./-]+)[` ]", text):
            candidates = {name.rstrip("/"), resolve(path, name)}
            if name.split("/")[0] in existing and not candidates & existing:
                yield f"{path}: no file {name}"


def broken_page_names(tree, ignored=()):
    """Check the pages that messages, manual pages, scripts and comments name."""
    for path, text in tree.items():
        if path.endswith(".md") or path.startswith(ignored):
            continue
        text = re.sub(r"\\f[BIRP]|\\n", " ", text).replace("\\-", "-")
        text = re.sub(r"/usr/share/doc/[\w-]+/|https?://\S+|\$\w+/", " ", text)
        for name, anchor in re.findall(r"(?<![\w.-])((?:[\w.-]+/)*[\w-]+\.md)\b#?([\w-]*)", text):
            found = {name, "docs/" + name, resolve(path, name)} & tree.keys()
            if not found:
                yield f"{path}: no page {name}"
            elif anchor and not any(anchor in anchors(tree[page]) for page in found):
                yield f"{path}: no heading {name}#{anchor}"


def unlisted_pages(tree):
    """The manual's index links to every page."""
    listed = {target for target, _ in local_links(INDEX, tree[INDEX])}
    for path in pages(tree):
        if posixpath.dirname(path) == "docs" and path not in {INDEX, *listed}:
            yield f"{INDEX}: no link to {path}"
