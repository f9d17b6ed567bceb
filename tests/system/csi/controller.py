# SPDX-License-Identifier: Apache-2.0
"""A running `lumeofs-csi controller` that manages /k8s of a Lab, with the calls of its sidecars."""
import contextlib
import json
import os
import re
import subprocess
import time
from pathlib import Path

from csi_client import Client, CsiError, capability
from lab import sh, until

MIB = 1 << 20
KEYS = "/etc/lumeofs/volumes"
OWN_KEY = "/etc/lumeofs/manager.key"
WITH_FILES = ("--key-file", OWN_KEY, "--secret-dir", KEYS)
SHARED, SINGLE, READER = "MULTI_NODE_MULTI_WRITER", "SINGLE_NODE_WRITER", "MULTI_NODE_READER_ONLY"


def create_manager_key():
    sh(f"""mkdir mnt/k8s {KEYS}; lumeofs sync mnt; umask 077
           lumeofs token create --name csi --export /k8s --manage >{OWN_KEY}""")


@contextlib.contextmanager
def refused(code, text=""):
    try:
        yield
    except CsiError as error:
        assert re.fullmatch(code, error.code) and re.search(text, error.text), (code, text, error)
    else:
        raise AssertionError(f"expected {code}")


def repeated(call):
    """Repeats only after the codes that mean "perhaps in progress"."""
    deadline = time.monotonic() + 600
    while True:
        try:
            return call()
        except CsiError as error:
            if (error.code not in ("ABORTED", "UNAVAILABLE", "DEADLINE_EXCEEDED")
                    or time.monotonic() > deadline):
                raise
        time.sleep(0.03)


def items(command):
    return json.loads(sh(f"lumeofs {command} --json"))["items"]


def key_of(name):
    return Path(KEYS, name).read_text()


def mount(volume, key=None):
    """With a copy of the key, as on a node. Returns the mount point."""
    at = "at-" + volume.volume_id
    sh(f"""mkdir -p {at}; cp {key or KEYS + '/' + volume.volume_id} /etc/lumeofs/{at}.key
           lumeofs-fuse {volume.volume_context['source']} {at} \\
               -o key_file=/etc/lumeofs/{at}.key,log_file=/var/log/lumeofs/{at}.log""")
    return at


@contextlib.contextmanager
def mounted(volume):
    at = mount(volume)
    try:
        yield at
    finally:
        sh(f"lumeofs sync {at}; umount {at}")


def start_plugin(client, *arguments, **environment):
    with open("/var/log/lumeofs/csi.log", "a") as log:
        process = subprocess.Popen(["lumeofs-csi", *arguments, "--endpoint", client.socket],
                                   stderr=log, env={**os.environ, **environment})
    repeated(lambda: process.poll() is not None or client.GetPluginInfo())
    assert process.poll() is None, sh("tail /var/log/lumeofs/csi.log")
    return process


class Controller(Client):
    def __init__(self, options=WITH_FILES, socket="controller.sock"):
        super().__init__(socket)
        self.options, self.process = options, None
        self.restart()

    def restart(self, interval="500ms", **environment):
        self.stop()
        self.process = start_plugin(self, "controller", "--interval", interval, *self.options,
                                    **environment)

    def stop(self):
        if self.process and self.process.poll() is None:
            self.process.terminate()
            assert self.process.wait(60) == 0

    def create(self, name, size=16 * MIB, mode=SHARED, snapshot=None, clone=None, **more):
        fields = {"capacity_range": {"required_bytes": size},
                  "volume_capabilities": [capability(mode)], **more}
        if snapshot:
            fields["volume_content_source"] = {"snapshot": {"snapshot_id": snapshot}}
        if clone:
            fields["volume_content_source"] = {"volume": {"volume_id": clone}}
        return self.CreateVolume(name=name, **fields).volume

    def delete(self, name):
        return self.DeleteVolume(volume_id=name)

    def snapshot(self, name, volume):
        return self.CreateSnapshot(name=name, source_volume_id=volume).snapshot

    def expand(self, name, size, limit=0, **more):
        return self.ControllerExpandVolume(
            volume_id=name, capacity_range={"required_bytes": size, "limit_bytes": limit}, **more)

    def attach(self, name, node, mode=SINGLE, **more):
        return self.ControllerPublishVolume(volume_id=name, node_id=node,
                                            volume_capability=capability(mode), **more)

    def detach(self, name, node=""):
        return self.ControllerUnpublishVolume(volume_id=name, node_id=node)

    def volumes(self):
        return [entry.volume.volume_id for entry in self.ListVolumes().entries]

    def snapshots(self, **fields):
        return [entry.snapshot.snapshot_id for entry in self.ListSnapshots(**fields).entries]

    def delete_all(self):
        """And checks that no key, snapshot or directory is left."""
        for name in repeated(self.volumes):
            repeated(lambda: self.detach(name))
            repeated(lambda: self.delete(name))
        for name in self.snapshots():
            self.DeleteSnapshot(snapshot_id=name)
        sh(f"find mnt/k8s/volumes mnt/k8s/snapshots {KEYS} -mindepth 1 -maxdepth 2", r"\A\Z")
        assert items("snapshot list") == []
        assert items(f"api GET /tokens --key {OWN_KEY}") == []
        until(lambda: os.listdir("mnt/k8s/removed") == [], 300)
