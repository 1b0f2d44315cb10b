"""Clients over TLS that log in by each mechanism, and access rules as operators make them."""

import asyncio
import re
from pathlib import Path

import aiokafka.abc
import wire
from cases.metrics import METRICS, get
from clients import aio_kafka, kcat
from clients.admin import confluent_admin
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from definitions import API
from harness import Context, case
from kafka import KafkaConsumer, KafkaProducer
from kafka import TopicPartition as Partition
from kafka.net.sasl import oauth as kafka_oauth
from secure import AUTHORITY, AUTHORIZER, CERTIFICATES, PLAIN, STORES, client_tls, librdkafka

SETTINGS = {
    "listeners": "PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0",
    **STORES,
    "listener.name.ssl.ssl.client.auth": "required",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "sasl.jaas.config": f'{PLAIN} user_alice="hers" user_bob="his";',
    "group.initial.rebalance.delay.ms": 0,
    **AUTHORIZER,
    # The operator comes over the listener without a login.
    "super.users": "User:ANONYMOUS",
}
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
TOPIC = "guarded"
BROKER_RESOURCE = 4


def addresses(broker) -> dict:
    """Listeners by name, as the broker's first line tells them."""
    return dict(re.findall(r"(\w+)://([^\s,]+)", broker.ready_line))


def allow(operator, user, operation, kind, name, pattern=ResourcePatternType.LITERAL, deny=False):
    permission = AclPermissionType.DENY if deny else AclPermissionType.ALLOW
    rule = AclBinding(kind, name, pattern, f"User:{user}", "*", operation, permission)
    for future in operator.create_acls([rule]).values():
        future.result(30)


def prepare(broker) -> AdminClient:
    """The topic, alice's rights on it, and her password for SCRAM."""
    operator = confluent_admin(broker.address)
    for future in operator.create_topics([NewTopic(TOPIC, 1, 1)]).values():
        future.result(30)
    for operation in (AclOperation.READ, AclOperation.WRITE):
        allow(operator, "alice", operation, ResourceType.TOPIC, TOPIC)
    allow(operator, "alice", AclOperation.READ, ResourceType.GROUP, "readers-", ResourcePatternType.PREFIXED)
    upsertions = [
        UserScramCredentialUpsertion("alice", ScramCredentialInfo(mechanism, 4096), b"hers")
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512)
    ]
    for upsertion in upsertions:
        for future in operator.alter_user_scram_credentials([upsertion]).values():
            future.result(30)
    return operator


class Token(kafka_oauth.AbstractTokenProvider):
    def __init__(self, text):
        self.text = text

    def token(self):
        return self.text


class AwaitedToken(Token, aiokafka.abc.AbstractTokenProvider):
    async def token(self):
        return self.text


def python_login(mechanism, secret, provider) -> dict:
    """Settings that kafka-python and aiokafka have in common."""
    login = dict(security_protocol="SASL_SSL", ssl_context=client_tls(), sasl_mechanism=mechanism)
    if mechanism == "OAUTHBEARER":
        return login | dict(sasl_oauth_token_provider=provider(secret))
    return login | dict(sasl_plain_username="alice", sasl_plain_password=secret)


def by_confluent(address, mechanism, secret, value):
    login = librdkafka(address, mechanism, secret)
    error = delivery(login | {"enable.idempotence": True}, value=value)
    assert error is None, KafkaError(error)
    group = {"group.id": f"readers-{value}", "auto.offset.reset": "earliest"}
    consumer = Consumer(login | group | {"fetch.wait.max.ms": 20})
    consumer.subscribe([TOPIC])
    while (message := consumer.poll(30)) is not None:
        assert not message.error(), message.error()
        if message.value().decode() == value:
            consumer.commit()
            return consumer.close()
    raise AssertionError("the record does not come")


def by_kafka_python(address, mechanism, secret, value, **settings):
    login = python_login(mechanism, secret, Token) | dict(bootstrap_servers=address, **settings)
    producer = KafkaProducer(**login)
    place = producer.send(TOPIC, value.encode()).get(30)
    producer.close()
    consumer = KafkaConsumer(**login, consumer_timeout_ms=30_000)
    consumer.assign([Partition(TOPIC, 0)])
    consumer.seek(Partition(TOPIC, 0), place.offset)
    assert next(consumer).value.decode() == value
    consumer.close()


def by_aiokafka(address, mechanism, secret, value):
    async def work():
        login = python_login(mechanism, secret, AwaitedToken)
        async with aio_kafka.producer(address, **login) as producer:
            place = await producer.send_and_wait(TOPIC, value.encode())
        async with aio_kafka.consumer(address, **login) as consumer:
            consumer.assign([Partition(TOPIC, 0)])
            consumer.seek(Partition(TOPIC, 0), place.offset)
            assert (await asyncio.wait_for(consumer.getone(), 30)).value.decode() == value

    asyncio.run(work())


def kcat_options(config) -> list:
    return [word for name, text in config.items() for word in ("-X", f"{name}={text}")]


def by_kcat(address, mechanism, secret, value, settings=None):
    config = librdkafka(address, mechanism, secret) | {"fetch.wait.max.ms": 20} | (settings or {})
    config.pop("oauth_cb", None)
    options = kcat_options(config)
    kcat.run(address, *options, "-P", "-t", TOPIC, "-p", "0", stdin=value.encode())
    seen = kcat.run(address, *options, "-C", "-t", TOPIC, "-p", "0", "-o", "-1", "-e", "-q")
    assert seen.decode().strip() == value, seen


