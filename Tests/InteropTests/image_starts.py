"""Starts the image as Testcontainers' modules and wurstmeister's users do. Run by `cases/image.py`.

    image_starts.py PROGRAMS FOLDER [NAME...]

Each start has the shape of the original's: its variables, the commands of its script, the line that it
waits for, and what it runs in the container afterwards. As with Docker, a published port has another
number outside, and cannot be reached from inside.
"""

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import machines
from containers import Container, Image
from harness import require
from secure import AUTHORITY, CERTIFICATES, PLAIN
from zookeeper import ZooKeeper

CONFLUENT = "/etc/confluent/docker"
RUNNING = "Transitioning from RECOVERY to RUNNING"
STARTED = r"\[KafkaServer id=\d+\] started"
OWN_ZOOKEEPER = "echo clientPort=2181 >zookeeper.properties\nzookeeper-server-start zookeeper.properties &\n"
FORMAT = "kafka-storage format --ignore-formatted -c /etc/kafka/kafka.properties"
BRIDGE = f"{machines.NETWORK}.254"


def pipe(source, sink):
    with suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def publish(host, port, at="127.0.0.1") -> int:
    """Returns a port outside that leads to this one."""
    server = socket.create_server((at, 0))

    def accept():
        while True:
            outer, _ = server.accept()
            try:
                inner = socket.create_connection((host, port))
            except OSError:
                outer.close()
                continue
            in_background(pipe, outer, inner)
            in_background(pipe, inner, outer)

    in_background(accept)
    return server.getsockname()[1]


class Start:
    """One container. Its port 9093 is published at `address`."""

    def __init__(self, image: Image, number: int, folder: Path, zookeeper: str):
        self.machine = machines.Machine(number)
        self.container = Container(image, self.machine, "box", {}, {})
        hosts = f"127.0.0.1 localhost\n{self.machine.host} box alias\n{BRIDGE} zookeeper\n"
        (self.container.root / "etc/hosts").write_text(hosts)
        self.log, self.zookeeper = folder / f"{number}.log", f"{zookeeper}/{number}"
        self.port = publish(self.machine.host, 9093)
        self.address = f"localhost:{self.port}"
        self.advertise = f"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{self.address},BROKER://box:9092"

    def set(self, **variables):
        self.container.variables.update({f"KAFKA_{name}": value for name, value in variables.items()})

    def listen(self, protocol="PLAINTEXT", *, kraft: bool, more=()):
        """What all modules set. `more` has the name, address and protocol of further listeners."""
        listeners = [("PLAINTEXT", "0.0.0.0:9093", protocol), ("BROKER", "0.0.0.0:9092", protocol), *more]
        if kraft:
            listeners.append(("CONTROLLER", "0.0.0.0:9094", "PLAINTEXT"))
            self.set(NODE_ID="1", PROCESS_ROLES="broker,controller", CONTROLLER_LISTENER_NAMES="CONTROLLER")
            self.set(CONTROLLER_QUORUM_VOTERS="1@alias:9094")
        self.set(
            LISTENERS=",".join(f"{name}://{address}" for name, address, _ in listeners),
            LISTENER_SECURITY_PROTOCOL_MAP=",".join(f"{name}:{kind}" for name, _, kind in listeners),
            INTER_BROKER_LISTENER_NAME="BROKER",
            BROKER_ID="1",
            OFFSETS_TOPIC_REPLICATION_FACTOR="1",
            LOG_FLUSH_INTERVAL_MESSAGES=str(2**63 - 1),
        )

    def boot(self, script: str, line: str, shell="bash"):
        (self.container.root / "start").write_text(script + "\n")
        self.log.write_text("")
        self.container.start(["sh", "-c", f"exec {shell} /start"], self.log)
        self.wait_for(line)

    def stop(self):
        os.kill(self.container.process.pid, signal.SIGTERM)
        assert self.container.process.wait(30) == 0 and "stopped cleanly" in self.log.read_text()

    def wait_for(self, line: str):
        def is_logged():
            found = re.search(line, self.log.read_text())
            assert found or self.container.process.poll() is None, "the container has ended"
            return bool(found)

        require(f"the line {line}", True, is_logged)

    def run(self, *command) -> str:
        done = self.container.run(command, timeout=60)
        assert done.returncode == 0, f"{command[0]}: {done.stderr}"
        return done.stdout

    def require_record(self, address=None, **settings):
        kcat = ["kcat", "-q", "-b", address or self.address, "-t", "t", "-m", "30"]
        kcat += [f"-X{key.replace('_', '.')}={value}" for key, value in settings.items()]
        subprocess.run([*kcat, "-P"], input=b"in and out\n", check=True, timeout=40)
        assert subprocess.check_output([*kcat, "-C", "-c", "1"], timeout=40) == b"in and out\n"


