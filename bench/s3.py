# SPDX-License-Identifier: Apache-2.0
"""Measures the S3 gateway against its targets, on three metads and three chunkds with keys.

Needs root and a build. Everything runs in a network namespace without a route out.
The exit status is 1 if a target is missed.
`small` and `listing` need SeaweedFS's program `weed` in PATH.
"""
import argparse
import hashlib
import json
import os
import re
import selectors
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TypeVar

sys.path.insert(0, os.path.dirname(__file__) + "/../tests/support/lab")
from gateways import (  # type: ignore  # noqa: E402
    Client, create_access_key, loopback_bytes, response_on, start_gateway)
from lab import Lab, http_request, run_apart, sh, until  # type: ignore  # noqa: E402

MIB = 1 << 20
BLOCK = os.urandom(MIB)
BUCKET = Path("mnt/buckets/bench")
KEY_RIGHTS = "--export /buckets --as 1000:1000"
Item = TypeVar("Item")


def seconds_of(work: Callable[[Item], object], items: Iterable[Item], threads: int = 1) -> float:
    began = time.perf_counter()
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, items))
    return time.perf_counter() - began


def medians(rounds: Iterable[Iterable[float]]) -> list[float]:
    return [statistics.median(column) for column in zip(*rounds)]


def judge(what: str, value: float, relation: str, target: float) -> bool:
    is_met = value >= target if relation == ">=" else value < target
    print(f"{what}: {value:.3g} (target {relation} {target}){'' if is_met else '  MISSED'}")
    return is_met


def put_stream(client: Client, name: str, mebibytes: int) -> None:
    with client.connect() as connection:
        connection.sendall(client.sign("PUT", "bench/" + name, mebibytes * MIB))
        for _ in range(mebibytes):
            connection.sendall(BLOCK)
        assert response_on(connection).status == 200


def get_stream(client: Client, name: str) -> None:
    with client.connect() as connection:
        connection.sendall(client.sign("GET", "bench/" + name))
        response, block = response_on(connection), bytearray(MIB)
        while response.readinto(block):
            pass
        assert response.status == 200 and not response.length


def write_file(name: str, mebibytes: int) -> None:
    with open(BUCKET / name, "wb", 0) as file:
        file.writelines([BLOCK] * mebibytes)
        os.fsync(file.fileno())


def read_file(name: str) -> None:
    with open(BUCKET / name, "rb", 0) as file:
        block = bytearray(MIB)
        while file.readinto(block):
            pass


def large(client: Client, scale: int) -> list[bool]:
    """Each side reads what the other wrote, so neither has it cached. Medians of three rounds."""
    size, rounds = 512 // scale, []
    for number in range(3):
        file, key = [f"file{number}"], [f"key{number}"]
        rounds.append((seconds_of(lambda name: write_file(name, size), file),
                       seconds_of(lambda name: put_stream(client, name, size), key),
                       seconds_of(read_file, key),
                       seconds_of(lambda name: get_stream(client, name), file)))
    write, put, read, get = (size / seconds for seconds in medians(rounds))
    md5 = 64 / seconds_of(hashlib.md5, [BLOCK] * 64)
    print(f"MiB/s: write and fsync {write:.0f}, PUT {put:.0f}, read {read:.0f}, GET {get:.0f}; "
          f"MD5 alone, which the ETag needs, {md5:.0f}")
    return [judge("PUT against the mount", put / write, ">=", 0.8),
            judge("GET against the mount", get / read, ">=", 0.8)]


def requests_per_second(client: Client, method: str, pattern: str, count: int) -> float:
    """The keys are `pattern` with a number. The requests are signed beforehand, so that this
    process costs little."""
    data = BLOCK[:4096]
    sent, wanted = (data, b"") if method == "PUT" else (b"", data)
    waiting = [client.sign(method, "bench/" + pattern.format(i), len(sent)) + sent
               for i in range(count)]
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        began = time.perf_counter()
        for _ in range(16):
            connection = stack.enter_context(client.connect())
            connection.sendall(waiting.pop())
            selector.register(connection, selectors.EVENT_READ, (connection, bytearray()))
        while selector.get_map():
            ready = selector.select(100)
            assert ready, "no response"
            for connection, received in (key.data for key, _ in ready):
                received += (more := connection.recv(65536))
                assert more and b"HTTP/1.1 200".startswith(received[:12]), bytes(received)
                if not received.endswith(b"\r\n\r\n" + wanted):
                    continue
                received.clear()
                if waiting:
                    connection.sendall(waiting.pop())
                else:
                    selector.unregister(connection)
    return count / (time.perf_counter() - began)


