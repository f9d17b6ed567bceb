# SPDX-License-Identifier: Apache-2.0
"""The group "services": programs that keep a large file open and depend on the page cache."""

import os
import random
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
from abc import abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from tests.support.cluster.processes import Supervisor, opened, run, wait_until

from ..rig.payload import BLOCK, DATA, MIB
from .job import BaseJob

DEFAULT_MIB = 384  # three times the default cache_mb of a mount
DEFAULT_SECONDS = 3
POSTGRES_BIN = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
PACKAGES = {str(POSTGRES_BIN / "postgres"): "postgresql"}


class Service(BaseJob):
    def __init__(self, target: Path, mib: int, seconds: float) -> None:
        super().__init__()
        self.target, self.mib, self.seconds = target, mib, seconds
        self.create()

    @abstractmethod
    def create(self) -> None:
        """Writes about `mib` MiB to the target, and leaves nothing open."""

    def repeat(self, operation: Callable[[], None]) -> None:
        end = time.monotonic() + self.seconds
        while time.monotonic() < end:
            operation()
            self.operations += 1

    def expect(self, found: object, expected: object) -> None:
        if found != expected:
            raise RuntimeError(f"wrong result in {self.target}")

    def supervisor(self) -> Supervisor:
        """Its processes and its local directory last until the job closes."""
        directory = self.enter_context(tempfile.TemporaryDirectory(prefix="service-"))
        return self.enter_context(Supervisor(Path(directory)))


