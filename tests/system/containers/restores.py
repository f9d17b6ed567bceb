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
