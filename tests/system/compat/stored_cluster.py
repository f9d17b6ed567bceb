# SPDX-License-Identifier: Apache-2.0
"""The local cluster of the fixtures: its location, sample files and observable contents."""
import errno
import hashlib
import json
import os
import signal
import stat
import subprocess
import sys
from pathlib import Path

from lab import sh, until

HERE = Path(__file__).resolve().parent
RELEASES = Path(os.environ.get("LUMEO_RECORDS") or HERE / "releases")
# The lab gives each run a private /etc, so the absolute paths inside a fixture stay valid.
CLUSTER = Path("/etc/lumeofs/cluster")
METADS = "127.0.0.1:19001,127.0.0.1:19002,127.0.0.1:19003"
MOUNT = CLUSTER / "mnt"
OLDEST_RUNNING_FORMAT = 4


def versions():
    """The recorded releases that are named by version, oldest first."""
    return sorted((path.name for path in RELEASES.glob("*.*.*")),
                  key=lambda name: [int(part) for part in name.split(".")])


def read_record(release, name):
    return json.loads((RELEASES / release / name).read_text())


def format_of(release):
    return read_record(release, "release.json")["format"]


def running_format(release):
    """That of its data, once this build has opened it."""
    return max(format_of(release), OLDEST_RUNNING_FORMAT)


def is_supported(release):
    """Whether its programs work with this build. Of other releases, only the stored data does."""
    return release != "dbbb53f" and format_of(release) >= OLDEST_RUNNING_FORMAT


def write_record(release, name, entries):
    lines = [f" {json.dumps(key)}: {json.dumps(entries[key])}" for key in sorted(entries)]
    (RELEASES / release / name).write_text("{\n" + ",\n".join(lines) + "\n}\n")


def future_clock(years=80):
    """A library for LD_PRELOAD that moves the wall clock ahead."""
    library = os.path.abspath(f"future_clock_{years}.so")
    subprocess.run(["cc", "-shared", "-fPIC", f"-DYEARS={years}", "-o", library,
                    HERE / "future_clock.c"], check=True)
    return library