class Pgbench(Service):
    """Four clients of PostgreSQL select rows by key. 2% of the transactions update one."""

    unit = "tx/s"
    MIB_PER_SCALE = 15
    SETTINGS = (
        "listen_addresses=", "shared_buffers=8MB", "autovacuum=off", "wal_level=minimal",
        "max_wal_senders=0",
    )
    # PostgreSQL does not run as root. The bind mount lets another user reach the target.
    AS_NOBODY = """
        chown nobody . "$0"
        mount --bind "$0" data
        exec setpriv --reuid nobody --regid nogroup --clear-groups --pdeathsig keep "$@"
    """
    BALANCED = """SELECT sum(abalance) = (SELECT coalesce(sum(delta), 0) FROM pgbench_history)
                  FROM pgbench_accounts"""

    def client(self, program: str, *arguments: object) -> str:
        return run(POSTGRES_BIN / program, *arguments, env=self.environment)

    @contextmanager
    def server(self, is_new: bool = False) -> Iterator[None]:
        """The server listens only on a socket in a private directory."""
        supervisor = self.supervisor()
        home, data = supervisor.directory, self.target
        prefix: list[object] = []
        if os.geteuid() == 0:
            (data := home / "data").mkdir()
            prefix = ["unshare", "--mount", "--ipc", "sh", "-ec", self.AS_NOBODY, self.target]
        self.environment = {
            "PATH": os.environ["PATH"], "PGDATA": str(data), "PGHOST": str(home),
            "PGUSER": "bench", "PGDATABASE": "postgres",
        }
        if is_new:
            initdb = POSTGRES_BIN / "initdb", "--data-checksums", "--no-sync", "--username=bench"
            run(*prefix, *initdb, cwd=home, env=self.environment)
        command = POSTGRES_BIN / "postgres", "-k", home, *(f"--{one}" for one in self.SETTINGS)
        server = supervisor.start("postgres", *prefix, *command, cwd=home, env=self.environment)
        try:
            wait_until(
                lambda: server.poll() is not None or self.client("pg_isready"), "PostgreSQL",
                tolerated=(RuntimeError,),
            )
            if server.poll() is not None:
                raise supervisor.exit_error(server)
            yield
        finally:
            server.send_signal(signal.SIGINT)  # a clean shutdown
            wait_until(lambda: server.poll() is not None, "the shutdown of PostgreSQL")

    def create(self) -> None:
        self.target.mkdir()
        with self, self.server(is_new=True):
            self.client("pgbench", "--initialize", "--scale", self.mib // self.MIB_PER_SCALE or 1)

    def warm_up(self) -> None:
        self.enter_context(self.server())
        for path in self.target.glob("base/*/*"):
            if path.stat().st_size > MIB:
                read_through(path)

    def run(self) -> None:
        output = self.client(
            "pgbench", "--no-vacuum", "--client=4", "--protocol=prepared", "--random-seed=1",
            "--builtin=select-only@98", "--builtin=simple-update@2",
            f"--time={max(1, round(self.seconds))}",
        )
        self.operations = int(re.findall(r"actually processed: (\d+)", output)[0])

    def verify(self) -> None:
        self.expect(self.client("psql", "-XAtc", self.BALANCED), "t\n")


class SqliteScan(Service):
    """One connection updates a row, commits, and scans the table."""

    unit = "scans/s"
    ROWS_PER_MIB = 1024
    FILL = """
        CREATE TABLE items (id INTEGER PRIMARY KEY, updates, data);
        WITH RECURSIVE ids(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids LIMIT {rows})
        INSERT INTO items SELECT id, 0, randomblob(1000) FROM ids;
    """

    def create(self) -> None:
        self.rows, self.updates = self.mib * self.ROWS_PER_MIB, 0
        self.generator = random.Random(1)
        # SQLite writes page by page, which would take longer than the measurement.
        with tempfile.NamedTemporaryFile(prefix="service-") as local:
            with closing(sqlite3.connect(local.name)) as database:
                database.executescript(self.FILL.format(rows=self.rows))
            shutil.copyfile(local.name, self.target)

    def update_and_scan(self) -> None:
        row = self.generator.randrange(self.rows)
        self.database.execute("UPDATE items SET updates = updates + 1 WHERE id = ?", [row])
        self.updates += 1
        totals = self.database.execute("SELECT count(*), sum(updates) FROM items").fetchall()
        self.expect(totals, [(self.rows, self.updates)])

    def warm_up(self) -> None:
        self.database = sqlite3.connect(self.target, isolation_level=None, check_same_thread=False)
        self.callback(self.database.close)
        self.update_and_scan()

    def run(self) -> None:
        self.repeat(self.update_and_scan)


class BlockFile(Service):
    """Each block of the file starts with a 64-bit stamp of its position and version."""

    def block(self, number: int, version: int = 0) -> bytes:
        return (number + version * self.blocks).to_bytes(8, sys.byteorder) + DATA[8:BLOCK]

    def create(self) -> None:
        self.blocks = self.mib * MIB // BLOCK
        with self.target.open("wb", buffering=MIB) as file:
            file.writelines(map(self.block, range(self.blocks)))


class MixedIo(BlockFile):
    """One thread reads and overwrites random blocks, three to one, and syncs at the end."""

    unit = "ops/s"

    def warm_up(self) -> None:
        read_through(self.target)

    def run(self) -> None:
        generator = random.Random(1)
        versions: Counter[int] = Counter()

        def read_or_write() -> None:
            number = generator.randrange(self.blocks)
            if self.operations % 4 == 3:
                versions[number] += 1
                written = os.pwrite(file, self.block(number, versions[number]), number * BLOCK)
                self.expect(written, BLOCK)
            else:
                found = os.pread(file, BLOCK, number * BLOCK)
                self.expect(found, self.block(number, versions[number]))

        with opened(self.target, os.O_RDWR) as file:
            self.repeat(read_or_write)
            os.fsync(file)


class SharedMapping(BlockFile):
    """Four processes start in turn. Each maps the file, reads every page, and keeps running."""

    unit = "MB/s"
    PROCESSES = 4
    READER = f"""if True:
        import mmap, os, signal, sys
        mapping = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)
        print(sum(memoryview(mapping).cast("Q")[::{BLOCK // 8}]), flush=True)
        signal.pause()
    """

    def run(self) -> None:
        supervisor = self.supervisor()
        command = sys.executable, "-IS", "-c", self.READER, self.target
        for _ in range(self.PROCESSES):
            reader = supervisor.start("reader", *command, stdout=subprocess.PIPE)
            if not (reader.stdout and (total := self.enter_context(reader.stdout).readline())):
                reader.wait()
                raise supervisor.exit_error(reader)
            self.expect(int(total), self.blocks * (self.blocks - 1) // 2)
        self.operations = round(self.PROCESSES * self.mib * MIB / 1e6)


def read_through(path: Path) -> None:
    with opened(path) as file:
        while os.read(file, MIB):
            pass


def service_jobs(top: Path, mib: int, seconds: float) -> dict[str, BaseJob]:
    services: dict[str, type[Service]] = {
        "pgbench": Pgbench,
        "sqlite_update_scan": SqliteScan,
        "mixed_read_write": MixedIo,
        "mmap_4_processes": SharedMapping,
    }
    return {name: service(top / name, mib, seconds) for name, service in services.items()}
