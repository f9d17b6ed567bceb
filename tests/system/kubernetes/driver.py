# SPDX-License-Identifier: Apache-2.0
"""Deploys the driver from its manifests, and stands in for the controller's sidecars."""
import base64
import json
import os
import shlex
import threading
import time
from pathlib import Path

import kube
from controller import KEYS, OWN_KEY, create_manager_key, repeated
from csi_client import Client, capability
from kube import api
from lab import BUILD, TOP, sh, until

IMAGES = {"localhost/lumeofs-csi:current": "lumeofs-fuse",
          "localhost/lumeofs-csi:previous": "previous-fuse"}
MODES = {"ReadWriteOnce": "SINGLE_NODE_MULTI_WRITER", "ReadOnlyMany": "MULTI_NODE_READER_ONLY",
         "ReadWriteMany": "MULTI_NODE_MULTI_WRITER",
         "ReadWriteOncePod": "SINGLE_NODE_SINGLE_WRITER"}
DEFAULT, STORAGE = "/api/v1/namespaces/default", "/apis/storage.k8s.io/v1"
OWN_PODS = "/api/v1/namespaces/lumeofs/pods"
DAEMON_SET = "/apis/apps/v1/namespaces/lumeofs/daemonsets/lumeofs-"
controller = Client("/run/controller.sock")


def deploy():
    for image, client in IMAGES.items():
        kube.import_image(image, f"""cp {BUILD}/bin/lumeofs-csi bin
            cp {BUILD}/bin/{client} bin/lumeofs-fuse; strip bin/lumeofs-*
            cp --parents /etc/ld.so.cache .
            cp --parents $(ldd bin/lumeofs-* | grep -oP '\\s\\K/\\S+' | sort -u) .""")
    manifests = TOP + "/packaging/kubernetes"
    sh(f"kubectl apply -f {manifests}/driver.yaml")
    create_manager_key()
    sh(f"""kubectl -n lumeofs-keys create secret generic lumeofs.controller \
               --from-file key={OWN_KEY}
           kubectl apply -k {manifests} --dry-run=server --validate=strict --warnings-as-errors""")
    objects = json.loads(sh(f"kubectl apply -k {manifests} --dry-run=client -o json"))
    for item in objects["items"]:
        if item["kind"] in ("DaemonSet", "Deployment"):
            containers = item["spec"]["template"]["spec"]["containers"]
            del containers[1:]
            containers[0]["image"] = min(IMAGES)
        if item["kind"] == "Deployment":  # there is no kube-proxy
            item["spec"]["replicas"] = 1
            containers[0]["env"] = [{"name": "KUBERNETES_SERVICE_HOST", "value": kube.ADDRESS},
                                    {"name": "KUBERNETES_SERVICE_PORT", "value": "6443"}]
    kube.write_json("driver.json", objects)
    sh("kubectl apply -f driver.json")
    uid = settled("controller")["metadata"]["uid"]
    os.symlink(f"/var/lib/kubelet/pods/{uid}/volumes/kubernetes.io~empty-dir/socket/socket",
               controller.socket)
    until(lambda: api(STORAGE + "/csinodes/node")["spec"]["drivers"], 300)
    threading.Thread(target=attach_volumes, daemon=True).start()


def settled(role, other_than=None):
    """Waits until one ready pod has this role."""
    def only_pod():
        pods = api(f"{OWN_PODS}?labelSelector=app%3Dlumeofs-{role}")["items"]
        assert len(pods) == 1 and pods[0]["metadata"]["name"] != other_than, role
        return kube.is_ready(pods[0]) and pods[0]
    return until(only_pod, 300)


def pids_of(role, program=""):
    container = settled(role)["status"]["containerStatuses"][0]["containerID"].split("/")[-1]
    return kube.processes(lambda path: container in (path / "cgroup").read_text()
                          and program in (path / "comm").read_text())


