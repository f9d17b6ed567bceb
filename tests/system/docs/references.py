# SPDX-License-Identifier: Apache-2.0
"""Compare the manual's reference tables and examples with the programs."""
import re

import metrics
import programs
from links import FENCED, pages

GENERATED = " by tests/system/docs/run --write. -->\n"
COMMON_OPTIONS = ("-h,--help", "--metads LIST", "--dir DIR", "--key FILE", "--json")
USER_PAGE = re.compile(r"README.md|SECURITY.md|docs/(?!UPGRADE|MIGRATION)[\w-]+.md"
                       r"|docs/design/(ARCHITECTURE|RELEASING|STYLE|TESTING).md")
PAST = re.compile(r"\b(?:[Ff]ormat \d+|0\.[12]\.0|3cbf8ef|dbbb53f)\b")


def history(tree):
    """Cluster formats and old releases in pages that describe the present."""
    for path in filter(USER_PAGE.fullmatch, tree):
        yield from (f"{path}: only UPGRADE.md may name {name}" for name in PAST.findall(tree[path]))


def introduction(page):
    return page[:page.index(GENERATED)] + GENERATED


def command_reference(page):
    """The page with its generated part brought up to date."""
    text, group = introduction(page), ""
    for name, command in programs.commands().items():
        if not name:
            continue
        if command.group != group:
            group = command.group
            text += f"\n## {group}\n\n| Command | Purpose | Options |\n|---|---|---|\n"
        options = ", ".join(f"`{one}`" for one in command.options if one not in COMMON_OPTIONS)
        text += f"| `{' '.join([*name, *command.arguments])}` | {command.summary} | {options} |\n"
    return text


def with_links(text, tree):
    """Turn the pages that a message names into links from docs/."""
    def link(found):
        return f"[{found[1]}]({'' if 'docs/' + found[1] in tree else '../'}{found[1]})"
    return re.sub(r"(?:docs/)?([A-Z]+\.md)", link, text)


def problem_reference(page, tree):
    sections = {"critical": "", "warning": "", "info": ""}
    for problem in sorted(programs.problems(), key=lambda one: one["code"]):
        entry = "\n### {code}\n\n{cause}\n\n- **Impact:** {impact}\n- **Action:** {help}\n"
        sections[problem["severity"]] += with_links(entry.format(**problem), tree)
    return introduction(page) + "".join(
        f"\n## {severity.title()}\n{entries}" for severity, entries in sections.items())


def metric_reference(page, tree):
    sections = dict.fromkeys(metrics.EXPORTERS.values(), "")
    for one in metrics.defined_in(tree):
        labels = ", ".join(f"`{label}`" for label in one.labels)
        sections[one.exporter] += f"| `{one.name}` | {one.type} | {labels} | {one.help} |\n"
    return introduction(page) + "".join(
        f"\n## {exporter}\n\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n{rows}"
        for exporter, rows in sections.items())


def section(page, heading):
    return page.split(f"\n## {heading}\n")[1].split("\n## ")[0]


def table_differences(text, actual):
    """Compare the names in the first column of the text's tables with the actual names."""
    cells = " ".join(re.findall(r"^\|([^|]*)", text, re.M))
    documented = {name.split("=")[0] for name in re.findall(r"`([^`]+)`", cells)}
    yield from (f"{name} is not documented" for name in sorted(actual - documented))
    yield from (f"{name} does not exist" for name in sorted(documented - actual))


def examples(text):
    """Code spans and lines of code blocks, without the output in console blocks."""
    for block in FENCED.findall(text):
        prompt = "[#$] " if "```console" in block else ""
        yield from re.findall(rf"^ *{prompt}(.*)", block, re.M)
    prose = FENCED.sub("", text)
    yield from re.findall(r"^ {4,}([^`\n]*)$", prose, re.M)
    yield from re.findall(r"`([^`]+)`", prose)


def unknown_words(words):
    """The subcommand and flags in a `lumeofs` command line that the program does not have."""
    commands, name = programs.commands(), ()
    while words and (*name, words[0]) in commands:
        name, words = (*name, words[0]), words[1:]
    if words and re.fullmatch(r"[a-z][a-z-]*", words[0]) and not commands[name].arguments:
        yield words[0]
    flags = {flag for option in commands[name].options for flag in option.split()[0].split(",")}
    yield from (word for word in words
                if re.match(r"--?[a-z]", word) and word.split("=")[0] not in flags)


def wrong_examples(tree):
    for path, text in pages(tree).items():
        for line in examples(text):
            for call in re.findall(r"(?:^|[|;&(] *|sudo |bin/)lumeofs ([^|;&#>)]*)", line):
                for word in unknown_words(call.split()):
                    yield f"{path}: unknown {word} in: {line}"
            for options in re.findall(r"(?:^|(?:fuse\.lumeofs|lumeofs-fuse) .*)-o (\S+)", line):
                if not programs.accepts_mount_options(options):
                    yield f"{path}: invalid mount options {options}"
