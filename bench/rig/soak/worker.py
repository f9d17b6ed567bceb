# SPDX-License-Identifier: Apache-2.0
"""Runs a generator in a thread. The generator yields the pause after each of its steps."""

import threading
import time
from collections.abc import Generator

Steps = Generator[float, None, None]


class Worker(threading.Thread):
    def __init__(self, name: str, steps: Steps, stopping: threading.Event) -> None:
        super().__init__(name=name, daemon=True)
        self.steps, self.stopping = steps, stopping
        self.stepping = threading.Lock()  # another holder sees a model without pending changes
        self.step_began: float | None = None
        self.longest_step = 0.0
        self.error: Exception | None = None

    def run(self) -> None:
        try:
            while (pause := self._step()) is not None and not self.stopping.wait(pause):
                pass
            with self.stepping:
                self.steps.close()
        except Exception as error:
            self.error = error

    def check(self, patience: float) -> None:
        """Raises if the worker has failed or hangs."""
        if self.error:
            raise RuntimeError(f"{self.name}: {type(self.error).__name__}: {self.error}")
        if (began := self.step_began) and time.monotonic() - began > patience:
            raise TimeoutError(f"{self.name}: a step has not ended after {patience:.0f} s")

    def _step(self) -> float | None:
        with self.stepping:
            self.step_began = began = time.monotonic()
            pause = next(self.steps, None)
            self.step_began = None
        self.longest_step = max(self.longest_step, time.monotonic() - began)
        return pause
