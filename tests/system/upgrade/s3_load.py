# SPDX-License-Identifier: Apache-2.0
"""Two S3 gateways under a verified load. As behind a load balancer, each is drained to restart."""
import random
import threading
import time

import gateways
from lab import sh, until

PORTS, OBJECTS, PART_BYTES = (9400, 9401), 20, 5 << 20


class Gateways(threading.Thread):
    """No request is repeated, so any error fails the load."""

    def __init__(self):
        super().__init__(daemon=True)
        self.random, self.objects = random.Random(random.getrandbits(64)), {}
        self.steps, self.ending, self.ended_well, self.stepping = 0, False, False, threading.Lock()
        sh("mkdir -p mnt/buckets/bucket; lumeofs sync mnt")
        key = gateways.create_access_key("--name s3 --export /buckets --root")
        self.clients = [gateways.Client(port, key) for port in PORTS]
        self.processes = {client: gateways.start_gateway(client.port) for client in self.clients}
        self.part = self.random.randbytes(PART_BYTES)
        self.upload = self.clients[0].start_upload("bucket/upload")
        self.etags = {1: self.clients[0].put_part("bucket/upload", self.upload, 1, self.part)}
        self.start()

    def any(self):
        return self.random.choice(self.clients)

    def step(self):
        name = f"bucket/{self.random.randrange(3)}/{self.random.randrange(OBJECTS // 3)}"
        self.verify_object(name)
        data, way = self.random.randbytes(int(2 ** self.random.uniform(8, 17))), self.steps % 4
        if way == 0:
            self.any().call("DELETE", name)
            self.objects.pop(name, None)
        elif way == 1:
            upload = self.any().start_upload(name)
            self.any().complete(name, upload, {1: self.any().put_part(name, upload, 1, data)})
            self.objects[name] = data
        else:
            self.any().call("PUT", name, data)
            self.objects[name] = data
        listing = self.any().call("GET", "bucket", query={"list-type": 2})
        assert ["bucket/" + key for key in listing.texts("Contents/Key")] == sorted(self.objects)
        self.verify_object(name)

    def verify_object(self, name):
        answer = self.any().call("GET", name, expect=[200 if name in self.objects else 404])
        assert answer.status == 404 or answer.body == self.objects[name], name

    def run(self):
        while not self.ending:
            with self.stepping:
                self.step()
                self.steps += 1
            time.sleep(0.1)
        self.ended_well = True

    def goes_on(self):
        wanted = self.steps + 8
        until(lambda: self.steps >= wanted or not self.is_alive(), 180)
        assert self.is_alive(), "the S3 load has failed"

    def restart(self, client):
        """Starts the `lumeofs-s3` on the search path, and returns its process."""
        with self.stepping:
            self.clients.remove(client)
        self.processes[client].terminate()
        assert self.processes[client].wait(60) == 0
        self.processes[client] = gateways.start_gateway(client.port)
        self.clients.append(client)
        self.goes_on()
        return self.processes[client]

    def verify(self):
        """Ends the load, and completes the upload that the first gateway began."""
        self.ending = True
        self.join(180)
        assert self.ended_well, "the S3 load has failed"
        self.etags[2] = self.any().put_part("bucket/upload", self.upload, 2, b"end")
        self.any().complete("bucket/upload", self.upload, self.etags)
        self.objects["bucket/upload"] = self.part + b"end"
        for name, data in self.objects.items():
            self.verify_object(name)
            with open("mnt/buckets/" + name, "rb") as file:
                assert file.read() == data, name
