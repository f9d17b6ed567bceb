# SPDX-License-Identifier: Apache-2.0
"""A directory returns from the trash while the kernel still has the node that it removed."""
import os

from lab import sh
from mounts import Mount


def restored(*_):
    mount = Mount("restoring")
    top = os.path.abspath("restoring/bin")
    sh(f"""mkdir -p {top}/{{removed,replaced,other}}; echo data >{top}/removed/file
           lumeofs trash time /bin 1h""")
    old = [os.open(f"{top}/{name}", os.O_RDONLY) for name in ("removed/file", "replaced")]
    sh(f"""cd {top}; rm -r removed; mv -T other replaced; mv replaced other; lumeofs sync .
           lumeofs trash restore /bin/removed; lumeofs trash restore /bin/replaced""")
    assert os.listdir(f"{top}/removed") == ["file"]
    sh(f"touch {top}/replaced/file")
    assert os.read(old[0], 9) == b"data\n"

    # The new nodes must stay valid through a live upgrade, a listing and another mount's move.
    new = [os.open(f"{top}/{name}", os.O_RDONLY) for name in ("removed", "replaced")]
    sh(f"""lumeofs upgrade mount {top}/..; touch mnt/bin/news; ls -lR {top}
           mv mnt/bin/removed mnt/bin/other; ls -lR {top}""")
    assert [os.listdir(directory) for directory in new] == [["file"]] * 2
    for descriptor in old + new:
        os.close(descriptor)
    mount.unmount()
    return "after rmdir and after rename"


def restore_around(crash):
    mount, home = Mount("crashing"), crash.__name__
    top = os.path.abspath(f"crashing/{home}")
    names = "early", "late", "during", "after"
    for name in names:
        sh(f"mkdir -p {top}/{name}; echo data >{top}/{name}/file")
    sh(f"lumeofs trash time /{home} 1h; lumeofs sync {top}")
    old = [os.open(f"{top}/{name}", os.O_PATH) for name in names]
    sh(f"""cd {top}; rm -r early late during/file; lumeofs sync .
           lumeofs trash restore /{home}/early""")
    new = [os.open(f"{top}/early", os.O_PATH)]
    parent = os.open(top, os.O_PATH)
    os.stat("during", dir_fd=parent)
    crash(mount)
    os.rmdir("during", dir_fd=parent)  # by a name that the kernel may still have cached
    sh(f"rm -r {top}/after; lumeofs sync {top}")
    for name in names[1:]:
        sh(f"lumeofs trash restore /{home}/{name}/file")
        new.append(os.open(f"{top}/{name}", os.O_PATH))

    def check():
        sh(f"touch mnt/{home}/* mnt/{home}/$RANDOM; ls -lR {top}")
        for name, directory in zip(names, new):
            assert os.listdir(f"{top}/{name}") == ["file"], name
            assert os.stat("file", dir_fd=directory).st_size == 5, name

    check()
    for descriptor in old:  # the kernel returns lookups that the new client has not counted
        os.close(descriptor)
    check()
    crash(mount)
    check()
    for descriptor in parent, *new:
        os.close(descriptor)
    mount.unmount()


def restored_around_crashes(*_):
    restore_around(Mount.kill_client)
    restore_around(Mount.kill_client_with_damaged_journal)
    return "removed before, during and after a restart"
