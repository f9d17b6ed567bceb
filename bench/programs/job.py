# SPDX-License-Identifier: Apache-2.0
"""The interface through which compare and the rig run a program or a service."""

from abc import abstractmethod
from contextlib import ExitStack


class BaseJob(ExitStack):
    """One run of a workload. The constructor prepares its files, and a remount may follow.

    Closing the job releases the files and processes that its other methods have left open.
    """

    unit: str
    operations = 0  # valid after `run`

    def warm_up(self) -> None:
        """Runs after the remount."""

    @abstractmethod
    def run(self) -> None:
        """Only this method is timed."""

    def verify(self) -> None:
        """Raises RuntimeError if a result that `run` has not checked is wrong."""