def require_refused(name, attempt):
    try:
        attempt()
    except Exception as error:
        # The clients in Python do not say why they cannot connect.
        if not re.search("Authentication fail|Unable to bootstrap", str(error)):
            raise
    else:
        raise AssertionError(f"{name} is let in with a wrong secret")


def try_logins(address, mechanism, clients, right, wrong):
    """Each client writes and reads with the right secret, and is refused with the wrong one."""
    for client in clients:
        name = f"{client.__name__}-{mechanism}"
        client(address, mechanism, right, name)
        # kafka-python tries a refused login again until its time is over.
        brief = {"bootstrap_timeout_ms": 600} if client is by_kafka_python else {}
        require_refused(name, lambda: client(address, mechanism, wrong, name, **brief))


@case("clients log in over TLS by each mechanism, and with a wrong password they do not")
def logins(context: Context):
    clients = [by_confluent, by_kafka_python, by_aiokafka, by_kcat]
    with context.own_broker(SETTINGS) as broker:
        prepare(broker)
        for mechanism in MECHANISMS:
            try_logins(addresses(broker)["SASL_SSL"], mechanism, clients, "hers", "wrong")


@case("a client's certificate is its name, and without one it is not let in")
def certificates(context: Context):
    with context.own_broker(SETTINGS) as broker:
        operator = prepare(broker)
        config = {
            "bootstrap.servers": addresses(broker)["SSL"],
            "security.protocol": "SSL",
            "ssl.ca.location": AUTHORITY,
            "log_level": 0,
        }
        own = str(CERTIFICATES / "client.pem")
        name = "CN=alice,OU=Tests,O=Apus"
        allow(operator, name, AclOperation.WRITE, ResourceType.TOPIC, TOPIC)
        assert delivery(config | {"ssl.certificate.location": own, "ssl.key.location": own}) is None
        assert delivery(config | {"message.timeout.ms": 3000}) == KafkaError._MSG_TIMED_OUT


def delivery(config, topic=TOPIC, value="x"):
    """The error of a record's delivery, or of the login before it; None where it arrived."""
    codes = []

    def note_refusal(error):
        if error.code() == KafkaError._AUTHENTICATION:
            codes.append(error.code())

    producer = Producer(config | {"error_cb": note_refusal})
    producer.produce(topic, value, on_delivery=lambda error, _: codes.append(error and error.code()))
    while not codes:
        producer.poll(0.05)
    return codes[0]


@case("access rules refuse as Kafka's do: no Write, no Read on the group, a prefix, a denial")
def rules(context: Context):
    with context.own_broker(SETTINGS) as broker:
        operator = prepare(broker)
        address = addresses(broker)["SASL_SSL"]
        bob = librdkafka(address, "PLAIN", "his", "bob")
        refused = KafkaError.TOPIC_AUTHORIZATION_FAILED
        assert delivery(bob) == refused
        allow(operator, "bob", AclOperation.READ, ResourceType.TOPIC, TOPIC)
        assert delivery(bob) == refused, "Read lets bob write"
        allow(operator, "bob", AclOperation.ALL, ResourceType.TOPIC, "guar", ResourcePatternType.PREFIXED)
        assert delivery(bob) is None
        assert delivery(bob, "unguarded") == refused, "a prefix counts in the middle of a name"
        consumer = Consumer(bob | {"group.id": "readers-bob", "auto.offset.reset": "earliest"})
        consumer.subscribe([TOPIC])
        message = consumer.poll(30)
        assert message.error().code() == KafkaError.GROUP_AUTHORIZATION_FAILED, message.error()
        consumer.close()
        allow(operator, "bob", AclOperation.WRITE, ResourceType.TOPIC, TOPIC, deny=True)
        assert delivery(bob) == refused
        allow(operator, "bob", AclOperation.ALL, ResourceType.TOPIC, TOPIC)
        assert delivery(bob) == refused, "a later permission counts over the denial"


@case("no password or key is in the log, the metrics or DescribeConfigs", own_process=True)
def secrets(context: Context):
    mark = "s3cr3t"
    pem = (CERTIFICATES / "server.pem").read_text()
    start = pem.index("-----BEGIN PRIVATE KEY")
    hidden = {
        "sasl.jaas.config": f'{PLAIN} user_bob="{mark}-all";',
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{PLAIN} user_alice="{mark}-plain";',
        "sasl.scram.initial.password": f"{mark}-scram",
        "ssl.truststore.password": f"{mark}-store",
        "ssl.keystore.certificate.chain": pem[:start],
        "ssl.keystore.key": pem[start:],
    }
    settings = SETTINGS | METRICS | hidden | {"sasl.scram.initial.user": "first"}
    del settings["ssl.keystore.location"]
    with context.own_broker(settings) as broker:
        prepare(broker)
        address = addresses(broker)["SASL_SSL"]
        try_logins(address, "PLAIN", [by_confluent], f"{mark}-plain", f"{mark}-wrong")
        resource = {"resourceType": BROKER_RESOURCE, "resourceName": "1", "configurationKeys": None}
        with wire.Connection(broker.address) as connection:
            request = {"resources": [resource], "includeSynonyms": True}
            described = str(API("DescribeConfigs", 4).ask(connection, request))
        assert "sasl.jaas.config" in described, described
        shown = {"DescribeConfigs": described, "the metrics": get(broker, "/metrics")}
        shown["the command line"] = Path(f"/proc/{broker.process.pid}/cmdline").read_text()
        broker.stop()
        for place, text in (shown | {"the log": broker.log_text()}).items():
            for secret in (mark, pem[start:].splitlines()[1]):
                assert secret not in text, f"{secret} is in {place}"