def await_rollout(role):
    """Kubernetes keeps one timer per DaemonSet for minReadySeconds. If the old pod's is still
    running when the new pod gets ready, the rollout stalls until the DaemonSet changes again."""
    def has_ended():
        daemons = api(DAEMON_SET + role, "PATCH",
                      {"metadata": {"annotations": {"checked": str(time.time() // 10)}}})
        return (daemons["status"]["observedGeneration"] == daemons["metadata"]["generation"]
                and daemons["status"].get("updatedNumberScheduled"))
    until(has_ended, 300)


def replace(roles, image=None):
    """By a rolling update, or without an image by deleting the pods."""
    old = {role: settled(role)["metadata"]["name"] for role in roles}
    for role, name in old.items():
        if image:
            template = {"metadata": {"annotations": {"replaces": name}},
                        "spec": {"containers": [{"name": role, "image": image}]}}
            api(DAEMON_SET + role, "PATCH", {"spec": {"template": template}})
        else:
            api(f"{OWN_PODS}/{name}", "DELETE")
    for role, name in old.items():
        await_rollout(role)
        settled(role, name)
    wait_for_guard()


def wait_for_guard():
    until(lambda: pids_of("guard", "lumeofs-fuse") and pids_of("node", "lumeofs-guard")
          and not pids_of("node", "lumeofs-fuse"), 300)


def attach_volumes():
    """With one node, nothing needs detaching."""
    while True:
        time.sleep(0.5)
        for item in api(STORAGE + "/volumeattachments")["items"]:
            if item["status"]["attached"]:
                continue
            name = item["spec"]["source"]["persistentVolumeName"]
            volume = api("/api/v1/persistentvolumes/" + name)["spec"]
            reply = repeated(lambda: controller.ControllerPublishVolume(
                volume_id=name, node_id="node", volume_context=volume["csi"]["volumeAttributes"],
                volume_capability=capability(MODES[volume["accessModes"][0]])))
            api(f"{STORAGE}/volumeattachments/{item['metadata']['name']}/status", "PATCH",
                {"status": {"attached": True, "attachmentMetadata": dict(reply.publish_context)}})


def claim(name, mode="ReadWriteOnce", size=1 << 30, **more):
    """Returns the volume's directory in the Lab's own mount."""
    volume = repeated(lambda: controller.CreateVolume(
        name=name, capacity_range={"required_bytes": size},
        volume_capabilities=[capability(MODES[mode])], **more)).volume
    common = {"accessModes": [mode], "storageClassName": "lumeofs"}
    api("/api/v1/persistentvolumes", "POST", {"metadata": {"name": name}, "spec": {
        **common, "capacity": {"storage": size}, "claimRef": {"namespace": "default", "name": name},
        "csi": {"driver": "csi.lumeofs", "volumeHandle": volume.volume_id,
                "volumeAttributes": dict(volume.volume_context),
                "nodeStageSecretRef": {"name": name, "namespace": "lumeofs-keys"}}}})
    if not api(f"{DEFAULT}/persistentvolumeclaims/{name}"):
        api(DEFAULT + "/persistentvolumeclaims", "POST", {"metadata": {"name": name}, "spec": {
            **common, "resources": {"requests": {"storage": size}}}})
    # The Lab searches all logs for the keys that it finds there.
    secret = api("/api/v1/namespaces/lumeofs-keys/secrets/" + name)
    Path(KEYS, name + ".key").write_bytes(base64.b64decode(secret["data"]["key"]))
    return f"mnt/k8s/volumes/{name}/data"


class Pod:
    """Has the claim at /data, its subPath at /part, and the host's /usr and /run/shared."""

    def __init__(self, name, command="true", user=0, group=None, sub_path=False, volume=None,
                 waits=True):
        self.name, self.path = name, f"{DEFAULT}/pods/{name}"
        host = {"usr": "/usr", "passwd": "/etc/passwd", "shared": "/run/shared"}
        mounts = [{"name": key, "mountPath": path, "readOnly": key != "shared"}
                  for key, path in host.items()] + [{"name": "data", "mountPath": "/data"}]
        if sub_path:
            mounts.append({"name": "data", "mountPath": "/part", "subPath": "part"})
        api(DEFAULT + "/pods", "POST", {"metadata": {"name": name}, "spec": {
            "terminationGracePeriodSeconds": 1,
            "securityContext": {"runAsUser": user, "runAsGroup": user, "fsGroup": group},
            "containers": [{"name": "app", "image": kube.BUSYBOX, "volumeMounts": mounts,
                            "command": ["sh", "-c", command + "; exec sleep 86400"]}],
            "volumes": [{"name": key, "hostPath": {"path": path}} for key, path in host.items()]
            + [{"name": "data", "persistentVolumeClaim": {"claimName": volume or name}}]}})
        if waits:
            self.wait_until_ready()

    def wait_until_ready(self, seconds=300):
        until(lambda: kube.is_ready(api(self.path)), seconds)

    def sh(self, command, *expected):
        return sh(f"kubectl exec {self.name} -- sh -ec {shlex.quote(command)}", *expected)


def delete(*pods):
    for pod in pods:
        api(pod.path, "DELETE")
    until(lambda: not any(api(pod.path) for pod in pods), 300)


def delete_pods():
    api(DEFAULT + "/pods?gracePeriodSeconds=1", "DELETE")
    until(lambda: not api(DEFAULT + "/pods")["items"], 300)


def wait_until_unmounted():
    until(lambda: not os.listdir("/run/lumeofs-csi"), 300)
    sh("grep '/var/lib/kubelet.*fuse.lumeofs' /proc/mounts", status=1)
