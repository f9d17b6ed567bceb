# SPDX-License-Identifier: Apache-2.0
"""Finds the functions and classes in C++ source, for the size rules of scripts/tidy."""
import re
from collections.abc import Iterator


def functions(code: str) -> Iterator[tuple[str, int, int]]:
    """(name, first line, last line) of each function at namespace or class level.

    Walks braces on text without comments and literals. What stands between the end of the last
    declaration and a `{` says what the brace opens. Inside a function nothing is looked at, so
    lambdas count to the function that holds them.
    """
    head_start, depth = 0, 0
    body: tuple[str, int, int] | None = None  # name, start and depth of the enclosing function
    skip_until: int | None = None             # depth at which a brace initialiser ends
    for match in re.finditer(r"[{};]|^[ \t]*#[^\n]*(?:\\\n[^\n]*)*", code, re.M):
        token = match.group(0)
        if token.lstrip().startswith("#"):
            if body is None and skip_until is None:
                head_start = match.end()
            continue
        if token == "{":
            depth += 1
            if body is not None or skip_until is not None:
                continue
            head = code[head_start:match.start()]
            stripped = head.strip()
            init_list = re.search(r"\)\s*(?:noexcept\s*)?:(?!:)", stripped)
            if head.count("(") > head.count(")") or stripped.endswith(("=", "return", ",")) or \
                    (init_list and re.search(r"[\w>]$", stripped)):
                skip_until = depth - 1     # a default argument or an initialiser: the head goes on
                continue
            plain = re.sub(
                r"^(?:template\s*<[^{}]*?>\s*(?=\w)|(?:public|private|protected)\s*:\s*)+",
                "", stripped)
            keyword = re.match(r"(?:\[\[\w+\]\]\s*)?(?:inline\s+|typedef\s+)*(\w+)", plain)
            kind = keyword.group(1) if keyword else ""
            if kind in ("namespace", "class", "struct", "union", "extern"):
                head_start = match.end()
            elif "(" in stripped and kind != "enum" and not re.search(r"=\s*[^\s)]*$", stripped):
                start = head_start + len(head) - len(head.lstrip())
                name = re.search(r"([\w:~]+|operator\s*[^\s(]+)\s*\(", plain)
                body = (name.group(1) if name else "?", start, depth - 1)
            else:
                skip_until = depth - 1
        elif token == "}":
            depth -= 1
            if body is not None:
                if depth == body[2]:
                    yield body[0], code.count("\n", 0, body[1]) + 1, \
                        code.count("\n", 0, match.start()) + 1
                    body, head_start = None, match.end()
            elif skip_until is not None:
                if depth == skip_until:
                    skip_until = None
            else:
                head_start = match.end()
        elif body is None and skip_until is None:
            head = code[head_start:match.start()]
            if head.count("(") == head.count(")"):
                head_start = match.end()


def classes(code: str) -> Iterator[tuple[str, int, list[str]]]:
    """(name, position, declarations) of each class. Bodies and initialisers are left out."""
    head = r"(?<!enum )\b(?:class|struct) (\w+)[^;{}()<>]*(?::[^;{}()]*)?\{"
    for match in re.finditer(head, code):
        depth, own = 1, ""
        for piece in re.finditer(r"[{}]|[^{}]+", code[match.end():]):
            depth += {"{": 1, "}": -1}.get(piece.group(0), 0)
            if depth == 0:
                break
            if depth == 1:
                own += piece.group(0).replace("}", ";")
        for inner in (r"\([^()]*\)", r"<[^<>;]*>"):   # arguments, then those of templates
            while re.search(inner, own):
                own = re.sub(inner, "\x01" if inner[1] == "(" else "", own)
        own = re.sub(r"\b(?:public|private|protected):|\btemplate\b", "", own)
        yield match.group(1), match.start(), [one.strip() for one in own.split(";")]
