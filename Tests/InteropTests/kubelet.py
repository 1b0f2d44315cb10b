"""Stands in for Kubernetes' scheduler, kubelets and DNS, beside a real API server.

It binds each pod to a node, runs its container as the pod's specification says, reports what its probes
find, and ends it when it is deleted. Each new pod gets a new address.
"""

import base64
import os
import re
import threading
import time
import urllib.error
import urllib.request
from datetime import UTC, datetime
from pathlib import Path

from containers import USER, Container, Image
from machines import Machine

ZONES = ["zone-a", "zone-b", "zone-c"]
PODS = "/api/v1/namespaces/default/pods"


def _field(pod: dict, path: str) -> str:
    if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
        return pod["metadata"]["labels"].get(label[1], "")
    return pod["metadata"][path.removeprefix("metadata.")]


def _variables(pod: dict) -> dict:
    found = {}
    for entry in pod["spec"]["containers"][0]["env"]:
        if "value" in entry:
            found[entry["name"]] = re.sub(
                r"\$\((\w+)\)", lambda name: found[name[1]], entry["value"]
            )
        else:
            found[entry["name"]] = _field(pod, entry["valueFrom"]["fieldRef"]["fieldPath"])
    return found


class Probe:
    """An HTTP probe. `passes` changes after as many results in a row as the probe says."""

    def __init__(self, container: dict, kind: str, host: str, passes: bool):
        self.rules, self.passes = container[kind], passes
        request = self.rules["httpGet"]
        port = next(p["containerPort"] for p in container["ports"] if p["name"] == request["port"])
        self.url = f"http://{host}:{port}{request['path']}"
        self.failures = 0
        self.due = time.monotonic() + self.rules["periodSeconds"]

    def step(self):
        if time.monotonic() < self.due:
            return
        self.due = time.monotonic() + self.rules["periodSeconds"]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            opener.open(self.url, timeout=self.rules["timeoutSeconds"]).close()
            self.failures, self.passes = 0, True
        except OSError:
            self.failures += 1
            self.passes = self.passes and self.failures < self.rules["failureThreshold"]


class Pod:
    def __init__(self, container: Container, specification: dict):
        self.container = container
        self.live = Probe(specification, "livenessProbe", container.machine.host, True)
        self.ready = Probe(specification, "readinessProbe", container.machine.host, False)
        self.reported = None
        self.is_stopping = False


class Kubelet(threading.Thread):
    """`failure` says why it has stopped by itself: a pod exited, or failed its liveness probe."""

    def __init__(self, api, image: Image, folder: Path):
        super().__init__(daemon=True)
        self.api, self.image, self.folder = api, image, folder
        self.pods: dict[str, Pod] = {}
        # The names of pods that are not started yet, as if no node had room for them.
        self.held: set[str] = set()
        self.starts = 0
        self.most_stopped = 0
        self.failure = None
        self.ending = threading.Event()
        self.hosts = folder / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        for zone in ZONES:
            labels = {"topology.kubernetes.io/zone": zone}
            api.call("POST", "/api/v1/nodes", {"metadata": {"name": zone, "labels": labels}})

    def run(self):
        try:
            while not self.ending.wait(0.3):
                pods = self.api.call("GET", PODS)["items"]
                for pod in pods:
                    self._step(pod)
                self._publish_names(pods)
        except Exception as error:  # noqa: BLE001 - the main thread raises it
            self.failure = error

    def end(self):
        self.ending.set()
        self.join()
        for pod in self.pods.values():
            pod.container.remove()

    def _step(self, pod: dict):
        name = pod["metadata"]["name"]
        running = self.pods.get(name)
        if "nodeName" not in pod["spec"]:
            zone = ZONES[int(name.rsplit("-", 1)[1]) % len(ZONES)]
            binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": zone}}
            self.api.call("POST", f"{PODS}/{name}/binding", binding)
        elif "deletionTimestamp" in pod["metadata"]:
            self._stop_pod(name, running)
        elif running:
            self._probe(name, running)
        elif name not in self.held:
            self.pods[name] = self._start_pod(name, pod)

    def _start_pod(self, name: str, pod: dict) -> Pod:
        specification = pod["spec"]["containers"][0]
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = {
            mount["mountPath"]: self._volume(name, volumes[mount["name"]])
            for mount in specification["volumeMounts"]
        }
        self.starts += 1
        mounts["/etc/hosts"] = self.hosts
        container = Container(self.image, Machine(self.starts), name, _variables(pod), mounts)
        if specification["securityContext"]["readOnlyRootFilesystem"]:
            container.make_read_only()
        container.start(specification["command"], self.folder / f"{name}.log")
        return Pod(container, specification)

    def _volume(self, pod: str, volume: dict) -> Path:
        if "persistentVolumeClaim" in volume:
            folder = self.folder / volume["persistentVolumeClaim"]["claimName"]
            (folder / "lost+found").mkdir(parents=True, exist_ok=True, mode=0o700)
            os.chown(folder, USER, USER)
            return folder
        space = PODS.removesuffix("/pods")
        if "secret" in volume:
            data = self.api.call("GET", f"{space}/secrets/{volume['secret']['secretName']}")["data"]
            files = {key: base64.b64decode(value) for key, value in data.items()}
        else:
            data = self.api.call("GET", f"{space}/configmaps/{volume['configMap']['name']}")["data"]
            files = {key: value.encode() for key, value in data.items()}
        # As in Kubernetes, the files are links into a directory beside them.
        folder = self.folder / f"{pod}-{volume['name']}-{self.starts}"
        (folder / "..data").mkdir(parents=True)
        for key, content in files.items():
            (folder / "..data" / key).write_bytes(content)
            (folder / key).symlink_to(f"..data/{key}")
        return folder

    def _probe(self, name: str, pod: Pod):
        pod.live.step()
        pod.ready.step()
        if pod.container.process.poll() is not None or not pod.live.passes:
            raise AssertionError(f"{name} exited, or failed its liveness probe")
        if pod.reported != pod.ready.passes:
            pod.reported = pod.ready.passes
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            ready = {"type": "Ready", "status": str(pod.reported), "lastTransitionTime": now}
            status = {"phase": "Running", "conditions": [ready]}
            self.api.call("PATCH", f"{PODS}/{name}/status", {"status": status})

    def _stop_pod(self, name: str, pod: Pod | None):
        if pod and not pod.is_stopping:
            pod.is_stopping = True
            pod.container.process.terminate()
            down = sum(other.is_stopping or not other.reported for other in self.pods.values())
            self.most_stopped = max(self.most_stopped, down)
        if pod and pod.container.process.poll() is None:
            return
        if pod:
            if pod.container.process.returncode != 0:
                raise AssertionError(f"{name} did not stop cleanly")
            del self.pods[name]
            pod.container.remove()
            pod.container.machine.cut()
        try:
            self.api.call("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise

    def _publish_names(self, pods: list):
        """What DNS has for the headless service. Without a service that allows it, only ready pods."""
        lines = ["127.0.0.1 localhost"]
        for pod in pods:
            name, subdomain = pod["metadata"]["name"], pod["spec"]["subdomain"]
            service = self.api.call("GET", f"/api/v1/namespaces/default/services/{subdomain}")
            running = self.pods.get(name)
            if running and (running.reported or service["spec"].get("publishNotReadyAddresses")):
                domain = f"{subdomain}.default.svc.cluster.local"
                lines.append(f"{running.container.machine.host} {name}.{domain} {domain}")
        text = "\n".join(lines) + "\n"
        if text != self.hosts.read_text():
            self.hosts.write_text(text)
