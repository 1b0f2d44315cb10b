#!/usr/bin/env python3
"""Gives real programs the files of a folder of inputs, as they are.

    Tests/Inputs/test_inputs.py PROGRAMS INPUTS

The files name Kafka's default ports, so this moves into network and mount namespaces of its own.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

DEADLINE = 120  # Seconds; it only catches hangs.
# Dispatch looks its threads up in /proc, and traps if that belongs to another pid namespace.
ISOLATE = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]


class Inputs(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for file in INPUTS.iterdir():
            shutil.copyfile(file, self.folder / file.name)

    def launch(self, *arguments, variables=None):
        with open(self.folder / "log", "ab") as log:
            node = subprocess.Popen(
                [PROGRAMS / "brokerd", *arguments], cwd=self.folder, env=variables or {},
                stdout=subprocess.PIPE, stderr=log, text=True)
        self.enterContext(node)
        self.addCleanup(node.kill)
        return node

    def ready(self, node):
        line = node.stdout.readline()
        self.assertTrue(line.startswith("ready"), self.log())
        return line

    def start(self, *arguments):
        return self.ready(self.launch(*arguments))

    def container(self, name, **more):
        lines = (self.folder / name).read_text().splitlines()
        variables = dict(line.split("=", 1) for line in lines)
        variables["KAFKA_LOG_DIRS"] = f"data{more.get('KAFKA_NODE_ID', '')}"
        return self.launch("--container", variables=variables | more)

    def log(self):
        return (self.folder / "log").read_text()

    def apus(self, *arguments, given=b""):
        return subprocess.run(
            [PROGRAMS / "apus", *arguments], cwd=self.folder, env={}, input=given,
            capture_output=True, timeout=DEADLINE, check=False)

    def succeeds(self, *arguments, given=b""):
        result = self.apus(*arguments, given=given)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.decode()

    def tls_client(self, *lines):
        """Whether `apus` accepts these TLS settings, and gets as far as looking for a broker."""
        (self.folder / "tls").write_text("\n".join(["security.protocol=SSL", *lines]))
        return self.reaches_network("tls")

    def reaches_network(self, name):
        result = self.apus("topic", "list", "--command-config", name, "--timeout", "1s")
        self.assertIn(result.returncode, (2, 3), result.stderr)
        return result.returncode == 3

    def produced(self, name, *options):
        self.start("server-bom.properties")
        self.succeeds("topic", "create", "t")
        self.succeeds("produce", "t", *options, given=(self.folder / name).read_bytes())
        return self.succeeds("consume", "t", "--null", "", "--format", r"%k %S %s\n")

    def test_server_files_start(self):
        for name in ["bom", "store-type-lower", "old-tls-list", "kafka-defaults", "per-listener"]:
            with self.subTest(name):
                node = self.launch(f"server-{name}.properties")
                self.assertIn("127.0.0.1:9092", self.ready(node))
                node.terminate()
                self.assertEqual(node.wait(DEADLINE), 0)

    def test_utf16_is_refused(self):
        self.assertEqual(self.launch("server-utf16.properties").wait(DEADLINE), 1)
        self.assertIn("save it as UTF-8", self.log())

    def test_log_dir_is_a_list(self):
        self.start("server-log-dir-list.properties")
        found = sorted(file.parent.name for file in self.folder.glob("*/meta.properties"))
        self.assertEqual(found, ["one", "two"])

    def test_metadata_log_may_be_outside_the_log_directories(self):
        self.start("server-metadata-apart.properties")
        found = [log.parent.name for log in self.folder.glob("*/__cluster_metadata-0")]
        self.assertEqual(found, ["metadata"])

    def test_byte_order_mark_does_not_hide_the_bootstrap_servers(self):
        self.ready(self.container("image-advertised-only.env"))
        self.assertIn("19092", self.succeeds("broker", "list", "--command-config", "client-bom.properties"))

    def test_bootstrap_servers_may_have_a_scheme(self):
        self.start("server-bom.properties")
        self.succeeds("topic", "list", "--command-config", "client-scheme.properties")

    def test_client_files_with_tls_are_accepted(self):
        self.assertTrue(self.reaches_network("client-extra-keys.properties"))
        self.assertTrue(self.reaches_network("client-inline-authority.properties"))

    def test_indented_second_authority_is_read(self):
        file = self.folder / "trust-second-indented.pem"
        settings = ["ssl.truststore.type=PEM", f"ssl.truststore.location={file}"]
        self.assertTrue(self.tls_client(*settings))
        first, _, second = file.read_text().rpartition("MII")
        self.assertIn("END CERTIFICATE", first)
        file.write_text(f"{first}AAA{second}")
        self.assertFalse(self.tls_client(*settings))

    def test_trust_store_with_old_ciphers_is_read(self):
        settings = ["ssl.truststore.type=PKCS12", "ssl.truststore.location=trust-java8.p12"]
        self.assertTrue(self.tls_client(*settings, "ssl.truststore.password=secret1"))
        self.assertFalse(self.tls_client(*settings, "ssl.truststore.password=wrong"))

    def test_carriage_returns_are_not_part_of_values(self):
        self.assertEqual(self.produced("lines-crlf.txt", "-K", ":", "--null", "NULL"), "k1 4 paid\nk1 -1 \n")

    def test_byte_order_mark_is_not_part_of_the_first_key(self):
        self.assertEqual(self.produced("lines-bom.txt", "-K", ":"), "k1 4 paid\n")

    def test_json_may_begin_with_a_byte_order_mark(self):
        self.assertEqual(self.produced("records-bom.jsonl", "--from-json"), "k1 4 paid\n")

    def test_cpu_affinity_bounds_the_network_threads(self):
        allowed = os.sched_getaffinity(0)
        self.addCleanup(os.sched_setaffinity, 0, allowed)
        os.sched_setaffinity(0, {min(allowed)})
        node = self.launch("server-bom.properties")
        self.ready(node)
        names = [file.read_text() for file in Path(f"/proc/{node.pid}/task").glob("*/comm")]
        self.assertEqual([name for name in names if name.startswith("network-")], ["network-0\n"])

    def test_programs_read_the_jaas_file_in_kafka_opts(self):
        login = 'a.PlainLoginModule required username="u" password="é"'
        (self.folder / "jaas").write_text(
            f'KafkaServer {{ {login} user_u="é"; }};\r\nKafkaClient {{ {login}; }};', "utf-8-sig")
        (self.folder / "server").write_text(
            "listeners=SASL_PLAINTEXT://127.0.0.1:9092\nlog.dirs=data\nsasl.enabled.mechanisms=PLAIN")
        (self.folder / "client").write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN")
        variables = {"KAFKA_OPTS": "-Djava.security.auth.login.config=jaas"}
        self.ready(self.launch("server", variables=variables))
        result = subprocess.run(
            [PROGRAMS / "apus", "topic", "list", "--command-config", "client"],
            cwd=self.folder, env=variables, capture_output=True, timeout=DEADLINE, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_container_takes_any_cluster_id(self):
        self.assertIn("cluster.id=my-cluster ", self.ready(self.container("image-cluster-id.env")))

    def test_three_containers_form_one_cluster(self):
        nodes = [
            self.container(
                "image-three-nodes.env", KAFKA_NODE_ID=f"{number}",
                KAFKA_LISTENERS=f"PLAINTEXT://k{number}:9092,CONTROLLER://k{number}:9093")
            for number in (1, 2, 3)]
        for node in nodes:
            self.assertIn("cluster.id=ZmllbGQtdGVzdC1jbHVzdA ", self.ready(node))
        created = [
            self.apus("topic", "create", f"t{number}", "--replication-factor", "3", "-b", f"k{number}:9092")
            for number in (1, 2, 3)]
        self.assertEqual([result.stderr for result in created if result.returncode], [])

    def test_backslash_in_a_mapping_rule_is_read_as_in_a_file(self):
        subprocess.run(
            "openssl req -x509 -newkey ed25519 -nodes -subj /CN=sadmin -addext subjectAltName=DNS:localhost"
            " -keyout key -out certificate && cat key certificate > own",
            shell=True, cwd=self.folder, check=True, capture_output=True)
        stores = {
            "ssl.keystore.type": "PEM", "ssl.keystore.location": "own",
            "ssl.truststore.type": "PEM", "ssl.truststore.location": "certificate"}
        self.ready(self.container(
            "image-mapping.env", KAFKA_LISTENERS="SSL://localhost:9092", KAFKA_SSL_CLIENT_AUTH="required",
            KAFKA_AUTHORIZER_CLASS_NAME="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            KAFKA_SUPER_USERS="User:admin",
            **{"KAFKA_" + name.upper().replace(".", "_"): value for name, value in stores.items()}))
        lines = [f"{name}={value}" for name, value in stores.items()]
        (self.folder / "tls").write_text("\n".join(["security.protocol=SSL", *lines]))
        result = self.apus("topic", "create", "t", "--command-config", "tls", "-b", "localhost:9092")
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertIn("denied: User:sadmin ", self.log())


def main():
    if os.getpid() != 1:
        if subprocess.run([*ISOLATE, "true"], check=False).returncode != 0:
            count = len(unittest.defaultTestLoader.getTestCaseNames(Inputs))
            print("left out: this user may not create namespaces", file=sys.stderr)
            print(f"0 passed, 0 failed, {count} skipped")
            return
        os.execvp("unshare", [*ISOLATE, sys.executable, *sys.argv])
    subprocess.run(
        "ip link set lo up && mount -t tmpfs none /dev/shm"
        r" && printf '127.0.0.1 localhost\n127.0.0.11 k1\n127.0.0.12 k2\n127.0.0.13 k3\n' > /dev/shm/hosts"
        " && mount --bind /dev/shm/hosts /etc/hosts", shell=True, check=True)
    result = unittest.main(argv=[sys.argv[0], *sys.argv[3:]], exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


PROGRAMS, INPUTS = (Path(argument).resolve() for argument in sys.argv[1:3])
if __name__ == "__main__":
    main()
