"""Installs the Helm chart, and lets Kubernetes roll its pods under load.

    chart.py PROGRAMS TOOLS    the folders with brokerd and apus, and with helm, etcd and Kubernetes' servers

The API server and the controllers of StatefulSets and disruption budgets are real. `kubelet.py` does the
rest. Everything runs in a network of its own.
"""

import base64
import json
import os
import secrets
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import machines
from confluent_kafka import Consumer, Producer, TopicPartition
from containers import Image
from kubelet import PODS, ZONES, Kubelet

SOURCE = Path(__file__).resolve().parents[2]
CHART = SOURCE / "Packaging/helm"
SERVER = "https://127.0.0.1:6443"
DOMAIN = "kafka-nodes.default.svc.cluster.local"
SPACE = "/api/v1/namespaces/default"
PARTITIONS = 6


def certificate(folder: Path, name: str, names: str) -> tuple[Path, Path]:
    """A certificate that is its own authority, and its key."""
    paths = folder / f"{name}.crt", folder / f"{name}.key"
    command = (
        f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext subjectAltName={names}"
    )
    subprocess.run(
        [*command.split(), "-out", paths[0], "-keyout", paths[1]], check=True, capture_output=True
    )
    return paths


def until(what: str, condition, seconds: float = 240):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise AssertionError(f"{what}: not within {seconds} s")
        time.sleep(0.3)