def login(mechanism, protocol="SASL_PLAINTEXT", password="hers") -> dict:
    names = {"sasl_username": "ann", "sasl_password": password}
    return {"security_protocol": protocol, "sasl_mechanism": mechanism, **names}


def dotnet_apache(start: Start):
    start.listen(kraft=True)
    start.boot(f"{start.advertise},\nexec /etc/kafka/docker/run", RUNNING)
    start.require_record()


def dotnet_with_zookeeper(start: Start, steps: str, zookeeper: str):
    """It has the variables of KRaft too, and a further listener."""
    start.listen(kraft=False, more=[("CONTROLLER", ":9094", "PLAINTEXT"), ("TC-0", "alias:19092", "PLAINTEXT")])
    start.set(ZOOKEEPER_CONNECT=zookeeper, NODE_ID="1", CONTROLLER_QUORUM_VOTERS="1@localhost:9094")
    start.boot(f"{steps}{start.advertise},TC-0://alias:19092\nexec {CONFLUENT}/run", STARTED)
    start.require_record()
    assert start.run("kafka-topics", "--bootstrap-server", "alias:19092", "--list", "--exclude-internal") == "t\n"
    assert "denied" not in start.log.read_text()
    start.stop()


def dotnet_own_zookeeper(start: Start):
    dotnet_with_zookeeper(start, OWN_ZOOKEEPER, "localhost:2181")


def dotnet_other_zookeeper(start: Start):
    dotnet_with_zookeeper(start, "", start.zookeeper)


def go(start: Start):
    start.listen(kraft=True)
    start.set(REST_BOOTSTRAP_SERVERS="PLAINTEXT://0.0.0.0:9093")
    steps = f"""sed -i /ZOOKEEPER/d {CONFLUENT}/configure
        echo '{FORMAT} -t "$(kafka-storage random-uuid)"' >>{CONFLUENT}/configure"""
    start.boot(f"{start.advertise}\n{steps}\n{CONFLUENT}/configure\n{CONFLUENT}/launch", RUNNING)
    start.require_record()


def python_own_zookeeper(start: Start):
    start.listen(kraft=False)
    script = f"{OWN_ZOOKEEPER}export KAFKA_ZOOKEEPER_CONNECT=localhost:2181\n{start.advertise}\n"
    start.boot(f"{script}. {CONFLUENT}/bash-config\n{CONFLUENT}/configure\n{CONFLUENT}/launch", STARTED, "sh")
    start.require_record()


def java_own_zookeeper_with_acls(start: Start):
    start.listen("SASL_PLAINTEXT", kraft=False)
    start.set(ZOOKEEPER_CONNECT="localhost:2181", SASL_MECHANISM_INTER_BROKER_PROTOCOL="PLAIN")
    start.set(AUTHORIZER_CLASS_NAME="kafka.security.authorizer.AclAuthorizer", SUPER_USERS="User:ann")
    for name in ("PLAINTEXT", "BROKER"):
        users = f'{PLAIN} username="ann" password="hers" user_ann="hers";'
        start.set(**{f"LISTENER_NAME_{name}_SASL_ENABLED_MECHANISMS": "PLAIN"})
        start.set(**{f"LISTENER_NAME_{name}_PLAIN_SASL_JAAS_CONFIG": users})
    start.boot(f"{start.advertise}\necho >{CONFLUENT}/ensure\n{OWN_ZOOKEEPER}{CONFLUENT}/run", STARTED)
    start.require_record(**login("PLAIN"))


