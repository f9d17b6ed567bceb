# SPDX-License-Identifier: Apache-2.0
"""Chromium with one tab, driven by its DevTools protocol over two pipes."""
import base64
import json
import os
import select
import shutil
import subprocess

FLAGS = """--headless --remote-debugging-pipe --disable-gpu --disable-quic --no-first-run
    --disable-background-networking --disable-component-update --disable-sync --no-proxy-server
    --disable-dev-shm-usage --hide-scrollbars --ignore-certificate-errors""".split()


class Browser:
    def __init__(self, directory):
        program = shutil.which("chromium")
        assert program, "chromium is not on PATH: scripts/install-deps --test"
        flags = FLAGS + [f"--user-data-dir={directory}"] + ["--no-sandbox"] * (os.geteuid() == 0)
        # It reads descriptor 3 and writes descriptor 4.
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >chromium.log 2>&1', "-", program, *flags],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env={**os.environ, "HOME": directory})
        self.unread, self.calls, self.session = b"", 0, None
        self.requests, self.complaints = [], []  # of all tabs so far
        self.new_tab()

    def new_tab(self):
        if self.session:
            self.call("Page.close")
        self.session = None
        tab = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=tab, flatten=True)["sessionId"]
        for domain in ("Network", "Log", "Runtime"):
            self.call(domain + ".enable")

    def receive(self):
        while b"\0" not in self.unread:
            assert select.select([self.process.stdout], [], [], 120)[0], "chromium does not answer"
            more = self.process.stdout.read(1 << 20)
            assert more, "chromium has ended: " + open("chromium.log", encoding="utf-8").read()
            self.unread += more
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def call(self, method, **params):
        self.calls += 1
        message = {"id": self.calls, "method": method, "params": params}
        if self.session:
            message["sessionId"] = self.session
        self.process.stdin.write(json.dumps(message).encode() + b"\0")
        while (answer := self.receive()).get("id") != self.calls:
            self.note(answer.get("method"), answer.get("params"))
        assert "error" not in answer, (method, answer)
        return answer["result"]

    def note(self, event, about):
        if event == "Network.requestWillBeSent":
            self.requests.append((about["request"]["method"], about["request"]["url"]))
        elif event in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled"):
            self.complaints.append(about)
        elif event == "Log.entryAdded" and about["entry"]["source"] == "security":
            if about["entry"]["level"] == "error":  # a breach of the Content-Security-Policy
                self.complaints.append(about["entry"]["text"])

    def run(self, script):
        done = self.call("Runtime.evaluate", expression=script, returnByValue=True,
                         awaitPromise=True, userGesture=True)
        assert "exceptionDetails" not in done, done["exceptionDetails"]
        return done["result"].get("value")

    def open(self, url):
        self.call("Page.navigate", url=url)

    def text(self, selector="body"):
        found = f"[...document.querySelectorAll({json.dumps(selector)})]"
        return " ".join(self.run(found + ".map(one => one.innerText).join(' ')").split())

    def look(self, scheme, width):
        self.call("Emulation.setEmulatedMedia",
                  features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800,
                  deviceScaleFactor=1, mobile=False)
        self.run("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

    def picture(self, path):
        width, height = self.run("[innerWidth, document.documentElement.scrollHeight]")
        clip = {"x": 0, "y": 0, "width": width, "height": min(height, 2400), "scale": 1}
        taken = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)
        with open(path, "wb") as file:
            file.write(base64.b64decode(taken["data"]))