def release_build(release):
    """Call before entering the lab; the environment carries the result inside."""
    result = subprocess.run([HERE / "build-release", release], stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        sys.exit(result.returncode)
    build = result.stdout.rstrip("\n")
    os.environ["LUMEO_BUILD_" + release] = build
    return build


def cli(command, **expectations):
    return sh(f"lumeofs {command} --dir {CLUSTER}", **expectations)


def query(command):
    directory = "" if "--dir" in command or "--mine" in command else f"--dir {CLUSTER}"
    result = subprocess.run(f"lumeofs {command} --json {directory}", shell=True, text=True,
                            capture_output=True, timeout=120)
    assert result.stdout, f"{command}: {result.stderr}"
    answer = json.loads(result.stdout)
    assert "error" not in answer, f"{command}: {answer}"
    return answer


def unpack(release, name="cluster"):
    sh(f"rm -rf {CLUSTER}; mkdir {CLUSTER}")
    subprocess.run(["tar", "-xf", RELEASES / release / f"{name}.tar.xz", "-C", CLUSTER], check=True)


def pack(release, name="cluster"):
    # Preallocated space must become holes, or every test would write it out as zeros.
    sh(f"rm -f {CLUSTER}/{{*.log,*.pid,daemons.json}}; cp -a --sparse=always {CLUSTER} packed")
    subprocess.run(["tar", "--sparse", "--sort=name", "-I", "xz -9", "-C", "packed",
                    "-cf", RELEASES / release / f"{name}.tar.xz", "."], check=True)
    sh("rm -r packed")  # it has copies of the keys


def crash():
    """Kills the daemons, so that opening a fixture also replays their logs."""
    for daemon in query("dev status")["daemons"]:
        os.kill(daemon["pid"], signal.SIGKILL)
    stop()


def stop():
    cli("dev down")


def start():
    cli("dev up")
    until(lambda: query("status")["stable"])


def finish_upgrade():
    until(lambda: not query("upgrade status")["hindrance"])
    cli("upgrade finish")


def sample_data(label, kibibytes):
    """Compresses well, yet every KiB is unique, so misplaced blocks are noticed."""
    return b"".join(f"{label} {index}".encode().ljust(1024, b".") for index in range(kibibytes))


def create_sample_tree(root):
    """Every kind of entry that both releases support."""
    (root / "dir/empty").mkdir(parents=True)
    (root / "data").write_bytes(sample_data("data", 300))
    for name in ("inline", "-a 'b' $c\n", "größe", os.fsdecode(b"\xff"), "n" * 255):
        (root / name).write_bytes(os.fsencode(name))
    with (root / "sparse").open("wb") as file:
        file.seek((128 << 20) - 4096)  # straddles the second and third chunk
        file.write(sample_data("sparse", 8))
    os.mknod(root / "socket", stat.S_IFSOCK | 0o600)
    sh(f"""cd {root}; touch empty; truncate -s 70M hole; mkfifo fifo; mknod device c 1 3
           ln data dir/link; ln -s ../missing dir/symlink
           setfattr -n user.binary -v 0x00ff00 data; setfattr -n user.empty dir
           chown -h 1234:5678 data dir dir/symlink; chmod 4751 data; chmod 3770 dir
           touch -h -m -d @1000000000.123456789 data dir dir/symlink
           touch -h -a -d @1100000000.987654321 data dir dir/symlink""")


def digest(path):
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def opens(path):
    try:
        path.open("rb").close()
    except OSError as error:
        assert error.errno == errno.EIO, error
        return False
    return True


def describe_tree(root, extra_fields=()):
    entries, first_links = {}, {}
    for path in [root, *sorted(root.rglob("*"))]:
        status, name = path.lstat(), str(path.relative_to(root))
        entry = entries[name] = {field: getattr(status, "st_" + field) for field in
                                 ("mode", "uid", "gid", "rdev", "mtime_ns", *extra_fields)}
        entry["first_link"] = first_links.setdefault(status.st_ino, name)
        entry["xattrs"] = {key: os.getxattr(path, key, follow_symlinks=False).hex()
                           for key in os.listxattr(path, follow_symlinks=False)}
        if stat.S_ISLNK(status.st_mode):
            entry["target"] = os.readlink(path)
        elif path.name == "incomplete":
            entry["opens"] = opens(path)
        elif stat.S_ISREG(status.st_mode):
            entry["sha256"] = digest(path)
    return entries


def describe_cluster():
    """Reads the running fixture. The second volume is mounted with its own stored key."""
    sh(f"lumeofs-fuse {METADS}:@second mnt -o key_file={CLUSTER}/second.key")
    trees = {"default": MOUNT, "snapshot": MOUNT / "project/.snap/before", "second": Path("mnt")}
    contents = {f"{label}:{name}": entry for label, root in trees.items()
                for name, entry in describe_tree(root, ["nlink", "ctime_ns"]).items()}
    sh("umount mnt")
    for name, path in [("quota.bytes", "limited"), ("quota.inodes", "limited"), ("trash", "bin"),
                       ("policy", "coded"), ("dirstat", "tree")]:
        contents[f"{name}:{path}"] = os.getxattr(MOUNT / path, "lumeofs." + name).decode()
    return contents


def assert_equal(expected, found):
    differences = [f"{key!r}: expected {expected.get(key)}, found {found.get(key)}"
                   for key in sorted({*expected, *found}) if expected.get(key) != found.get(key)]
    assert not differences, "\n".join(differences)


def replica_roles(path):
    """Maps each chunkd that stores the file's first chunk to its role."""
    replicas = query(f"file info {path}")["chunks"][0]["replicas"]
    return {replica["node_id"]: replica["role"] for replica in replicas}


def second_mount():
    """Mounts on `mnt`. Returns the guard, the PID of its client, and the session."""
    guard = subprocess.Popen(["lumeofs-fuse", METADS, "mnt", "-f", "-o",
                              f"key_file={CLUSTER}/mount.key"])
    until(lambda: os.path.ismount("mnt"))
    client = int(sh(f"pgrep -P {guard.pid}"))
    session, = (one["id"] for one in query("client list")["items"]
                if one["mount"] == os.path.abspath("mnt"))
    return guard, client, session