@contextmanager
def seaweedfs() -> Iterator[Client]:
    peer = Client(18333, ("bench", os.urandom(20).hex()))
    sh("mkdir -p weed/{master,filer,1,2,3}")
    Path("weed/s3.json").write_text(json.dumps({"identities": [{
        "name": "bench", "actions": ["Admin", "Read", "Write", "List"],
        "credentials": [{"accessKey": peer.key[0], "secretKey": peer.key[1]}]}]}), "ascii")
    commands = ["master -port=19333 -mdir=master -defaultReplication=002 -volumeSizeLimitMB=256 "
                "-telemetry=false",
                *(f"volume -port=1808{i} -dir={i} -max=30 -mserver=127.0.0.1:19333" for i in "123"),
                "filer -port=18888 -master=127.0.0.1:19333 -defaultStoreDir=filer "
                "-defaultReplicaPlacement=002 -s3 -s3.port=18333 -s3.config=s3.json "
                "-localSocket=filer.sock -s3.localSocket=s3.sock"]
    environment = {"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true"}
    with ExitStack() as stack, open("/var/log/lumeofs/weed.log", "ab") as log:
        for command in commands:
            words = ["weed", "-logdir=.", *command.split(), "-ip=127.0.0.1"]
            stack.callback(subprocess.Popen(words, cwd="weed", env=environment, stdout=log,
                                            stderr=log, start_new_session=True).kill)
        until(lambda: peer.call("GET", ""), 120)
        peer.call("PUT", "bench")
        # It answers some of the first requests with 500, while it creates its volumes.
        until(lambda: requests_per_second(peer, "PUT", "warm/{}", 300), 120)
        peer.call("PUT", "bench/first", BLOCK)
        sh("for server in 1 2 3; do ls weed/$server/bench_*.dat; done")
        yield peer


