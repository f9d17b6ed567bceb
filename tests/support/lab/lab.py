# SPDX-License-Identifier: Apache-2.0
"""A cluster at the addresses and paths of the manuals, in namespaces of its own. See README.md."""
import functools
import glob
import hashlib
import http.client
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import leaks
import polling
from worker import Worker

TOP = os.path.realpath(os.path.dirname(__file__) + "/../../..")
sys.path.append(TOP)
from tests.support.cluster.daemons import auth_settings, write_config  # noqa: E402
from tests.support.cluster.network import Switch  # noqa: E402
from tests.support.cluster.processes import Supervisor, wait_until  # noqa: E402

BUILD = os.path.realpath(os.environ.get("BUILD", TOP + "/build"))
with open(TOP + "/docs/api/openapi.json", encoding="utf-8") as described:
    OPENAPI = json.load(described)
SEED = int(os.environ.get("LUMEO_SEED") or random.randrange(1 << 32))
random.seed(SEED)


def run_apart(test, keys=True, search_data=False, unsearched=()):
    """Runs test(Lab) as the first process of new namespaces: its end ends everything.
    With `search_data` or LUMEO_LONG=1, the final search for secrets includes the chunks.
    It omits the files that match a pattern in `unsearched`."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.environ.update(BUILD=BUILD, LUMEO_SEED=str(SEED))
    if os.getpid() != 1 or not os.getcwd().endswith(".lumeofs-lab"):
        with tempfile.TemporaryDirectory(".lumeofs-lab", dir=os.environ.get("TMPDIR",
                                                                            "/var/tmp")) as place:
            apart = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable]
            script = [os.path.abspath(sys.argv[0]), *sys.argv[1:]]
            try:
                sys.exit(subprocess.call(apart + ["-uB"] + script, cwd=place))
            finally:
                if kept := os.environ.get("LUMEO_KEEP_LOGS"):
                    shutil.copytree(place + "/log/lumeofs", kept, dirs_exist_ok=True)
    print(f"LUMEO_SEED={SEED}")
    os.environ["PATH"] = f"{BUILD}/bin:{TOP}/build/tools:" + os.environ["PATH"]
    os.environ.update(LUMEOFS_METADS="10.0.1.1,10.0.1.2,10.0.1.3", no_proxy="*")
    sh(f"""ip link set lo up && ip route add local 10.0.0.0/16 dev lo && ln -s {BUILD}/bin bin
           cp -a /etc etc && rm -rf etc/lumeofs && mkdir -p etc/lumeofs log/lumeofs mnt
           mkdir var-backups && mount --bind var-backups /var/backups
           mount --bind etc /etc && mount --bind log /var/log && ln -s /etc/lumeofs configs""")
    try:
        test(Lab(keys))
        search_for_secrets(search_data or os.environ.get("LUMEO_LONG") == "1", unsearched)
    finally:
        end_namespace()


def end_namespace():
    """Kills the other processes of this namespace, since a load may hang in its mount, and reaps
    them: the kernel discards the processor time of those that outlive the first process."""
    assert os.getpid() == 1
    threading.excepthook = lambda _: None  # threads that still use the cluster fail from here on
    deadline = time.monotonic() + 10
    try:
        os.kill(-1, signal.SIGKILL)
        while time.monotonic() < deadline:
            if os.waitpid(-1, os.WNOHANG)[0] == 0:
                time.sleep(0.01)
    except (ProcessLookupError, ChildProcessError):
        pass  # none is left


def search_for_secrets(search_data=True, unsearched=()):
    here, pids = os.getcwd(), filter(str.isdigit, os.listdir("/proc"))
    patterns = ["etc/netns/*/lumeofs", *unsearched]  # the first is /etc/lumeofs of other hosts
    left_out = [path for pattern in patterns for path in glob.glob(f"{here}/{pattern}")]
    counts = leaks.check(here + "/etc/lumeofs", here, pids, left_out, search_data)
    print("no leak: %d secrets, %d files" % counts)


def sh(command, sees="", status=0):
    polling.check_command(command)
    done = subprocess.run(["bash", "-o", "pipefail", "-ec", command],
                          text=True, errors="replace", timeout=180, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert status in (None, done.returncode) and re.search(sees, done.stdout, re.M), (
        f"{command}: expected status {status} and /{sees}/, found {done.returncode}:\n" +
        done.stdout[-3000:])
    return done.stdout


def selected(*steps):
    """The steps without those in LUMEO_SKIP, which CI leaves to the long tier."""
    skipped = set(os.environ.get("LUMEO_SKIP", "").split())
    unknown = skipped - {step.__name__ for step in steps}
    assert not unknown, f"LUMEO_SKIP has unknown steps: {unknown}"
    return [step for step in steps if step.__name__ not in skipped]


def figure(name, value):
    """Prints a measurement for bench/targets. Tests do not judge speed."""
    print(f"figure {name} {value:.4g}")


def until(attempt, seconds=60):
    """Tries until no assertion fails, and the result is true. `attempt` must change nothing."""
    def result():
        with polling.read_only():
            found = attempt()
        assert found, f"not within {seconds} s"
        return found

    tolerated = AssertionError, ConnectionError, http.client.IncompleteRead
    try:
        return wait_until(result, "a condition", seconds, 0.2, tolerated)
    except tolerated:
        print(sh("lumeofs status", status=None))
        raise


def make_switch(*interfaces):
    """A bridge in the lab's own namespace. The programs of its hosts log beside the lab's."""
    return Switch(Supervisor(Path("/var/log/lumeofs")), *interfaces, own=True)


def crash_mount(guard: subprocess.Popen) -> None:
    """As the failure of its host does. A client that outlives its guard would write back."""
    guard.send_signal(signal.SIGSTOP)  # or it would restart the client
    for client in sh(f"pgrep --parent {guard.pid}").split():
        os.kill(int(client), signal.SIGKILL)
    guard.kill()
    guard.wait()


def wait_for_leader():
    """Of a cluster with keys. Unlike `status`, this succeeds while there is no chunkd yet."""
    until(lambda: sh("lumeofs token list"))


def wait_for_key_renewal():
    """Until nothing uses an older key, which is the condition of `key retire`."""
    until(lambda: sh("lumeofs key --json | jq -c .behind", r"^\[\]$"))


def inlined(schema):
    """Replaces each reference by its target. jsonschema would resolve it on every use."""
    if isinstance(schema, list):
        return [inlined(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    rest = {key: inlined(value) for key, value in schema.items() if key != "$ref"}
    if "$ref" not in schema:
        return rest
    target = inlined(functools.reduce(dict.__getitem__, schema["$ref"].split("/")[1:], OPENAPI))
    return {"allOf": [target, rest]} if rest else target


@functools.cache
def validator(method, route, status):
    import jsonschema  # slow to import, and the process outside the namespaces does not need it
    responses = OPENAPI["paths"][route][method.lower()]["responses"]
    response = inlined(responses.get(str(status), OPENAPI["components"]["responses"]["Error"]))
    return jsonschema.Draft202012Validator(response["content"]["application/json"]["schema"])


@functools.cache
def route_of(path):
    for route in OPENAPI["paths"]:
        if re.fullmatch(route.replace("{id}", "[^/]+").replace("{path}", ".*"), path):
            return route
    raise LookupError(f"{path} is not in openapi.json")


def check_answer(method, path, status, answer):
    validator(method, route_of(path.split("?")[0]), status).validate(answer)


def http_port(name):
    return (8999 if name.startswith("master") else 10000) + int(name[-1])


def http_request(method, path, at, validates=True):
    """Returns the status and the answer."""
    polling.check_request(method, path)
    connection = http.client.HTTPConnection("127.0.0.1", http_port(at), timeout=60)
    connection.request(method, "/api/v1" + path)
    response = connection.getresponse()
    answer = response.read()
    connection.close()
    if response.getheader("Content-Type") == "application/json":
        answer = json.loads(answer)
        if validates:
            check_answer(method, path, response.status, answer)
    return response.status, answer


class Lab:
    validates_answers = True

    def __init__(self, keys):
        self.running, self.keys = {}, keys
        self.stopped = set()  # and not seen to serve since

    def give_key(self, name):
        """Each chunkd has a directory for it, since all are on one host."""
        if not os.path.exists("configs/cluster.key"):
            sh("lumeofs init --address 10.0.1.1 --data unused")
        if name.startswith("datanode") and not os.path.exists(f"configs/{name}/chunkd.key"):
            wait_for_leader()
            token = sh("lumeofs token create --role chunkd").split()[-1]
            sh(f"""lumeofs join {token} --node 10{name[-1]} \
                   --etc configs/{name} --address 10.0.2.{name[-1]} --data unused""")

    def configure(self, name, **more):
        number = int(name[-1])
        config = {
            "node_id": name,
            "http_port": http_port(name),
            "data_dir": os.path.abspath(name),
            "auth": None if self.keys else auth_settings(None),
            "log": {
                "file": f"/var/log/lumeofs/{name}.log"
            }
        }
        if name.startswith("master"):
            peers = [{
                "node_id": f"master-{i}",
                "address": f"10.0.1.{i}"
            } for i in sorted({1, 2, 3, number})]
            config.update(address=f"10.0.1.{number}", peers=peers)
        else:
            config.update(address=f"10.0.2.{number}", master_address=os.environ["LUMEOFS_METADS"],
                          reserve_percent=1)
            if self.keys:
                config.update(auth=auth_settings(f"/etc/lumeofs/{name}/chunkd.key"))
        write_config(f"configs/{name}.json", config | more)

    def start(self, name, **environment):
        if not os.path.exists(f"configs/{name}.json"):
            self.configure(name)
        if self.keys:
            self.give_key(name)
        program = "./bin/cluster-master" if name.startswith("master") else "./bin/datanode"
        # Linux shares the processors equally between sessions, and each mount starts its own.
        self.running[name] = subprocess.Popen([program, "-config", f"configs/{name}.json"],
                                              env={**os.environ, **environment},
                                              start_new_session=True)

    def stop(self, name, how=signal.SIGTERM):
        self.stopped.add(name)
        self.running[name].send_signal(how)
        return self.running.pop(name).wait(60)

    def burn(self, name):
        self.stop(name, signal.SIGKILL)
        shutil.rmtree(name)

    def up(self, chunkds):
        for name in [f"master-{i}"
                     for i in (1, 2, 3)] + [f"datanode-{i + 1}" for i in range(chunkds)]:
            if name not in self.running:
                self.start(name)
        self.wait_until_stable(chunkds)
        if self.keys and not os.path.exists("configs/client.key"):
            sh("lumeofs token create --name lab --root | lumeofs join -")
        sh("lumeofs-fuse $LUMEOFS_METADS mnt -o log_file=/var/log/lumeofs/mount.log")

    def up_in_memory(self):
        """With three chunkds, for a suite in which no server fails."""
        sh("""for disk in {master,datanode}-{1..3}; do
                  mkdir $disk; mount -t tmpfs -o size=4G,mode=700 $disk $disk; done""")
        for number in 1, 2, 3:
            self.configure(f"datanode-{number}", wal_max_size=64 << 20)
        self.up(3)

    def chunkds(self):
        return sorted(name for name in self.running if name.startswith("datanode"))

    def serves(self, name):
        return self.api("GET /health", name)["serving"]

    def wait_until_stable(self, chunkds, seconds=60):
        # The leader reports a killed daemon as online for some seconds, so each is asked itself.
        for name in sorted(self.stopped & set(self.running)):
            until(lambda: self.serves(name))
            self.stopped.remove(name)
        until(lambda: (now := self.status())["stable"] and now["chunkds"]["online"] == chunkds,
              seconds)

    def api(self, request, at=None, expect=(200, 202)):
        """`request`: "GET /nodes"; of the first metad that runs, unless `at` names a daemon.
        Waits for a daemon that is starting. A GET also waits for the end of an election."""
        method, path = request.split()
        at = at or min(name for name in list(self.running) if name.startswith("master"))
        deadline = time.monotonic() + 60
        while True:
            try:
                status, answer = http_request(method, path, at, self.validates_answers)
            except ConnectionRefusedError:
                if at not in self.running or time.monotonic() > deadline:
                    raise
            else:
                if status in expect:
                    return answer
                is_electing = status == 503 and answer.get("error", {}).get("code") == "no_leader"
                assert is_electing and method == "GET" and time.monotonic() < deadline, (
                    f"{request} at {at}: {status} {answer}")
            time.sleep(0.2)

    def status(self):
        return self.api("GET /cluster/status")

    def problems(self):
        return {problem["code"] for problem in self.api("GET /cluster/health")["problems"]}

    def leader(self):
        return self.status()["raft"]["leader_id"]


class Load(Worker):
    """Makes files, and then overwrites, syncs and reads back blocks all over them."""
    BLOCK = 1 << 16

    def __init__(self, files, mebibytes_each, rest=0.02):
        """`mebibytes_each` may be a fraction. `rest`: seconds between operations, once felt() has
        enough of them."""
        super().__init__("blocks", rest)
        self.random = random.Random(random.getrandbits(64))
        self.versions = [[0] * int(16 * mebibytes_each) for _ in range(files)]
        self.times = []
        for file, blocks in enumerate(self.versions):
            with open(f"mnt/load{file}", "wb", 1 << 20) as out:
                out.writelines(self.content(file, block) for block in range(len(blocks)))
        self.start()

    def content(self, file, block):
        name = f"{file} {block} {self.versions[file][block]}"
        return hashlib.sha256(name.encode()).digest() * (self.BLOCK // 32)

    def step(self):
        file = self.random.randrange(len(self.versions))
        block = self.random.randrange(len(self.versions[file]))
        with self.operation("read+write+fsync"):
            fd = os.open(f"mnt/load{file}", os.O_RDWR | os.O_DIRECT)
            assert os.pread(fd, self.BLOCK, block * self.BLOCK) == self.content(file, block)
            self.versions[file][block] += 1
            os.pwrite(fd, self.content(file, block), block * self.BLOCK)
            os.fsync(fd)
            os.close(fd)
        self.times.append(self.last_took)

    def pause(self):
        return self.rest if len(self.times) >= 200 else 0

    def felt(self):
        """Since the last call."""
        until(lambda: len(self.times) >= 200 or self.error)
        self.check()
        p50, p99, longest = map(self.quantile, (50, 99, 100))
        self.times = []
        return f"load p50 {p50:.0f} ms, p99 {p99:.0f} ms, longest {longest:.0f} ms"

    def goes_on(self):
        """Waits for further operations. Unlike felt(), it leaves the load at its pace."""
        wanted = len(self.times) + 10
        until(lambda: len(self.times) >= wanted or self.error)
        self.check()

    def quantile(self, percent):
        times = sorted(self.times)
        return times[(len(times) - 1) * percent // 100] * 1000

    def verify(self):
        """Ends the load, and reads everything through a new mount."""
        self.stop()
        self.check()
        sh("umount mnt && lumeofs-fuse $LUMEOFS_METADS mnt")
        for file, blocks in enumerate(self.versions):
            with open(f"mnt/load{file}", "rb", 1 << 20) as back:
                for block in range(len(blocks)):
                    assert back.read(self.BLOCK) == self.content(file, block), (file, block)
