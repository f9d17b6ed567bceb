# SPDX-License-Identifier: Apache-2.0
"""A one-node Kubernetes inside a Lab's namespaces, without a route out or a registry."""
import contextlib
import ctypes
import hashlib
import http.client
import json
import os
import resource
import secrets
import signal
import ssl
import subprocess
import tempfile
from pathlib import Path

from lab import sh, until

ADDRESS, BUSYBOX, TOKEN = "192.0.2.1", "docker.io/library/busybox:1.36", secrets.token_hex(16)
NEW_CGROUP_UTS_IPC = 0x02000000 | 0x04000000 | 0x08000000
# The kubelet insists on these. With protectKernelDefaults it only reads them, from private files.
SETTINGS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10,
            "kernel/panic_on_oops": 1, "kernel/keys/root_maxkeys": 1000000,
            "kernel/keys/root_maxbytes": 25000000}
COMMANDS = {
    "containerd": "--config containerd.toml",
    "etcd": """--data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379
        --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380""",
    "kube-apiserver": f"""--etcd-servers http://127.0.0.1:2379 --bind-address {ADDRESS}
        --advertise-address {ADDRESS} --endpoint-reconciler-type none --cert-dir certs
        --service-cluster-ip-range 198.51.100.0/24 --service-account-issuer https://localhost
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
        --token-auth-file tokens.csv --authorization-mode RBAC --allow-privileged
        --kubelet-preferred-address-types InternalIP""",
    "kube-controller-manager": """--kubeconfig kubeconfig --leader-elect=false --secure-port 0
        --service-account-private-key-file accounts.key --root-ca-file certs/apiserver.crt
        --flex-volume-plugin-dir /run/flex --node-monitor-grace-period 10m""",
    "kube-scheduler": "--kubeconfig kubeconfig --leader-elect=false --secure-port 0",
    "kubelet": f"--config kubelet.json --kubeconfig kubeconfig --node-ip {ADDRESS}",
}
running = {}


@contextlib.contextmanager
def own_cgroup():
    """Around run_apart: a new version 2 cgroup, which becomes the node's root."""
    if "LUMEO_CGROUP" in os.environ:
        yield
        return
    parent = sh("echo $(findmnt -nft cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)")
    os.environ["LUMEO_CGROUP"] = tempfile.mkdtemp(prefix="kube.", dir=parent.strip())
    try:
        yield
    finally:
        until(lambda: sh('cat "$LUMEO_CGROUP/cgroup.events"', "^populated 0$"))
        sh('find "$LUMEO_CGROUP" -depth -type d -delete')


def isolate():
    """Before any other process or thread starts."""
    Path(os.environ["LUMEO_CGROUP"], "cgroup.procs").write_text("0")
    assert ctypes.CDLL(None).unshare(NEW_CGROUP_UTS_IPC) == 0
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    os.environ.update(HOME=os.getcwd(), KUBECONFIG=os.path.abspath("kubeconfig"),
                      PATH=os.environ["LUMEO_KUBE_BIN"] + ":" + os.environ["PATH"])
    sh(f"""hostname node; ip link add node type veth peer name node-peer
           ip addr add {ADDRESS}/24 dev node; ip link set node up; ip link set node-peer up
           mkdir lib; mount --bind lib /var/lib; mount -t tmpfs none /run
           umount -Rl /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
           mount --bind /dev/null /dev/kmsg""")
    for name, value in SETTINGS.items():
        sh(f"file=$(mktemp -p /run); echo {value} >$file; mount --bind $file /proc/sys/{name}")
    sh("mount --make-rshared /")  # new peer groups: unshare has cut those of the host


def start(name):
    with open(f"/var/log/lumeofs/{name}.log", "a") as log:
        running[name] = subprocess.Popen([name, *COMMANDS[name].split()], stdout=log, stderr=log,
                                         start_new_session=True)


def stop(name):
    running[name].kill()
    running.pop(name).wait()


