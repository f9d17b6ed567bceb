# SPDX-License-Identifier: Apache-2.0
"""Ask the programs for their commands, problem codes, mount options and configuration keys."""
import functools
import json
import os
import re
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
BIN = Path(os.environ.get("BUILD", TOP / "build")).resolve() / "bin"
UNKNOWN_KEY = "q" * 40  # Unlike any real key, so the error lists all keys instead of the nearest.


@dataclass
class Command:
    group: str
    summary: str
    arguments: list[str]
    options: list[str]  # For example "--wait" or "--hours N".


def run(program, *arguments, check=False):
    return subprocess.run([BIN / program, *arguments], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, encoding="utf-8", timeout=60, check=check)


def row_names(text):
    return re.findall(r"^  (\S+(?: \S+)*)", text, re.M)


@functools.cache
def commands(name=(), group=""):
    """This command and those below it, keyed by their words. The key () is `lumeofs` itself."""
    head, *parts = run("lumeofs", *name, "--help", check=True).stdout.split("\n\n")
    summary, usage = head.split("\nUsage: ")
    sections = {part.strip().split(":")[0]: row_names(part) for part in parts}
    arguments = [word for word in usage.split()[1 + len(name):]
                 if word.strip("[]") not in ("OPTIONS", "SUBCOMMAND")]
    found = {name: Command(group, summary, arguments, sections["Options"])}
    for heading, words in sections.items():
        if heading not in ("Options", "Positionals", "Example", "Examples"):
            for word in words:
                found.update(commands((*name, word), group or heading))
    return found


def problems():
    return json.loads(run("lumeofs", "explain", "--json", check=True).stdout)["items"]


def mount_options():
    names = row_names(run("lumeofs-fuse", "--help", check=True).stdout)
    return {name.split("=")[0] for name in names if re.fullmatch(r"\w+(=\w+)?", name)}


def accepts_mount_options(options):
    return run("lumeofs-fuse", "-o", options, "--help").returncode == 0


def check_config(daemon, config):
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump(config, file)
        file.flush()
        return run(daemon, "-config", file.name, "-check-config")


def suggested_keys(daemon, config):
    found = re.search(UNKNOWN_KEY + r'"; [^:]*: (.*)', check_config(daemon, config).stdout)
    return found[1].split(", ") if found else []


def config_keys(daemon):
    """All keys, with nested ones as `log.level` and `peers[].port`."""
    probe = {UNKNOWN_KEY: 0}
    keys = set()
    # The daemons list "tls" only when it is present.
    for key in suggested_keys(daemon, {**probe, "tls": {}}):
        nested = [f"{key}.{inner}" for inner in suggested_keys(daemon, {key: probe})]
        nested += [f"{key}[].{inner}" for inner in suggested_keys(daemon, {key: [probe]})]
        keys.update(nested or [key])
    return keys
