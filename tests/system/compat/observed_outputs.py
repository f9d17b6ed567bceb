# SPDX-License-Identifier: Apache-2.0
"""Collects the names that programs expose, as {source: set of names}."""
import json
import re
import subprocess
import urllib.request

from accepted_inputs import lines_of
from lab import sh, until
from stored_cluster import CLUSTER, MOUNT, cli, query
from stored_format_5 import caching_mount

HTTP_PORTS = {"metad": 19501, "chunkd": 19601}
FOLLOWER = "/etc/lumeofs/follower"
JSON_TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number",
              float: "number"}


def json_keys(value, path=""):
    """Yields `.a[].b` for each key, and also `.a[].b:type` unless its value is null."""
    if path:
        yield path
        if value is not None:
            yield f"{path}:{JSON_TYPES[type(value)]}"
    if isinstance(value, dict):
        for key, child in value.items():
            yield from json_keys(child, f"{path}.{key}")
    elif isinstance(value, list):
        for child in value:
            yield from json_keys(child, path + "[]")


def schema_keys(schema, schemas, path=""):
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rsplit("/", 1)[1]]
    for key, child in schema.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from schema_keys(child, schemas, f"{path}.{key}")
    for keyword, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(keyword), dict):
            yield from schema_keys(schema[keyword], schemas, path + suffix)
    for keyword in ("oneOf", "anyOf", "allOf"):
        for alternative in schema.get(keyword, []):
            yield from schema_keys(alternative, schemas, path)


def http_get(role, path):
    url = f"http://127.0.0.1:{HTTP_PORTS[role]}/api/v1{path}"
    with urllib.request.urlopen(url, timeout=60) as response:
        return json.load(response)


def documented_responses():
    """Covers keys that appear only during failures; other suites validate against this schema."""
    api = http_get("metad", "/openapi.json")
    schemas = api["components"]["schemas"]
    for path, operations in api["paths"].items():
        for method, operation in operations.items():
            keys = set()
            for response in operation["responses"].values():
                body = response.get("content", {}).get("application/json", {})
                keys.update(schema_keys(body.get("schema", {}), schemas))
            yield f"openapi {method.upper()} {path}", keys


def routes():
    for role in HTTP_PORTS:
        for method, path, *arguments in map(str.split, http_get(role, "/routes")["items"]):
            yield f"route {role} {method} {path}", set(arguments)


def metrics(mount=""):
    names = set()
    for name, labels in re.findall(r"^(\w+)(\{.*\})? ", cli(f"metrics {mount}"), re.M):
        names.update([name, *(f"{name}:{label}" for label in re.findall(r'(\w+)="', labels))])
    return names


def start_mirror():
    """Mirror commands and metrics need a second site. It ends with the lab."""
    sh(f"""lumeofs dev up --dir {FOLLOWER} --metads 1 --chunkds 1 --base-port 21000
           lumeofs volume create second --dir {FOLLOWER}
           lumeofs token create --mirror --volume second --dir {CLUSTER} >{FOLLOWER}/source.key""")
    for site in CLUSTER, FOLLOWER:
        until(lambda: sh(f"lumeofs ls / --volume second --dir {site}; echo serving"))
    sh(f"lumeofs mirror create - second --etc {FOLLOWER} --dir {FOLLOWER} <{FOLLOWER}/source.key")
    mirror = subprocess.Popen(["lumeofs-mirror", "--volume", "second", "--etc", FOLLOWER])
    until(lambda: sh(f"lumeofs cat /file --volume second --dir {FOLLOWER}"))
    until(lambda: "lumeofs_mirror_lag_seconds" in metrics())
    return mirror


def command_outputs(releases):
    """A command that several releases list runs once, in the order of the first."""
    sh("echo text >local")
    lines = dict.fromkeys(line for release in releases for line in lines_of(release, "queries.txt"))
    return {f"lumeofs {line}": set(json_keys(query(line))) for line in lines}


def all_outputs(releases, build):
    start_mirror()
    symbols = subprocess.check_output(
        ["nm", "-D", "--defined-only", "--format=just-symbols", f"{build}/sdk/liblumeofs.so.0"],
        text=True)
    with (MOUNT / "tree/data").open("r+b") as file:  # so that request metrics have samples
        file.write(file.read())
    sh(f"lumeofs sync {MOUNT}")
    found = {"symbols": set(symbols.split()), "metrics": metrics(), **dict(routes()),
             **dict(documented_responses())}
    if not (CLUSTER / "cache").exists():  # before 0.5.0
        return found | command_outputs(releases)
    with caching_mount():
        return found | {"mount metrics": metrics("mnt")} | command_outputs(releases)
