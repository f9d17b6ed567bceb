# SPDX-License-Identifier: Apache-2.0
"""The Kubernetes driver without a kubelet, and a published volume under a writer."""
import os
import subprocess
import sys

import records
from containers import Container, node, start_plugin
from controller import MIB, SINGLE, Controller, create_manager_key, key_of
from csi_client import capability
from lab import sh, until

NAME, STAGED, PUBLISHED = "data", "/run/kubelet/staged", "/run/kubelet/pod"
IDS = {"volume_id": NAME, "staging_target_path": STAGED}


class Driver:
    """The controller is the `lumeofs-csi` on the search path."""

    def __init__(self, release):
        sh("""mount -t tmpfs none /run; mkdir /run/kubelet
              mount --make-shared -t tmpfs none /run/kubelet""")
        create_manager_key()
        self.controller, self.size = Controller(), 256 * MIB
        self.context = dict(self.controller.create(NAME, self.size, SINGLE).volume_context)
        self.attachment = dict(self.controller.attach(NAME, "one").publish_context)
        self.plugin, self.guard = start_plugin(release, ()), Container("guard", release)
        self.publish(PUBLISHED)
        until(self.guard.serves)
        self.writer = records.Report("/run/report", f"mnt/k8s/volumes/{NAME}/data/records")
        subprocess.Popen([sys.executable, records.__file__, PUBLISHED + "/records", "/run/report"])
        self.writer.continues()
        self.controller.snapshot("first", NAME)

    def publish(self, path):
        """A restarted kubelet also stages again."""
        common = {**IDS, "volume_capability": capability(SINGLE), "volume_context": self.context}
        node.NodeStageVolume(**common, secrets={"key": key_of(NAME)},
                             publish_context=self.attachment)
        node.NodePublishVolume(**common, target_path=path)

    def replace(self, release):
        """As a rollout does. The new guard takes the mount over from the old one."""
        self.controller.restart()
        self.plugin.stop()
        self.plugin = start_plugin(release, ())
        previous, self.guard = self.guard, Container("guard", release)
        previous.stop()
        until(self.guard.serves)
        client, = self.guard.pids("lumeofs-fuse")
        assert os.path.samefile(f"/proc/{client}/exe", f"{release}/lumeofs-fuse")
        assert os.path.samefile(f"/proc/{self.controller.process.pid}/exe",
                                f"{release}/lumeofs-csi")

    def goes_on(self):
        """A second pod comes and goes, and the volume grows."""
        self.writer.continues()
        self.publish(second := PUBLISHED + "2")
        self.size += MIB
        self.controller.expand(NAME, self.size)
        until(lambda: node.NodeGetVolumeStats(volume_id=NAME, volume_path=second)
              .usage[0].total == self.size)
        node.NodeUnpublishVolume(volume_id=NAME, target_path=second)

    def verify(self):
        """Ends the writer, restores the old release's snapshot, and deletes everything."""
        pause = self.writer.stop()
        self.controller.create("restored", self.size, snapshot="first")
        with open("mnt/k8s/volumes/restored/data/records", "rb") as file:
            assert (data := file.read()) and self.writer.path.read_bytes().startswith(data)
        node.NodeUnpublishVolume(volume_id=NAME, target_path=PUBLISHED)
        node.NodeUnstageVolume(**IDS)
        self.guard.stop()
        self.plugin.stop()
        self.controller.delete_all()
        return pause
