# SPDX-License-Identifier: Apache-2.0
"""The thread that runs each load. An exception ends it, and is kept in `error`."""
import threading
import time
from collections import Counter
from contextlib import contextmanager
from ctypes import CDLL

CLONE_FILES = 0x400
SLOW_SECONDS = 0.005  # shorter operations are only counted


class Worker(threading.Thread):
    """Calls `setup`, then `step` until it is stopped, then `finish`."""

    def __init__(self, name, rest=0.0):
        """`rest`: seconds between two steps."""
        super().__init__(name=name, daemon=True)
        self.rest, self.error = rest, None
        self.began = None  # the start of the running operation
        self.last_began, self.last_took, self.longest = 0.0, 0.0, 0.0  # of the finished ones
        self.counts, self.slow = Counter(), []  # by kind; (start, seconds, kind)
        self.is_apart, self.is_set_up, self.stopping = (threading.Event() for _ in range(3))

    def setup(self):
        pass

    def step(self):
        raise NotImplementedError

    def pause(self):
        return self.rest

    def finish(self):
        pass

    def start(self):
        super().start()
        self.is_apart.wait()  # or it would take the pipe of a command along

    def run(self):
        # Else commands would inherit its open files, and wait for the cluster to close them.
        CDLL(None).unshare(CLONE_FILES)
        self.is_apart.set()
        try:
            self.setup()
            self.is_set_up.set()
            while not self.stopping.is_set():
                self.step()
                self.stopping.wait(self.pause())
            self.finish()
        except Exception as error:
            self.error = error
            raise

    @contextmanager
    def operation(self, kind):
        """Times what an application would wait for."""
        self.began = began = time.monotonic()
        try:
            yield
        finally:
            took = time.monotonic() - began
            if took >= SLOW_SECONDS:
                self.slow.append((began, took, kind))
            self.last_began, self.last_took, self.longest = began, took, max(self.longest, took)
            self.counts[kind] += 1
            self.began = None

    def timed(self, kind, call, *arguments):
        with self.operation(kind):
            return call(*arguments)

    def done(self):
        return sum(list(self.counts.values()))

    def waiting(self):
        """Seconds since the start of the running operation."""
        return time.monotonic() - began if (began := self.began) else 0.0

    def check(self):
        assert not self.error, f"the load {self.name} has failed: {self.error!r}"

    def stop(self, seconds=120):
        """Returns its error, if any."""
        self.stopping.set()
        self.join(seconds)
        assert not self.is_alive(), f"the load {self.name} still hangs after {seconds:g} s"
        return self.error
