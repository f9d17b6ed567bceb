# SPDX-License-Identifier: Apache-2.0
"""Callers that the client's /proc does not show, and id-mapped mounts."""
import ctypes
import errno
import fcntl
import os
import signal
import struct
import subprocess
from pathlib import Path

from crashes import signal_metads
from lab import sh, until
from mounts import Mount, fails_with, has_kernel, mount_in_pod, synced

LIBC = ctypes.CDLL(None, use_errno=True)
SYS_OPEN_TREE, SYS_MOVE_MOUNT, SYS_MOUNT_SETATTR = 428, 429, 442
MOVE_MOUNT_F_EMPTY_PATH = 4
AT_FDCWD, AT_EMPTY_PATH, OPEN_TREE_CLONE, MOUNT_ATTR_IDMAP = -100, 0x1000, 1, 0x100000


def as_user(uid, command, groups="", **expected):
    more = f"--groups {groups}" if groups else "--clear-groups"
    return sh(f"setpriv --reuid {uid} --regid {uid} {more} sh -ec '{command}'", **expected)


def signalled_write(lab, here):
    """A handled signal must not end a write that takes effect."""
    file = synced(f"{here}/journal", b"", os.O_WRONLY | os.O_APPEND | os.O_SYNC)
    signal.signal(signal.SIGALRM, lambda *_: None)
    pids = [str(one.pid) for name, one in lab.running.items() if name.startswith("master")]
    waker = subprocess.Popen(f"sleep 2.6; kill -CONT {' '.join(pids)}", shell=True)
    signal_metads(lab, signal.SIGSTOP)
    signal.setitimer(signal.ITIMER_REAL, 0.1)
    assert LIBC.write(file, b"once", 4) == 4, os.strerror(ctypes.get_errno())
    waker.wait()
    os.close(file)
    assert Path(f"{here}/journal").read_bytes() == b"once"


def lost_lock(here, inside):
    lock = synced(f"{here}/lock", b"")
    fcntl.flock(lock, fcntl.LOCK_EX)
    sh(f"flock -n mnt/{inside}/lock true", status=1)
    sh(f"lumeofs client break /{inside}/lock; timeout 60 flock mnt/{inside}/lock true")
    with fails_with(errno.EIO):
        os.mkdir(f"{here}/guarded")
    os.close(lock)
    # The kernel reports the close to the client some time after the call has returned.
    until(lambda: sh(f"dd if=/dev/null of={here}/lock conv=nocreat,notrunc"))  # only opens it
    os.mkdir(f"{here}/guarded")


def set_id_bits(here):
    sh(f"""cd {here}; install -d -m 2775 -o 1000 -g 2000 member stranger
           install -m 6777 /dev/null by-root; install -m 6777 /dev/null by-user
           install -m 6777 /dev/null by-weak-root""")
    as_user(1000, f"setfacl -m u:7:rx {here}/member", ",".join(map(str, range(500, 2001))))
    as_user(1000, f"setfacl -m u:7:rx {here}/stranger; echo x >>{here}/by-user")
    sh(f"""echo x >>{here}/by-root
           setpriv --bounding-set -fsetid sh -c 'echo x >>{here}/by-weak-root'""")
    modes = sh(f"cd {here}; stat -c %a member stranger by-root by-user by-weak-root").split()
    assert modes == ["2775", "775", "6777", "777", "777"], modes


def callers(lab, _):
    sh("chmod 755 .; mkdir mnt/outside")
    pod = mount_in_pod("callers", "suid")
    here = "pod/callers/outside"
    signalled_write(lab, here)
    lost_lock(here, "outside")
    set_id_bits(here)
    pod.unmount()
    return "signals, lost locks and set-id bits"


