# SPDX-License-Identifier: Apache-2.0
"""The parameters of a run. Each field is a command-line option."""

from dataclasses import dataclass, field


@dataclass
class Hardware:
    """The machines to emulate. A speed or time of 0 means no limit."""

    servers: int = field(default=3, metadata={"help": "storage hosts, at least 3"})
    clients: int = field(default=1, metadata={"help": "hosts with one mount each"})
    local: bool = field(default=False, metadata={"help": "the mounts are on storage hosts"})
    disks: int = field(default=1, metadata={"help": "data disks of each storage host"})
    disk_mib: int = field(default=16384, metadata={"help": "size of a data disk"})
    disk_ms: float = field(default=0.0, metadata={"help": "access time; 0: disks are tmpfs"})
    disk_mbs: float = field(default=150.0, metadata={"help": "transfer rate of a slow disk, MB/s"})
    meta_on_disk: bool = field(default=False, metadata={"help": "metadata shares a data disk"})
    mbit: float = field(default=0.0, metadata={"help": "each host's link, Mbit/s each way"})
    rtt_ms: float = field(default=0.0, metadata={"help": "round trip between two hosts"})

    def __post_init__(self) -> None:
        if self.servers < 3:
            raise ValueError("--servers must be at least 3")
        if self.clients < 1 or self.disks < 1:
            raise ValueError("--clients and --disks must be at least 1")
        if self.local and self.clients > self.servers:
            raise ValueError("--local needs at least as many servers as clients")


@dataclass
class Load:
    """The size of a workload."""

    streams: int = field(default=1, metadata={"help": "threads, spread over the mounts"})
    mib: int = field(default=256, metadata={"help": "data of all streams together"})
    io_kib: int = field(default=1024, metadata={"help": "size of a sequential call, up to 1024"})
    shared: bool = field(default=False, metadata={"help": "the streams use ranges of one file"})
    files: int = field(default=1000, metadata={"help": "number of small files"})
    seconds: float = field(default=10.0, metadata={"help": "length of a timed phase"})
    sick_ms: float = field(default=500.0, metadata={"help": "access time of the sick disk"})
    patience: float = field(default=240.0, metadata={"help": "seconds until a phase is aborted"})

    def __post_init__(self) -> None:
        if not (self.streams and self.files and self.seconds):
            raise ValueError("--streams, --files and --seconds must be positive")
        if not 1 <= self.io_kib <= 1024:
            raise ValueError("--io-kib must be between 1 and 1024")


@dataclass
class Software:
    """The configuration of the system under test."""

    tls: bool = field(default=False, metadata={"help": "encrypt the connections (not MooseFS)"})
    mount_options: str = field(default="", metadata={"help": "passed to the mount with -o"})
