# SPDX-License-Identifier: Apache-2.0
"""The file of `--out`: one JSON line for each figure, system and round."""

import json
from collections.abc import Mapping
from dataclasses import fields
from pathlib import Path
from typing import TypedDict

from .settings import Hardware, Load, Software


class Record(TypedDict):
    label: str  # the system
    w: str  # the name of the figure
    unit: str
    value: float
    limit: float
    round: int
    command: str
    hardware: str
    streams: int


def command_line(name: str, defaults: Mapping[str, float], values: Mapping[str, object]) -> str:
    """The scenario, with the options that differ from its defaults."""
    words = [name]
    for one in *fields(Hardware), *fields(Load), *fields(Software):
        option, value = one.name.replace("_", "-"), values[one.name]
        if value == defaults.get(one.name, one.default):
            continue
        if isinstance(value, bool):
            words.append(f"--{option}" if value else f"--no-{option}")
        else:
            words.append(f"--{option} {str(value).removesuffix('.0')}")
    return " ".join(words)


def describe_hardware(hardware: Hardware) -> str:
    disks = f"{hardware.disks} disk{'s' if hardware.disks > 1 else ''}"
    speed = f"{hardware.disk_ms:g} ms, {hardware.disk_mbs:g} MB/s" if hardware.disk_ms else "tmpfs"
    parts = [f"{hardware.servers} servers with {disks} each ({speed})"]
    if hardware.mbit:
        parts.append(f"{hardware.mbit:g} Mbit/s links")
    if hardware.rtt_ms:
        parts.append(f"{hardware.rtt_ms:g} ms round trip")
    return ", ".join(parts)


def append_record(path: Path, record: Record) -> None:
    with path.open("a") as file:
        print(json.dumps(record), file=file)