def mapped_mount(path, namespace):
    """A descriptor of the mount through the namespace's mapping, or None."""
    tree = LIBC.syscall(SYS_OPEN_TREE, AT_FDCWD, path.encode(), OPEN_TREE_CLONE)
    wanted = struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, namespace)
    size = ctypes.c_size_t(len(wanted))
    if LIBC.syscall(SYS_MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, wanted, size) == 0:
        return tree
    os.close(tree)
    return None


def shifted_namespace():
    holder = subprocess.Popen(["unshare", "--user", "sleep", "600"])
    until(lambda: Path(f"/proc/{holder.pid}/comm").read_text() == "sleep\n")
    for name in ("uid_map", "gid_map"):
        Path(f"/proc/{holder.pid}/{name}").write_text("0 100000 65536\n")
    namespace = os.open(f"/proc/{holder.pid}/ns/user", os.O_RDONLY)
    holder.kill()
    holder.wait()
    return namespace


def mapped_trash():
    sh("cp $(command -v lumeofs) tool")  # the build directory may be private
    os.setxattr("mnt/ids", "lumeofs.trash", b"1h")
    as_user(100_005, "echo text >shifted/own/file; sync shifted/own/file; rm shifted/own/file")
    as_user(5, "./tool trash list --mine mapped/ids", sees="own/file")
    as_user(5, "./tool trash list --mine shifted", sees="id-mapped mount", status=1)
    if has_kernel(6, 15):
        assert "own/file" not in as_user(100_006, "./tool trash list --mine shifted")
        sh("""unshare --mount setpriv --reuid 100005 --regid 100005 --clear-groups \
              ./tool trash restore --mine shifted/own/file; cat shifted/own/file""", "^text$")


def mapped_clone():
    as_user(100_005, "mkdir -m 700 shifted/own/d; head -c 4M /dev/urandom >shifted/own/d/f")
    clone = "./tool clone --mine shifted/own/d/f shifted/twin"
    as_user(100_006, clone, sees="Permission denied", status=1)
    as_user(100_005, clone, sees="^4194304 bytes shared")
    assert os.stat("mnt/ids/twin").st_uid == 5
    if has_kernel(6, 15):
        as_user(100_005, "./tool file info --mine shifted/own/d/f", sees="4194304 bytes")


def idmap(*_):
    if not has_kernel(6, 12):
        return "not on this kernel"
    namespace = shifted_namespace()
    assert mapped_mount("mnt", namespace) is None
    mount = Mount("mapped", "idmap,suid")
    sh("chmod 755 .; install -d -m 777 mapped/ids; install -d -o 5 mapped/ids/own")
    mount.upgrade()
    tree = mapped_mount("mapped/ids", namespace)
    assert os.stat("own", dir_fd=tree).st_uid == 100_005
    subprocess.run(["touch", "own/file"], check=True, user=100_005, group=100_005,
                   preexec_fn=lambda: os.fchdir(tree))
    assert os.stat("mnt/ids/own/file").st_uid == 5
    os.mkdir("shifted")
    assert LIBC.syscall(SYS_MOVE_MOUNT, tree, b"", AT_FDCWD, b"shifted",
                        MOVE_MOUNT_F_EMPTY_PATH) == 0
    os.close(tree)
    mapped_trash()
    mapped_clone()
    sh("umount shifted")
    # The kernel names no user for these requests.
    set_id_bits("mapped/ids")
    sh("mkdir mapped/ids/own/.snap/kept")
    as_user(5, "rmdir mapped/ids/own/.snap/kept", status=1)
    sh("rmdir mapped/ids/own/.snap/kept")
    mount.unmount()

    sh("lumeofs token create --name squashed --export /ids | lumeofs join - --etc configs/squashed")
    mount = Mount("squashed", "idmap,key_file=/etc/lumeofs/squashed/client.key", source=":/ids")
    assert mapped_mount("squashed", namespace) is None
    sh("touch squashed/own/by-root", "Permission denied", 1)
    mount.unmount()
    return "owners are mapped, and root's rights and squashing hold"
