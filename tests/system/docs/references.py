# SPDX-License-Identifier: Apache-2.0
"""Compare the manual's reference tables and examples with the programs."""
import re

import programs
from links import FENCED, pages

GENERATED = "<!-- Generated from --help by tests/system/docs/run --write. -->\n"
COMMON_OPTIONS = ("-h,--help", "--metads LIST", "--dir DIR", "--key FILE", "--json")


def command_reference(page):
    """The page with its generated part brought up to date."""
    text, group = page[:page.index(GENERATED)] + GENERATED, ""
    for name, command in programs.commands().items():
        if not name:
            continue
        if command.group != group:
            group = command.group
            text += f"\n## {group}\n\n| Command | Purpose | Options |\n|---|---|---|\n"
        options = ", ".join(f"`{one}`" for one in command.options if one not in COMMON_OPTIONS)
        text += f"| `{' '.join([*name, *command.arguments])}` | {command.summary} | {options} |\n"
    return text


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