def api(path, method="GET", body=None):
    """None for a missing object."""
    context = ssl.create_default_context(cafile="certs/apiserver.crt")
    link = http.client.HTTPSConnection(ADDRESS, 6443, timeout=120, context=context)
    kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
    with contextlib.closing(link):
        link.request(method, path, body and json.dumps(body),
                     {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/" + kind})
        response = link.getresponse()
        text = response.read()
    assert response.status < 300 or response.status == 404, (method, path, text)
    return None if response.status == 404 else json.loads(text)


def is_ready(item):
    return item and any((row["type"], row["status"]) == ("Ready", "True")
                        for row in item["status"].get("conditions", []))


def write_json(path, value):
    Path(path).write_text(json.dumps(value))


def import_image(name, fill):
    """The shell command `fill` adds files to a root that has BusyBox."""
    sh(f"""rm -rf image; mkdir -p image/root/bin; cd image/root; cp /bin/busybox bin
           bin/busybox --install bin; {fill}; tar -cf ../layer.tar .""")
    digest = hashlib.sha256(Path("image/layer.tar").read_bytes()).hexdigest()
    write_json("image/config.json", {
        "os": "linux", "architecture": sh("dpkg --print-architecture").strip(),
        "config": {"Cmd": ["sleep", "86400"], "Env": ["PATH=/usr/bin:/bin"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + digest]}})
    write_json("image/manifest.json",
               [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}])
    sh("""tar -C image -cf image/all.tar manifest.json config.json layer.tar
          ctr -n k8s.io images import image/all.tar; rm -r image""")


def configure():
    sh("mkdir cni; openssl genrsa -out accounts.key 2048")
    Path("tokens.csv").write_text(TOKEN + ",admin,1,system:masters\n")
    Path("containerd.toml").write_text(f"""version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{BUSYBOX}"
        restrict_oom_score_adj = true
        disable_cgroup = true
        disable_apparmor = true
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{os.getcwd()}/cni"}}""")
    write_json("cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [{
        "type": "ptp", "ipam": {"type": "host-local", "subnet": "203.0.113.0/24",
                                "routes": [{"dst": "10.0.0.0/16"}, {"dst": ADDRESS + "/32"}]}}]})
    write_json("kubeconfig", {
        "apiVersion": "v1", "kind": "Config", "current-context": "lab",
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "admin"}}],
        "clusters": [{"name": "lab", "cluster": {"server": f"https://{ADDRESS}:6443",
                                                 "certificate-authority": "certs/apiserver.crt"}}],
        "users": [{"name": "admin", "user": {"token": TOKEN}}]})
    write_json("kubelet.json", {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "address": ADDRESS, "healthzPort": 0, "authorization": {"mode": "AlwaysAllow"},
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False, "enforceNodeAllocatable": [],
        "protectKernelDefaults": True, "oomScoreAdj": 0, "failSwapOn": False,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1], "resolvConf": "",
        "makeIPTablesUtilChains": False, "volumePluginDir": "/run/flex",
        "imageGCHighThresholdPercent": 100, "evictionHard": {"nodefs.available": "0%"},
        "localStorageCapacityIsolation": False})


def up():
    configure()
    for name in "containerd", "etcd", "kube-apiserver":
        start(name)
    until(lambda: sh("ctr version"))
    import_image(BUSYBOX, "ln -s usr/lib usr/lib64 .")  # for pods that borrow the host's /usr
    until(lambda: os.path.exists("certs/apiserver.key") and api("/api/v1/namespaces/default"), 300)
    until(lambda: sh("kubectl get --raw /readyz"), 300)
    for name in "kube-controller-manager", "kube-scheduler", "kubelet":
        start(name)
    until(lambda: is_ready(api("/api/v1/nodes/node"))
          and api("/api/v1/namespaces/default/serviceaccounts/default"), 300)


def processes(condition):
    """Those of the Lab for whose directory in /proc the condition holds."""
    found = []
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if condition(path):
                found.append(int(path.name))
    return found


def kill(pids):
    """All at once, as at a container's memory limit."""
    assert pids
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)


def is_reaped(pid):
    """The Lab's first process inherits the children of killed shims."""
    with contextlib.suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)
    return not os.path.exists(f"/proc/{pid}")


def reboot():
    """Ends the node's processes, mounts and run-time files. The control plane continues."""
    stop("kubelet")
    stop("containerd")
    own = os.readlink("/proc/self/ns/mnt")
    pids = processes(lambda path: os.readlink(path / "ns/mnt") != own
                     or (path / "comm").read_text() == "containerd-shim\n")
    kill(pids)
    until(lambda: all([is_reaped(pid) for pid in pids]))
    for row in reversed(Path("/proc/mounts").read_text().splitlines()):
        if row.split()[1].startswith(("/var/lib/kubelet/", "/run/containerd/", "/run/netns/")):
            sh("umount -icl " + row.split()[1], status=None)  # it may have gone with a peer
    sh("rm -rf /run/containerd /run/netns/* /run/lumeofs-csi")
    sh("grep /var/lib/kubelet/ /proc/mounts", status=1)
    start("containerd")
    until(lambda: sh("ctr version"))
    start("kubelet")
