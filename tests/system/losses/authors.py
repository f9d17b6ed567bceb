# SPDX-License-Identifier: Apache-2.0
"""Users in control groups of their own, as a mount tells the authors of changes apart."""
import contextlib
import os
import re
import shlex
import signal
import subprocess
import tempfile
from pathlib import Path

from lab import end_namespace, sh, until

FENCED = "Input/output error"


def make_top_group():
    """A child of this process's control group, or None if the machine allows none."""
    mounts = re.findall(r"^\S+ (\S+) cgroup2 ", Path("/proc/mounts").read_text(), re.M)
    own = re.findall(r"^0::(.*)", Path("/proc/self/cgroup").read_text(), re.M)
    if mounts and own:
        with contextlib.suppress(OSError):
            return Path(tempfile.mkdtemp(prefix="lumeofs-test-", dir=mounts[0] + own[0]))
    return None


def remove_group(group):
    def is_empty():
        pids = (group / "cgroup.procs").read_text().split()
        for pid in filter(None, map(int, pids)):  # 0: it is exiting
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return "populated 0" in (group / "cgroup.events").read_text()

    until(is_empty)
    group.rmdir()


@contextlib.contextmanager
def control_groups():
    """Without them, all authors share this process's group, and differ only by their users."""
    Author.top = make_top_group()
    try:
        yield
    except BaseException:
        end_namespace()  # a process that hangs in a mount would keep its group
        raise
    finally:
        if Author.top:
            for group in *filter(Path.is_dir, Author.top.iterdir()), Author.top:
                remove_group(group)


class Author:
    top = None

    def __init__(self, uid, group):
        self.uid, self.group, self.session = uid, group, None
        self.prefix = ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"]
        if self.top:
            (self.top / group).mkdir(exist_ok=True)
            self.prefix[:0] = ["sh", "-ec", 'echo $$ >"$0"; exec "$@"',
                               str(self.top / group / "cgroup.procs")]

    def command(self, directory, script):
        return [*self.prefix, "sh", "-ec", f"cd {directory}\n{script}"]

    def sh(self, directory, script, sees="", status=0):
        return sh(shlex.join(self.command(directory, script)), sees, status)

    def start(self, directory, script, stdin=subprocess.PIPE):
        return subprocess.Popen(self.command(directory, script), text=True, bufsize=1, stdin=stdin,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def log_in(self):
        """Keeps a process in the group between commands, as a login shell does."""
        self.session = self.start("/", "echo; exec cat")
        assert self.session.stdout.readline() == "\n"
        return self

    def log_out(self):
        self.session.kill()
        self.session.communicate()

    def is_fenced(self, mount):
        state = Path(mount.path, ".lumeofs/mount").read_text()
        return re.search(rf"^fenced: user {self.uid}\b", state, re.M) is not None
