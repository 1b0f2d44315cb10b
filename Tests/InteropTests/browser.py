"""Headless Chromium, driven by the DevTools protocol over two pipes. It has keys and no mouse."""

import base64
import json
import subprocess
import time

KEY_CODES = {"Enter": 13, "Tab": 9, "Escape": 27}


class Browser:
    def __init__(self, profile):
        # Chromium reads commands from descriptor 3 and answers on 4. Its sandbox does not work
        # in most containers.
        self.process = subprocess.Popen(
            [
                "sh",
                "-c",
                'exec chromium "$@" 3<&0 4>&1 >/dev/null 2>&1',
                "sh",
                "--headless",
                "--no-sandbox",
                "--disable-gpu",
                "--disable-dev-shm-usage",
                "--remote-debugging-pipe",
                f"--user-data-dir={profile}",
                "about:blank",
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        self.unread = b""
        self.session = {}
        # Uncaught exceptions, and what the Content-Security-Policy has blocked.
        self.faults = []
        target = self.send("Target.createTarget", url="about:blank")
        self.session = self.send("Target.attachToTarget", flatten=True, **target)
        for domain in ("Runtime", "Log", "Page"):
            self.send(f"{domain}.enable")
        self.send("Emulation.setFocusEmulationEnabled", enabled=True)
        # Chromium does not know the authority of the tests.
        self.send("Security.setIgnoreCertificateErrors", ignore=True)

    def send(self, method, **params):
        command = {"id": 1, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(command).encode() + b"\0")
        while "id" not in (message := self._receive()):
            source = message["params"].get("entry", {}).get("source")
            if message["method"] == "Runtime.exceptionThrown" or source == "security":
                self.faults.append(message["params"])
        assert "result" in message, f"{method}: {message}"
        return message["result"]

    def _receive(self):
        while b"\0" not in self.unread:
            piece = self.process.stdout.read(1 << 20)
            assert piece, "Chromium has ended"
            self.unread += piece
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def open(self, url):
        self.send("Page.navigate", url="about:blank")
        self.send("Page.navigate", url=url)
        # Keys are lost until the page's script has run.
        self.wait("document.readyState === 'complete'")

    def value(self, script):
        return self.send("Runtime.evaluate", expression=script, returnByValue=True)["result"].get(
            "value"
        )

    def wait(self, script):
        deadline = time.monotonic() + 20
        while not (value := self.value(script)):
            assert time.monotonic() < deadline, (
                f"never true: {script}\n{self.faults}\n{self.value('document.body.innerText')[-1500:]}"
            )
            time.sleep(0.05)
        return value

    def sees(self, *texts):
        for text in texts:
            self.wait(f"document.body.innerText.includes({json.dumps(text)})")

    def column(self, number):
        return self.value(
            f"[...document.querySelectorAll('td:nth-child({number})')].map(c => c.textContent)"
        )

    def type(self, *pieces):
        """Each piece is the name of a key, or text."""
        for piece in pieces:
            for key in [piece] if piece in KEY_CODES else piece:
                text = "\r" if key == "Enter" else "" if key in KEY_CODES else key
                event = {"key": key, "windowsVirtualKeyCode": KEY_CODES.get(key, 0)}
                self.send("Input.dispatchKeyEvent", type="keyDown", text=text, **event)
                self.send("Input.dispatchKeyEvent", type="keyUp", **event)

    def choose(self, label):
        """Tabs to the last link or button with this label and presses Enter."""
        wanted = f"[...document.querySelectorAll('a, button')].findLast(e => e.innerText === {json.dumps(label)})"
        self.wait(f"!!{wanted}")
        for _ in range(300):
            if self.value(f"document.activeElement === {wanted}"):
                return self.type("Enter")
            self.type("Tab")
        raise AssertionError(f"Tab does not reach {label}")

    def emulate(self, width, scheme):
        self.send(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=720,
            deviceScaleFactor=1,
            mobile=False,
        )
        self.send(
            "Emulation.setEmulatedMedia",
            features=[{"name": "prefers-color-scheme", "value": scheme}],
        )

    def screenshot(self) -> bytes:
        return base64.b64decode(self.send("Page.captureScreenshot")["data"])

    def close(self):
        self.process.terminate()
        self.process.wait()
