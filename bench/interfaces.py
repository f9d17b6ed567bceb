# SPDX-License-Identifier: Apache-2.0
"""Copies a tree of small files and one large file in and out, through each interface.

Needs root and a build. Three metads and three chunkds with keys run in a network namespace without
a route out. Each copy in ends when its data is durable. Each copy out reads what the mount has not
cached. The figures are medians of interleaved rounds.
"""
import argparse
import os
import shutil
import socket
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, os.path.dirname(__file__) + "/../tests/support/lab")
from gateways import (  # type: ignore  # noqa: E402
    Client, create_access_key, response_on, start_gateway)
from lab import BUILD, TOP, Lab, run_apart, sh  # type: ignore  # noqa: E402

BUCKET = "/buckets/bench"
Copy = Callable[[Path, str], object]  # between a local tree and a directory of the bucket
Head = Callable[[str, str, int], bytes]  # of a request, from its method, path and size


def files_of(tree: Path) -> list[Path]:
    return sorted(path.relative_to(tree) for path in tree.rglob("*") if path.is_file())


def over_http(port: int, head: Head, names: list[Path]) -> tuple[Copy, Copy]:
    """One file at a time, on one connection."""
    def put(tree: Path, remote: str) -> None:
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for name in names:
                connection.sendall(head("PUT", f"{remote}/{name}", (tree / name).stat().st_size))
                with open(tree / name, "rb") as file:
                    connection.sendfile(file)
                response = response_on(connection)
                body = response.read()
                assert response.status in (200, 201), body

    def get(tree: Path, remote: str) -> None:
        with socket.create_connection(("127.0.0.1", port)) as connection:
            for name in names:
                connection.sendall(head("GET", f"{remote}/{name}", 0))
                response = response_on(connection)
                assert response.status == 200, response.read()
                (tree / name).parent.mkdir(parents=True, exist_ok=True)
                with open(tree / name, "wb") as file:
                    shutil.copyfileobj(response, file, 1 << 20)
    return put, get


def commands(into: str, out_of: str) -> tuple[Copy, Copy]:
    return (lambda tree, remote: sh(into.format(tree, f"{BUCKET}/{remote}")),
            lambda tree, remote: sh(out_of.format(tree, f"{BUCKET}/{remote}")))


def interfaces(client: Client, names: list[Path]) -> dict[str, tuple[Copy, Copy]]:
    def api(method: str, path: str, size: int) -> bytes:
        return (f"{method} /api/v1/files{BUCKET}/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                f"Content-Length: {size}\r\n\r\n").encode()

    def s3(method: str, path: str, size: int) -> bytes:
        return bytes(client.sign(method, "bench/" + path, size))

    library = "./copy_tree $LUMEOFS_METADS"
    return {"mount": commands("cp -r {0} mnt{1} && lumeofs sync mnt", "cp -r mnt{1} {0}"),
            "command line": commands("lumeofs upload {0} {1}", "lumeofs download {1} {0}"),
            "C library": commands(library + " in {0} {1}", library + " out {1} {0}"),
            "HTTP": over_http(9000, api, names),
            "S3": over_http(client.port, s3, names)}


def seconds_of(copy: Copy, tree: Path, remote: str) -> float:
    began = time.perf_counter()
    copy(tree, remote)
    return time.perf_counter() - began


def compare(client: Client, tree: Path, amount: float, unit: str, rounds: int) -> None:
    names, back = files_of(tree), tree.with_name("back")
    seconds: dict[str, list[tuple[float, float]]] = defaultdict(list)
    for number in range(rounds):
        source = f"{tree.name}{number}"
        sh(f"lumeofs upload {tree} {BUCKET}/{source}")
        for name, (put, get) in interfaces(client, names).items():
            target = f"{source}-{name.split()[0]}"
            if name == "HTTP":  # it makes no directories
                for directory in {file.parent for file in names}:
                    sh(f"mkdir -p -m 777 mnt{BUCKET}/{target}/{directory}")
            seconds[name].append((seconds_of(put, tree, target), seconds_of(get, back, source)))
            sh(f"diff -r {tree} {back} && rm -r {back} && lumeofs rm -r {BUCKET}/{target}")
    for name, pairs in seconds.items():
        into, out_of = (amount / statistics.median(column) for column in zip(*pairs))
        print(f"{name:<14}{into:8.0f} in{out_of:8.0f} out   {unit}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/dev bench interfaces", description=__doc__)
    parser.add_argument("--files", type=int, default=600, help="in the tree")
    parser.add_argument("--file-bytes", type=int, default=13_000, help="of each of them")
    parser.add_argument("--megabytes", type=int, default=300, help="of the large file")
    parser.add_argument("--rounds", type=int, default=3)
    given = parser.parse_args()

    def measure(lab: Lab) -> None:
        lab.up(3)
        sh(f"""mkdir -p mnt{BUCKET} && chown -R 1000:1000 mnt/buckets
               cc -O2 -I {TOP}/sdk {TOP}/sdk/examples/copy_tree.c -o copy_tree \\
                  -L {BUILD}/sdk -llumeofs -Wl,-rpath,{BUILD}/sdk""")
        start_gateway(9801)
        client = Client(9801, create_access_key("--name bench --export /buckets --as 1000:1000"))
        with tempfile.TemporaryDirectory(dir="/dev/shm") as local:
            small, large = Path(local, "small"), Path(local, "large")
            sizes = {small / str(i % 10) / str(i): given.file_bytes for i in range(given.files)}
            for path, size in {**sizes, large / "0/0": given.megabytes * 10**6}.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(os.urandom(size))
            compare(client, small, given.files, "files/s", given.rounds)
            compare(client, large, given.megabytes, "MB/s", given.rounds)
    run_apart(measure)


if __name__ == "__main__":
    main()
