# SPDX-License-Identifier: Apache-2.0
"""The part of `run --services`: S3 gateways, the Kubernetes driver and rich data."""
import os
from contextlib import contextmanager

from driver import Driver
from rich_data import RichData
from s3_load import Gateways


@contextmanager
def programs_of(release):
    path = os.environ["PATH"]
    os.environ["PATH"] = os.path.abspath(release) + ":" + path
    try:
        yield
    finally:
        os.environ["PATH"] = path


class Services:
    def __init__(self):
        with programs_of("old"):
            self.data, self.gateways, self.driver = RichData(), Gateways(), Driver("old")

    def go_on(self, release):
        self.gateways.goes_on()
        self.driver.goes_on()
        self.data.verify(release)

    def replace(self, release):
        with programs_of(release):
            for client in list(self.gateways.clients):
                process = self.gateways.restart(client)
                assert os.path.samefile(f"/proc/{process.pid}/exe", f"{release}/lumeofs-s3")
            self.driver.replace(release)
        self.driver.goes_on()
        print(f"ok the gateways and the driver run the {release} release")

    def verify(self):
        self.data.verify("new")
        self.data.use()
        self.gateways.verify()
        pause = self.driver.verify()
        print(f"ok services: {self.gateways.steps} rounds of S3 requests, "
              f"longest pause of the pod {pause:.1f} s")