def small(client: Client, scale: int) -> list[bool]:
    print("LumeoFS: data and name are synced on two of three metads before the reply.")
    print("SeaweedFS: data is in the page caches of three servers, and the name in one filer.")
    print(sh("weed version").splitlines()[0])
    verdicts = []
    with seaweedfs() as peer:
        for method in ("PUT", "GET"):
            rounds = [[requests_per_second(one, method, f"small{number}/{{}}", 2000 // scale)
                       for one in (client, peer)] for number in range(3)]
            ours, theirs = medians(rounds)
            print(f"4 KiB {method}/s: LumeoFS {ours:.0f}, SeaweedFS {theirs:.0f}")
            target = 1 if method == "GET" else 0.7
            verdicts.append(judge(f"{method} against SeaweedFS", ours / theirs, ">=", target))
    return verdicts


def completion(client: Client, scale: int) -> list[bool]:
    key, numbers = "bench/joined", range(1, 128 // scale + 1)
    upload = client.start_upload(key)
    with ThreadPoolExecutor(10) as pool:
        etags = list(pool.map(lambda n: str(client.put_part(key, upload, n, BLOCK * 8)), numbers))
    before = loopback_bytes()
    client.complete(key, upload, dict(zip(numbers, etags)))
    moved = (loopback_bytes() - before) / MIB
    assert (BUCKET / "joined").stat().st_size == len(numbers) * 8 * MIB
    return [judge(f"MiB on all links to complete {len(numbers) * 8} MiB", moved, "<", 16)]


def listing(client: Client, scale: int) -> list[bool]:
    """Full pages, one after the other. Medians of three rounds."""
    count, verdicts = 1000 // scale, []

    def pages_per_second(one: Client, prefix: str) -> float:
        def page(_: int) -> None:
            answer = one.call("GET", "bench", query={"list-type": 2, "prefix": prefix})
            assert answer.body.count(b"<Key>") == count
        return 5 / seconds_of(page, range(5))
    with seaweedfs() as peer:
        for what, pattern in ("one directory", "flat/{}"), ("a directory each", "deep/{}/data"):
            for one in client, peer:
                requests_per_second(one, "PUT", pattern, count)
            ours, theirs = medians([[pages_per_second(one, pattern.partition("{")[0])
                                     for one in (client, peer)] for _ in range(3)])
            print(f"ms for {count} keys in {what}: "
                  f"LumeoFS {1e3 / ours:.1f}, SeaweedFS {1e3 / theirs:.1f}")
            verdicts.append(judge("pages against SeaweedFS", ours / theirs, ">=", 1))
    return verdicts


def paging(client: Client, scale: int) -> list[bool]:
    sizes = (1000, 1_000_000 // scale**2)
    for size in sizes:
        (BUCKET / str(size)).mkdir()
        for number in range(size):
            os.mknod(f"{BUCKET}/{size}/{number:07}k", 0o644)
    sh("umount mnt && lumeofs-fuse $LUMEOFS_METADS mnt")

    def page_seconds(size: int, percent: int) -> float:
        query = {"list-type": 2, "prefix": f"{size}/",
                 "start-after": f"{size}/{(size - 1000) * percent // 100:07}"}
        began = time.perf_counter()
        assert client.call("GET", "bench", query=query).body.count(b"<Key>") == 1000
        return time.perf_counter() - began
    rounds = [[page_seconds(size, percent) for size in sizes] for percent in range(100)]
    few, many = medians(rounds)
    print(f"ms for 1,000 keys: {few * 1e3:.1f} among {sizes[0]}, {many * 1e3:.1f} among {sizes[1]}")
    return [judge("time in the large directory against the small", many / few, "<", 1.5)]


def processor_seconds(work: Callable[[], object]) -> float:
    """Of the gateway and the metads."""
    pids = sh("pidof lumeofs-s3; pidof cluster-master").split()
    files = [Path(f"/proc/{pid}/stat") for pid in pids]

    def used() -> int:
        return sum(int(ticks) for file in files for ticks in file.read_text("ascii").split()[13:15])
    before = used()
    work()
    return (used() - before) / os.sysconf("SC_CLK_TCK")


def create_client(port: int, name: str) -> Client:
    """Through the HTTP API, which is faster than a command for each key."""
    query = f"name={name}&s3=true&export=/buckets&as=1000:1000"
    status, key = http_request("POST", "/tokens?" + query, "master-1")
    assert status == 201, (status, key.get("error"))
    return Client(port, (key["access_key_id"], key["secret_access_key"]))


def costs(client: Client, scale: int) -> list[bool]:
    """Processor time for each item, against the simple case."""
    count = 1000 // scale
    for name in "flat/{}", "deep/{}/data", "single/{}":
        seconds_of(lambda i: client.call("PUT", "bench/" + name.format(i), b"x"), range(count), 16)

    def page(prefix: str) -> float:
        return processor_seconds(
            lambda: [client.call("GET", "bench", query={"prefix": prefix}) for _ in range(30)])

    def gets(clients: list[Client]) -> float:
        return processor_seconds(lambda: [one.call("GET", "bench/flat/0") for one in clients])
    verdicts = [judge("a page with one directory per key", page("deep/") / page("flat/"), "<", 3)]
    singly = processor_seconds(
        lambda: [client.call("DELETE", f"bench/single/{i}") for i in range(count)])
    keys = "".join(f"<Object><Key>flat/{i}</Key></Object>" for i in range(1, count))
    bulk = processor_seconds(
        lambda: client.call("POST", "bench", f"<Delete>{keys}</Delete>".encode(), {"delete": ""}))
    verdicts.append(judge("DeleteObjects against DeleteObject", bulk / singly, "<", 3))
    one_key = gets([client] * 2 * count)
    many = [create_client(client.port, f"user{i}") for i in range(count)]
    first = gets(many)
    idle = processor_seconds(lambda: time.sleep(3)) / 3
    print(f"ms of processor time: {one_key / 2 / count * 1e3:.2f} for a GET with one key, "
          f"{first / count * 1e3:.0f} for the first one of a key, "
          f"{idle / count * 1e3:.2f} for each second of an idle session")
    return [*verdicts, judge(f"a GET among {count} access keys", gets(many * 2) / one_key, "<", 3)]


def memory(client: Client, scale: int) -> list[bool]:
    gateway = start_gateway(client.port + 1)
    clients = [create_client(client.port + 1, f"user{i}") for i in range(10)]
    verdicts = []
    for keys in (1, 10):
        seconds_of(lambda i: put_stream(clients[i % keys], f"upload{i}", 16 // scale),
                   range(100), 100)
        status = Path(f"/proc/{gateway.pid}/status").read_text("ascii")
        peak = int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) / 1024
        verdicts.append(judge(f"peak MiB, 100 uploads with {keys} access keys", peak, "<", 512))
    gateway.terminate()
    return verdicts


def main() -> None:
    cases = {case.__name__: case
             for case in (small, listing, large, completion, memory, paging, costs)}
    parser = argparse.ArgumentParser(prog="scripts/dev bench s3", description=__doc__)
    parser.add_argument("case", choices=cases)
    parser.add_argument("--quick", action="store_true", help="small sizes, to try the benchmark")
    given = parser.parse_args()
    if given.case in ("small", "listing") and not shutil.which("weed"):
        sys.exit("bench: weed is missing; it is in conda-forge's package seaweedfs")

    def measure(lab: Lab) -> None:
        lab.up(3)
        sh(f"mkdir -p {BUCKET} && chown -R 1000:1000 mnt/buckets")
        start_gateway(9801)
        client = Client(9801, create_access_key(f"--name bench {KEY_RIGHTS}"))
        sys.exit(0 if all(cases[given.case](client, 8 if given.quick else 1)) else 1)
    run_apart(measure)


if __name__ == "__main__":
    main()
