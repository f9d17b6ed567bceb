# SPDX-License-Identifier: Apache-2.0
"""Data with the features of format 3, which the old release stores and each later step reads."""
import json
from pathlib import Path

from lab import sh, until
from stored_cluster import assert_equal, create_sample_tree, describe_tree, sample_data

TOP, SECOND_KEY = Path("mnt/rich"), "/etc/lumeofs/second.key"
FILES = {"coded/file": 1100, "tiered/file": 100, "project/original": 200, "project/removed": 10,
         "bin/deleted": 100}


def replicas(name, field):
    chunk, = json.loads(sh(f"lumeofs file info /rich/{name} --json"))["chunks"]
    return sorted(replica[field] for replica in chunk["replicas"])


def is_placed():
    return (replicas("coded/file", "role") == ["data", "data", "parity"]
            and replicas("tiered/file", "class") == ["fast"] * 2)


def store_classes():
    def classes(node):
        items = json.loads(sh("lumeofs nodes --json"))["items"]
        return {disk["class"] for one in items if one["id"] == node for disk in one["disks"]}

    for node in "datanode-1", "datanode-2":
        sh(f"""mkdir {node}-fast
               lumeofs disk add {node} $PWD/{node}-fast --class fast --anyway --wait""")
        until(lambda: "fast" in classes(node))
    sh("lumeofs policy set /rich/tiered replica:2@fast")


def describe(release):
    """Through new mounts, so that no cache answers."""
    found = {}
    for source, options, roots in ((":/rich", "", [".", "project/.snap/before"]),
                                   (":@second", f"-o key_file={SECOND_KEY}", ["."])):
        sh(f"mkdir -p fresh; {release}/lumeofs-fuse $LUMEOFS_METADS{source} fresh {options}")
        for root in roots:
            tree = describe_tree(Path("fresh", root), ["nlink", "ctime_ns"])
            found |= {f"{source}/{root}/{name}": entry for name, entry in tree.items()}
        sh("umount fresh")
    return found


class RichData:
    def __init__(self):
        create_sample_tree(TOP / "tree")
        sh(f"""cd {TOP}; mkdir coded tiered project bin limited
               setfacl -m u:7:rw tree/inline; setfacl -dm g:9:rx tree/dir; lumeofs sync .
               lumeofs policy set /rich/coded ec:2+1,cold=1s; lumeofs trash time /rich/bin 1d
               lumeofs quota set /rich/limited --bytes 2M; truncate -s 2M limited/hole
               lumeofs quota set --user 1234 --inodes 100""")
        store_classes()
        for name, size in FILES.items():
            (TOP / name).write_bytes(sample_data(name, size))
        sh(f"""lumeofs sync {TOP}; lumeofs clone /rich/project/original /rich/project/clone
               lumeofs snapshot create /rich/project before
               rm {TOP}/{{project/removed,bin/deleted}}; echo changed 1<>{TOP}/project/clone
               lumeofs volume create second; lumeofs upload {TOP}/tree/data /file --volume second
               umask 077
               lumeofs token create --name second --root --volume second >{SECOND_KEY}""")
        until(is_placed, 180)
        self.contents = describe("old")

    def verify(self, release):
        assert_equal(self.contents, describe(release))
        until(is_placed, 180)

    def use(self):
        """In the newest format. The contents change."""
        until(lambda: sh("lumeofs quota list /rich/limited --json | jq .items[0].used_bytes",
                         "^0$"))
        sh(f"head -c 1M /dev/zero >{TOP}/limited/fits")  # the hole no longer counts
        sh(f"LC_ALL=C fallocate -l 2M {TOP}/limited/refused", "quota exceeded", 1)
        sh("""lumeofs trash restore /rich/bin/deleted
              lumeofs snapshot rollback /rich/project before""")
        for name, size in FILES.items():
            assert (TOP / name).read_bytes() == sample_data(name, size), name
        assert (TOP / "project/clone").read_bytes() == (TOP / "project/original").read_bytes()
        sh(f"rmdir {TOP}/project/.snap/*")