class ControlPlane:
    """etcd, kube-apiserver and kube-controller-manager."""

    def __init__(self, tools: Path, folder: Path, stack: ExitStack):
        self.tools, self.folder, self.stack = tools, folder, stack
        self.token = secrets.token_hex()
        public, key = certificate(folder, "api", "IP:127.0.0.1")
        context = ssl.create_default_context(cafile=public)
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )
        (folder / "tokens").write_text(f"{self.token},test,test,system:masters\n")
        access = {
            "clusters": [
                {"name": "c", "cluster": {"server": SERVER, "certificate-authority": str(public)}}
            ],
            "users": [{"name": "u", "user": {"token": self.token}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "c",
        }
        (folder / "kubeconfig").write_text(json.dumps(access))
        self._start(f"etcd --data-dir={folder}/etcd")
        self._start(
            f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1"
            f" --advertise-address={machines.NETWORK}.254 --service-cluster-ip-range=10.78.0.0/24"
            f" --tls-cert-file={public} --tls-private-key-file={key} --token-auth-file={folder}/tokens"
            f" --service-account-issuer={SERVER} --service-account-key-file={key}"
            f" --service-account-signing-key-file={key} --disable-admission-plugins=ServiceAccount"
            # It copies a node's zone to its pods. Later releases have it on by default.
            " --feature-gates=PodTopologyLabelsAdmission=true"
        )
        until("the API server starts", self._is_up)
        self._start(
            f"kube-controller-manager --kubeconfig={folder}/kubeconfig --leader-elect=false"
            " --secure-port=0 --controllers=statefulset,disruption"
        )
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("PATCH", SPACE, {"metadata": {"labels": labels}})

    def _start(self, line: str):
        name, *arguments = line.split()
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(
                [self.tools / name, *arguments], stdout=log, stderr=log, env={}
            )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def _is_up(self) -> bool:
        try:
            return bool(self.call("GET", SPACE))
        except OSError:
            return False

    def call(self, method: str, path: str, body=None) -> dict:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(SERVER + path, data, headers, method=method)
        with self.opener.open(request, timeout=60) as response:
            return json.load(response)

    def helm(self, *arguments, refused_with: str | None = None):
        variables = {"HOME": str(self.folder), "KUBECONFIG": f"{self.folder}/kubeconfig"}
        result = subprocess.run(
            [self.tools / "helm", *arguments],
            env=variables,
            capture_output=True,
            text=True,
            check=False,
        )
        said = result.stdout + result.stderr
        assert (refused_with in said) if refused_with else result.returncode == 0, said
        return said


class Load(threading.Thread):
    """Writes numbers until it is stopped, and remembers where each was acknowledged."""

    def __init__(self, client: dict):
        super().__init__(daemon=True)
        self.client = client
        self.acknowledged: dict[tuple[int, int], bytes] = {}
        self.sent = 0
        self.ending = threading.Event()

    def _delivered(self, error, message):
        if not error:
            self.acknowledged[message.partition(), message.offset()] = message.value()

    def run(self):
        producer = Producer({**self.client, "enable.idempotence": True})
        while not self.ending.wait(0.02):
            for _ in range(10):
                value = b"%01000d" % self.sent
                producer.produce(
                    "load", value, partition=self.sent % PARTITIONS, on_delivery=self._delivered
                )
                self.sent += 1
            producer.poll(0)
        producer.flush(120)

    def check(self):
        self.ending.set()
        self.join()
        assert len(self.acknowledged) == self.sent, (
            f"{len(self.acknowledged)} of {self.sent} acknowledged"
        )
        consumer = Consumer({**self.client, "group.id": "check", "enable.partition.eof": True})
        consumer.assign([TopicPartition("load", index, 0) for index in range(PARTITIONS)])
        found, ended = {}, set()
        while len(ended) < PARTITIONS:
            message = consumer.poll(60)
            assert message is not None, "the records cannot be read"
            if message.error():
                ended.add(message.partition())
            else:
                found[message.partition(), message.offset()] = message.value()
        consumer.close()
        assert found == self.acknowledged, f"{len(found)} records read, {self.sent} acknowledged"


class Trial:
    """The steps, in their order. Each leaves all pods ready."""

    def __init__(self, api: ControlPlane, kubelet: Kubelet, folder: Path):
        self.api, self.kubelet, self.folder = api, kubelet, folder
        self.client: dict = {}
        self.load = Load({})

    def steps(self) -> list:
        return [
            self.lint,
            self.gateway_key,
            self.bucket,
            self.encryption,
            self.install,
            self.roll,
            self.evict,
            self.lose_volume,
            self.grow,
            self.restart_all,
        ]

    def _until(self, what: str, condition):
        def checked():
            if self.kubelet.failure:
                raise self.kubelet.failure
            return condition()

        until(what, checked)

    def _settle(self, starts: int):
        def is_settled():
            found = self.api.call("GET", "/apis/apps/v1/namespaces/default/statefulsets/kafka")
            wanted, status = found["spec"]["replicas"], found["status"]
            counts = {status.get("availableReplicas"), status.get("updatedReplicas")}
            pods = list(self.kubelet.pods.values())
            return (
                self.kubelet.starts == starts
                and counts == {wanted}
                and all(p.reported for p in pods)
            )

        self._until(f"all pods are ready after {starts} starts", is_settled)

    def _apus(self, *arguments) -> list:
        """Runs apus in the first pod."""
        login = "".join(f"{name}={value}\n" for name, value in self.client.items())
        command = [
            "sh",
            "-c",
            'cat >/dev/shm/login && exec apus "$@" -F /dev/shm/login --json',
            "-",
        ]
        login = login.replace(str(self.folder / "nodes.crt"), "/etc/apus/tls/ca.crt")
        result = self.kubelet.pods["kafka-0"].container.run([*command, *arguments], input=login)
        assert result.returncode == 0, result.stdout + result.stderr
        return [json.loads(line) for line in result.stdout.splitlines()]

    def _upgrade(self, value: str, **options):
        self.api.helm("upgrade", "kafka", CHART, "--reuse-values", "--set-json", value, **options)

    def lint(self):
        """helm lint passes, and the API server accepts the chart with other values too"""
        self.api.helm("lint", "--strict", CHART)
        own = 'settings={"super.users":["User:a","User:b"],"config.providers":"env"}'
        rendered = self.api.helm("template", CHART, "--kube-version=1.30.0", "--set-json", own)
        assert "super.users=User:admin;User:node;User:a;User:b\n" in rendered, rendered
        assert "config.providers=secrets,env\n" in rendered, rendered
        values = "auth.enabled=false,replicas=1,controllers=1,storage.className=fast"
        values += ",gateway.replicas=2"
        self.api.helm(
            "install", "other", CHART, "--set", values, "-n", "other", "--create-namespace"
        )
        self.api.helm(
            "install", "bad", CHART, "--set", "replicas=2", refused_with="at least as many"
        )

    def gateway_key(self) -> None:
        """a gateway with connectors gets a key of 32 bytes, which an upgrade keeps"""
        chart = ["keyed", CHART, "--set=auth.enabled=false,gateway.replicas=2,gateway.connect=true", "-n", "other"]
        secret = "/api/v1/namespaces/other/secrets/keyed-gateway-key"
        self.api.helm("install", *chart)
        key = self.api.call("GET", secret)["data"]["key"]
        assert len(base64.b64decode(base64.b64decode(key))) == 32
        self.api.helm("upgrade", *chart)
        assert self.api.call("GET", secret)["data"]["key"] == key
        gateway = self.api.call("GET", "/apis/apps/v1/namespaces/other/deployments/keyed-gateway")
        [variable] = gateway["spec"]["template"]["spec"]["containers"][0]["env"]
        assert variable["valueFrom"]["secretKeyRef"] == {"name": "keyed-gateway-key", "key": "key"}, variable

    def bucket(self) -> None:
        """the nodes get the service account, the Secret and the variables for their bucket"""
        values = {
            "serviceAccount": {"create": True, "annotations": {"example.test/role": "archive"}},
            "bucket": {"secret": "keys", "variables": {"AWS_USE_FIPS_ENDPOINT": True}},
        }
        arguments = [f"--set-json={name}={json.dumps(value)}" for name, value in values.items()]
        self.api.helm("install", "tiered", CHART, *arguments, "-n", "other")
        account = self.api.call("GET", "/api/v1/namespaces/other/serviceaccounts/tiered")
        assert account["metadata"]["annotations"]["example.test/role"] == "archive", account
        nodes = self.api.call("GET", "/apis/apps/v1/namespaces/other/statefulsets/tiered")
        pod = nodes["spec"]["template"]["spec"]
        [container] = pod["containers"]
        assert pod["serviceAccountName"] == "tiered", pod
        assert container["envFrom"] == [{"secretRef": {"name": "keys"}}], container
        assert {"name": "AWS_USE_FIPS_ENDPOINT", "value": "true"} in container["env"], container
        unused = "--set=serviceAccount.annotations.a=b"
        self.api.helm("install", "bad", CHART, unused, refused_with="needs serviceAccount.create")

    def encryption(self) -> None:
        """a release keeps its own Secret or its lack of TLS in an upgrade, and its pods are spread"""
        space = "/api/v1/namespaces/other"
        self.api.helm("install", "plain", CHART, "--set=tls.enabled=false", "-n", "other")
        self.api.helm("upgrade", "plain", CHART, "--reset-values", "-n", "other")
        settings = self.api.call("GET", f"{space}/configmaps/plain")["data"]["server.properties"]
        assert "BROKER:SASL_PLAINTEXT" in settings, settings
        self.api.helm("upgrade", "plain", CHART, "--set=tls.secret=own", "-n", "other")
        nodes = self.api.call("GET", "/apis/apps/v1/namespaces/other/statefulsets/plain")
        pod = nodes["spec"]["template"]["spec"]
        assert pod["volumes"][-1]["secret"]["secretName"] == "own", pod
        machines = pod["topologySpreadConstraints"][-1]
        assert (machines["whenUnsatisfiable"], machines["minDomains"]) == ("DoNotSchedule", 3), machines

    def install(self):
        """pods wait for a late one without being ready or killed, then form a cluster with zones as racks"""
        self.kubelet.held.add("kafka-2")
        self.api.helm("install", "kafka", CHART)
        public = self.folder / "nodes.crt"
        authority = self.api.call("GET", f"{SPACE}/secrets/kafka-certificate")["data"]["ca.crt"]
        public.write_bytes(base64.b64decode(authority))
        self._until("two pods start", lambda: len(self.kubelet.pods) == 2)
        early = list(self.kubelet.pods.values())
        first = [pod.live.due for pod in early]
        self._until(
            "both are probed",
            lambda: all(p.live.due > t for p, t in zip(early, first, strict=True)),
        )
        assert not any(pod.reported or pod.live.failures for pod in early)
        self.kubelet.held.clear()
        self._settle(3)
        password = self.api.call("GET", f"{SPACE}/secrets/kafka-logins")["data"]["admin-password"]
        self.client = {
            "bootstrap.servers": ",".join(f"kafka-{index}.{DOMAIN}:9092" for index in range(3)),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(public),
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "admin",
            "sasl.password": base64.b64decode(password).decode(),
        }
        racks = [broker["rack"] for broker in self._apus("broker", "list")]
        assert racks == ZONES, racks
        self._apus("topic", "create", "load", "--partitions", str(PARTITIONS))
        self.load = Load({**self.client, "log_level": 0})
        self.load.start()

    def roll(self):
        """an upgrade replaces one pod at a time"""
        self._upgrade("controllers=1", refused_with="cannot change")
        self._upgrade('settings={"log.retention.ms":86400000000}')
        self._settle(6)
        assert self.kubelet.most_stopped == 1

    def evict(self):
        """the disruption budget lets one pod be evicted, and not a second"""

        def is_evicted(name: str) -> bool:
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
            try:
                return bool(self.api.call("POST", f"{PODS}/{name}/eviction", eviction))
            except urllib.error.HTTPError as error:
                if error.code != 429:
                    raise
                return False

        self.kubelet.held.add("kafka-1")
        self._until("the first eviction", lambda: is_evicted("kafka-1"))
        assert not is_evicted("kafka-2")
        self._until("the pod stops", lambda: "kafka-1" not in self.kubelet.pods)

    def lose_volume(self):
        """a controller that comes back with an empty volume catches up and votes again"""
        shutil.rmtree(self.folder / "data-kafka-1")
        self.kubelet.held.clear()
        self._settle(7)

        def votes():
            quorum = self._apus("quorum", "status")[0]
            return len(quorum["voters"]) == 3 and not quorum["observers"]

        self._until("it is a voter under its new directory", votes)

    def grow(self):
        """a fourth pod joins as a broker, and no other restarts"""
        self._upgrade("replicas=4")
        self._settle(8)
        assert len(self._apus("broker", "list")) == 4

    def restart_all(self):
        """all pods start again at once, and every record is there once"""
        self.api.call("DELETE", PODS)
        self._settle(12)
        self.load.check()
        print(f"     {self.load.sent} records")
        logs = "".join(path.read_text() for path in self.folder.glob("kafka-*.log"))
        assert self.client["sasl.password"] not in logs


def main():
    programs, tools = (Path(argument).resolve() for argument in sys.argv[1:])
    machines.enter()
    os.umask(0o022)
    folder = Path(tempfile.mkdtemp(prefix="apus-chart-"))
    with ExitStack() as stack:
        image = Image(folder / "image", programs, SOURCE)
        stack.callback(subprocess.run, ["umount", "--lazy", image.folder], check=True)
        api = ControlPlane(tools, folder, stack)
        kubelet = Kubelet(api, image, folder)
        subprocess.run(["mount", "--bind", kubelet.hosts, "/etc/hosts"], check=True)
        kubelet.start()
        stack.callback(kubelet.end)
        print(f"logs are in {folder} until all has passed", flush=True)
        steps = Trial(api, kubelet, folder).steps()
        for step in steps:
            step()
            print(f"ok   {step.__doc__}", flush=True)
    shutil.rmtree(folder)
    print(f"{len(steps)} passed, 0 failed")


if __name__ == "__main__":
    main()