def java_scram(start: Start):
    start.listen("SASL_PLAINTEXT", kraft=True)
    module = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="hers";'
    (start.container.root / "jaas.conf").write_text(f"KafkaServer {{ {module} }};")
    start.set(OPTS="-Djava.security.auth.login.config=/jaas.conf", SASL_ENABLED_MECHANISMS="SCRAM-SHA-256")
    start.set(SASL_MECHANISM_INTER_BROKER_PROTOCOL="SCRAM-SHA-256")
    step = f"echo '{FORMAT} --add-scram SCRAM-SHA-256=[name=ann,password=hers]' >>{CONFLUENT}/configure"
    start.boot(f"{step}\n{start.advertise}\n{CONFLUENT}/run", RUNNING)
    start.require_record(**login("SCRAM-SHA-256"))


def node(start: Start, steps: str, zookeeper=None):
    """Its listener with SASL_SSL. With ZooKeeper, it creates the user after the start."""
    address = f"localhost:{publish(start.machine.host, 9095)}"
    start.listen(kraft=not zookeeper, more=[("SECURE", "0.0.0.0:9095", "SASL_SSL")])
    (start.container.root / "store.pfx").write_bytes((CERTIFICATES / "server.p12").read_bytes())
    start.set(SSL_KEYSTORE_LOCATION="/store.pfx", SSL_KEYSTORE_PASSWORD="store", SSL_KEYSTORE_TYPE="PKCS12")
    start.set(SSL_PROTOCOL="TLSv1.2", SASL_ENABLED_MECHANISMS="SCRAM-SHA-512", CONFLUENT_SUPPORT_METRICS_ENABLE="false")
    if zookeeper:
        start.set(ZOOKEEPER_CONNECT=zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0")
    start.boot(f"{start.advertise},SECURE://{address}\n{steps}\n{CONFLUENT}/run", RUNNING)
    start.run("/etc/kafka/docker/health")
    if zookeeper:
        user = ["--entity-type", "users", "--entity-name", "ann", "--add-config", "SCRAM-SHA-512=[password=hers]"]
        start.run("kafka-configs", "--alter", "--zookeeper", zookeeper, *user)
    start.require_record(address, ssl_ca_location=AUTHORITY, **login("SCRAM-SHA-512", "SASL_SSL"))


def node_kraft(start: Start):
    node(start, f"""echo '{FORMAT} --add-scram "SCRAM-SHA-512=[name=ann,password=hers]"' >>{CONFLUENT}/configure""")


def node_own_zookeeper(start: Start):
    node(start, OWN_ZOOKEEPER, "localhost:2181")
    socket.create_connection((start.machine.host, 2181)).close()


def node_other_zookeeper(start: Start):
    node(start, "", start.zookeeper)


def rust_own_zookeeper(start: Start):
    """It tells the running broker of the published port."""
    start.listen(kraft=False)
    listeners = "PLAINTEXT://{},BROKER://localhost:9092"
    start.set(ZOOKEEPER_CONNECT="localhost:2181", ADVERTISED_LISTENERS=listeners.format("localhost:9093"))
    start.boot(f"{OWN_ZOOKEEPER}{CONFLUENT}/configure && {CONFLUENT}/launch", "Creating new log file")
    change = ["--entity-type", "brokers", "--entity-name", "1"]
    change += ["--add-config", f"advertised.listeners=[{listeners.format(start.address)}]"]
    start.run("kafka-configs", "--alter", "--bootstrap-server", "0.0.0.0:9092", *change)
    start.wait_for("Checking need to trigger auto leader balancing")
    start.require_record()


def unused_own_zookeeper(start: Start):
    """A broker that does not run alone refuses a new address, and stays healthy."""
    start.listen(kraft=True)
    start.boot(f"{OWN_ZOOKEEPER}{start.advertise}\n{CONFLUENT}/run", RUNNING)
    change = ["--alter", "--broker", "1", "--add-config", "advertised.listeners=[BROKER://a:1]"]
    assert start.container.run(["kafka-configs", "--bootstrap-server", "box:9092", *change]).returncode == 1
    start.run("/etc/kafka/docker/health")


def wurstmeister_host_name(start: Start):
    """The broker cannot reach the address that it advertises."""
    start.set(ZOOKEEPER_CONNECT=start.zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0")
    start.set(PORT="9093", ADVERTISED_PORT=str(start.port), CREATE_TOPICS="t:3:1:compact,u:2:1,big:1:2")
    start.container.variables.update(HOSTNAME_COMMAND="echo localhost", BROKER_ID_COMMAND="echo $((3 + 4))")
    start.boot("exec start-kafka.sh", r"\[KafkaServer id=7\] started")
    topics = subprocess.check_output(["kcat", "-L", "-b", start.address], text=True)
    assert sorted(re.findall(r'topic "(.*)" with (\d)', topics)) == [("t", "3"), ("u", "2")], topics
    assert f"broker 7 at {start.address}" in topics, topics
    assert "topic big is not created yet" in start.log.read_text()


def wurstmeister_placeholders(start: Start):
    """Its topic waits for a second broker."""
    start.listen(kraft=False)
    start.set(ZOOKEEPER_CONNECT=start.zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0")
    start.set(ADVERTISED_LISTENERS="BROKER://:9092,PLAINTEXT://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}")
    commands = {"HOSTNAME_COMMAND": "echo localhost", "PORT_COMMAND": f"echo {start.port}"}
    start.container.variables.update(commands, RACK_COMMAND="echo shelf")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", start.container.root / "kafka"], check=True)
    start.set(CREATE_TOPICS="pair:1:2")
    second = """until [ -e /dev/shm/apus-ready ]; do sleep 0.1; done
        unset KAFKA_CREATE_TOPICS KAFKA_ADVERTISED_LISTENERS
        KAFKA_BROKER_ID=2 KAFKA_LOG_DIRS=/kafka/2 KAFKA_LISTENERS=BROKER://:8092,PLAINTEXT://:8093 start-kafka.sh"""
    start.boot(f"({second}) &\nexec start-kafka.sh", STARTED)
    start.wait_for("topic pair created")
    assert f"broker 1 at {start.address}" in subprocess.check_output(["kcat", "-L", "-b", start.address], text=True)
    assert (start.container.root / "kafka/kafka-logs-box/meta.properties").exists()
    assert "shelf" in start.run("sh", "-c", "$KAFKA_HOME/bin/kafka-broker-api-versions.sh --bootstrap-server box:9092")


def wurstmeister_new_host_name(start: Start):
    """Compose replaces the container, and keeps its volumes."""
    start.set(ZOOKEEPER_CONNECT=start.zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0", BROKER_ID="1")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", start.container.root / "kafka"], check=True)
    start.boot("KAFKA_CREATE_TOPICS=t:1:1 exec start-kafka.sh", STARTED)
    start.stop()
    start.boot("HOSTNAME=other exec start-kafka.sh", STARTED)
    assert start.run("kafka-topics", "--bootstrap-server", "localhost:9092", "--list", "--exclude-internal") == "t\n"
    start.stop()
    # The note of that name does not disturb a broker that uses the image's directory.
    start.boot(f"unset KAFKA_ZOOKEEPER_CONNECT KAFKA_ZOOKEEPER_FOUNDING_DELAY_MS\nexec {CONFLUENT}/run", STARTED)


def wurstmeister_after_down(start: Start):
    """Compose removes the container with the image's own volume, and keeps /kafka, which brokers may share."""
    start.set(ZOOKEEPER_CONNECT=start.zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0")
    volume = start.container.root / "kafka"
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", volume], check=True)
    first, second, beside, other_id = (digit * 12 for digit in "abcd")
    new = "rm -f /var/lib/kafka/data/.log-dirs\nKAFKA_ADVERTISED_HOST_NAME=box"
    start.boot(f"{new} HOSTNAME={first} KAFKA_BROKER_ID=1 exec start-kafka.sh", STARTED)
    start.run("sh", "-c", "echo kept | apus produce t")
    start.stop()

    def directory_of(host: str, variables="") -> str:
        """Runs the entry point up to the broker's start."""
        script = f"{new} HOSTNAME={host} {variables} CUSTOM_INIT_SCRIPT='echo $KAFKA_LOG_DIRS; exit' start-kafka.sh"
        return start.run("bash", "-c", script).strip()

    assert directory_of(other_id, "KAFKA_BROKER_ID=2") == f"/kafka/kafka-logs-{other_id}"
    assert directory_of(second) == f"/kafka/kafka-logs-{first}"
    start.boot(f"{new} HOSTNAME={second} KAFKA_BROKER_ID=1 exec start-kafka.sh", STARTED)
    assert start.run("apus", "consume", "t") == "kept\n"
    assert directory_of(beside) == f"/kafka/kafka-logs-{beside}"


def wurstmeister_on_one_host(start: Start):
    """Two brokers advertise the host's address, where only their own ports are published."""
    start.set(ZOOKEEPER_CONNECT=start.zookeeper, ADVERTISED_HOST_NAME=BRIDGE, CREATE_TOPICS="t:2:2")
    ports = {inside: publish(start.machine.host, inside, BRIDGE) for inside in (9092, 9093)}
    script = "".join(
        f"KAFKA_PORT={inside} KAFKA_ADVERTISED_PORT={outside} KAFKA_LOG_DIRS=/kafka/{inside} start-kafka.sh &\n"
        for inside, outside in ports.items()
    )
    start.boot(f"{script}wait", f"(?s)({STARTED}.*){{2}}")
    start.wait_for("topic t created")
    start.require_record(f"{BRIDGE}:{ports[9092]}", acks="all")


def scram_listener(start: Start, zookeeper: str):
    start.listen(kraft=False)
    start.set(LISTENER_SECURITY_PROTOCOL_MAP="PLAINTEXT:SASL_PLAINTEXT,BROKER:PLAINTEXT")
    start.set(ZOOKEEPER_CONNECT=zookeeper, ZOOKEEPER_FOUNDING_DELAY_MS="0")
    start.set(SASL_ENABLED_MECHANISMS="SCRAM-SHA-256,SCRAM-SHA-512")


def set_password(zookeeper: str, config: str) -> str:
    user = "--entity-type users --entity-name ann"
    return f"kafka-configs.sh --zookeeper {zookeeper} --alter {user} --add-config {shlex.quote(config)}"


def users_before_the_broker(start: Start):
    """Each mechanism has its own password, and the second start changes one."""
    scram_listener(start, start.zookeeper)
    odd = "it's a,b=$(c) *"
    both = f"SCRAM-SHA-256=[password=hers],SCRAM-SHA-512=[iterations=8192,password={odd}]"
    script = f"{start.advertise}\nexec start-kafka.sh"
    start.container.variables["CUSTOM_INIT_SCRIPT"] = set_password(start.zookeeper, both)
    start.boot(script, STARTED)
    start.require_record(**login("SCRAM-SHA-256"))
    assert "hers" not in start.log.read_text() and not (start.container.root / "dev/shm/apus-users").read_text()
    start.stop()
    del start.container.variables["CUSTOM_INIT_SCRIPT"]
    start.boot(f"{set_password(start.zookeeper, 'SCRAM-SHA-256=[password=new]')}\n{script}", STARTED, "sh")
    start.require_record(**login("SCRAM-SHA-256", password="new"))
    start.require_record(**login("SCRAM-SHA-512", password=odd))


def users_before_own_zookeeper(start: Start):
    scram_listener(start, "localhost:2181")
    step = set_password("localhost:2181", "SCRAM-SHA-256=[password=hers]")
    start.boot(f"zookeeper-server-start -daemon\n{step}\n{start.advertise}\n{CONFLUENT}/run", STARTED)
    start.require_record(**login("SCRAM-SHA-256"))
    second = start.container.run(["env", "KAFKA_LOG_DIRS=/kafka/2", f"{CONFLUENT}/run"], timeout=30)
    assert second.returncode == 1 and "a second would be another cluster" in second.stderr, second.stderr


def users_beside_the_broker(start: Start):
    """No password is noted by a script that starts no broker, or by one whose broker runs already."""
    scram_listener(start, start.zookeeper)
    step = set_password(start.zookeeper, "SCRAM-SHA-256=[password=hers]")
    assert start.container.run(["sh", "-c", f"/etc/kafka/docker/early-users {step.split(' ', 1)[1]}"]).returncode == 1
    wait = "until [ -e /dev/shm/apus-ready ]; do sleep 0.1; done"
    start.boot(f"{start.advertise}\n{CONFLUENT}/run &\n{wait}\n{step}\nwait", "Completed updating")
    start.require_record(**login("SCRAM-SHA-256"))


def bitnami_users(start: Start):
    scram_listener(start, start.zookeeper)
    start.set(CLIENT_USERS="ann", CLIENT_PASSWORDS="hers")
    start.boot(f"{start.advertise}\nexec /run.sh", STARTED)
    start.require_record(**login("SCRAM-SHA-256"))


def real_zookeeper_on_localhost(start: Start):
    """It has the port before the script's own ZooKeeper."""
    start.set(ZOOKEEPER_CONNECT="localhost:2181/real", ZOOKEEPER_FOUNDING_DELAY_MS="0")
    other = "nc -Nkl 2181 </dev/null >/dev/null &\nuntil nc -z localhost 2181; do sleep 0.1; done\n"
    start.boot(f"{other}timeout 1 zookeeper-server-start\n{CONFLUENT}/run", f"{STARTED}|ZooKeeper at ")
    assert not re.search(STARTED, start.log.read_text())


def ksql(start: Start):
    """The file that it names is one that ksqlDB's image would write."""
    start.container.variables["KSQL_BOOTSTRAP_SERVERS"] = "localhost:9092"
    script = "KAFKA_NODE_ID=1 /etc/kafka/docker/run &\nksql-server-start /etc/ksqldb/ksql-server.properties"
    start.boot(script, "ready sql=")


STARTS = [
    *(dotnet_apache, dotnet_own_zookeeper, dotnet_other_zookeeper),
    *(go, python_own_zookeeper, java_own_zookeeper_with_acls, java_scram),
    *(node_kraft, node_own_zookeeper, node_other_zookeeper, rust_own_zookeeper),
    *(wurstmeister_host_name, wurstmeister_placeholders, wurstmeister_new_host_name, wurstmeister_on_one_host),
    wurstmeister_after_down,
    *(users_before_the_broker, users_before_own_zookeeper, users_beside_the_broker, bitnami_users),
    *(real_zookeeper_on_localhost, unused_own_zookeeper, ksql),
]


def main() -> int:
    machines.enter()
    programs, folder = Path(sys.argv[1]).resolve(), Path(sys.argv[2])
    folder.mkdir(parents=True)
    image = Image(folder / "image", programs, Path(__file__).resolve().parents[2])
    chosen = [one for one in STARTS if one.__name__ in sys.argv[3:] or not sys.argv[3:]]

    def attempt(script, start: Start) -> bool:
        try:
            script(start)
            return True
        except (AssertionError, OSError, subprocess.SubprocessError):
            print(f"{script.__name__}: {traceback.format_exc()}{start.log.read_text()[-1500:]}")
            return False
        finally:
            start.container.remove()

    with ZooKeeper(folder / "zookeeper") as zookeeper, ThreadPoolExecutor(4) as pool:
        place = f"zookeeper:{publish('127.0.0.1', zookeeper.port, BRIDGE)}"
        starts = [Start(image, number, folder, place) for number in range(1, len(chosen) + 1)]
        return 0 if all(list(pool.map(attempt, chosen, starts))) else 1


if __name__ == "__main__":
    sys.exit(main())
