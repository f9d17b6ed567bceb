# SPDX-License-Identifier: Apache-2.0
"""pjdfstest on a mount, while a chunkd and a follower are killed and started again."""
import os
import random
import signal
import subprocess

from lab import TOP, sh, until


def pjdfstest(lab, kill_every):
    sh("chmod 755 .")
    suite, rounds = subprocess.Popen([TOP + "/tests/posix/pjdfstest", os.path.abspath("host0")]), 0
    while suite.poll() is None:
        try:
            suite.wait(kill_every)
        except subprocess.TimeoutExpired:
            followers = {"master-1", "master-2", "master-3"} - {until(lab.leader)}
            for name in (random.choice(sorted(followers)), f"datanode-{random.randint(1, 3)}"):
                lab.stop(name, signal.SIGKILL)
                lab.start(name)
            rounds += 1
    assert suite.returncode == 0 and rounds > 0
    print(f"ok pjdfstest: a chunkd and a follower were killed {rounds} times")
