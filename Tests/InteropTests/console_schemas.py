"""Scenarios for console.py with a schema registry."""

import json
import re
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import quote
from urllib.request import Request, urlopen

import secure
from cases.security import allow
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AclOperation, ResourceType
from gateway import JSON, Gateway, beside


def register(gateway: Gateway, subject: str, schema: str, **more: Any) -> None:
    body = json.dumps({"schema": schema, **more}).encode()
    # node:ours
    headers = {"Content-Type": JSON, "Authorization": "Basic bm9kZTpvdXJz"}
    url = f"{gateway.url}/subjects/{quote(subject, safe='')}/versions"
    urlopen(Request(url, body, headers)).close()


def record(*fields: dict[str, Any]) -> str:
    return json.dumps({"type": "record", "name": "Visit", "fields": fields})


def changes(page: Any) -> list[str]:
    runs = page.value("[...document.querySelectorAll('ins, del')].map(e => e.textContent)")
    return ["".join(run.split()) for run in runs]


def search_to_the_end(page: Any) -> None:
    while page.wait("document.body.innerText.match(/paused|that is all/)") == ["paused"]:
        page.choose("Search on")


@contextmanager
def decoding_gateway(stage: Any, page: Any, settings: dict[str, str]) -> Iterator[Gateway]:
    """A gateway that the console knows, and in `payments` a record with a schema and one without."""
    broker = stage.brokers[0]
    with Gateway(
        beside(broker.brokerd), broker.directory / "gateway", broker.address, settings
    ) as gateway:
        schema = 'syntax = "proto3"; message Payment { string payer = 1; int64 cents = 2; }'
        register(gateway, "payments-value", schema, schemaType="PROTOBUF")
        payment = b"\0\0\0\0\1\0\x0a\x90\3<b>" + b"A" * 397 + b"\x10\x07"
        stage.produce("payments", [payment, struct.pack(">q", 2**24)])
        broker.stop()
        broker.overrides["console.schema.registry.url"] = gateway.url
        broker.start()
        stage.url = re.findall(r"console at (https?://\S+)", broker.log_text())[-1]
        page.open(stage.url + "#messages?topic=payments")
        yield gateway


def records_are_decoded_by_their_schemas(stage: Any, page: Any) -> None:
    with decoding_gateway(stage, page, {}) as gateway:
        page.sees('{"payer":"<b>AAA', "int64 16777216")
        page.type("/", "payer AAA $.cents=7", "Enter")
        page.sees("\n1 message")
        page.open(stage.url + "#message?topic=payments&partition=0&offset=0")
        page.sees("Protobuf, schema 1", '"cents": "7"')
        stage.look("decoded")
        page.open(stage.url + "#message?topic=payments&partition=0&offset=1")
        page.sees("Not decoded: ", "16777216")
        gateway.kill()
        page.open(stage.url + "#messages?topic=payments")
        page.sees("The schema registry cannot be asked", "schema id 1")


def records_are_decoded_with_the_rights_of_the_user(stage: Any, page: Any) -> None:
    client = secure.librdkafka(stage.brokers[0].address, "PLAIN", user="node")
    settings = {f"kafkastore.{key}": value for key, value in client.items() if key != "log_level"}
    settings |= {"authentication.method": "BASIC", "super.users": "User:node"}
    allow(stage.admin, "alice", AclOperation.READ, ResourceType.TOPIC, "payments")
    with decoding_gateway(stage, page, settings) as gateway:
        page.sees("User")
        page.type("alice", "Tab", "hers", "Enter")
        page.sees('{"payer":"<b>AAA')
        page.type("/", "$.cents=7", "Enter")
        page.sees("\n1 message")
        page.choose("Produce")
        page.sees("Write the value as")
        page.type("Tab", "{}", "Enter")
        page.sees("TOPIC_AUTHORIZATION_FAILED")
        register(gateway, "orders-value", '"int"')
        page.type("Escape", "c")
        page.sees("payments-value", "1 of 1 subject")
        for name in ("orders-value", "missing-value"):
            page.open(f"{stage.url}#schema?name={name}")
            page.sees("User is denied operation Describe")
        gateway.kill()
        gateway.start()
        page.open(stage.url + "#message?topic=payments&partition=0&offset=0")
        page.sees("Log out, and log in again", "schema id")


def schemas_are_compared_written_and_searched(stage: Any, page: Any) -> None:
    stage.create(["visits"])
    with decoding_gateway(stage, page, {}) as gateway:
        note = {"name": "note", "type": ["null", "string"], "default": None}
        register(gateway, "visits-value", record({"name": "id", "type": "int"}))
        register(gateway, "visits-value", record({"name": "id", "type": "long"}))
        register(gateway, "visits-value", record({"name": "id", "type": "long"}, note))
        register(gateway, "visits-key", '"string"')
        page.type("c")
        page.sees("visits-value\tAvro", "3 of 3 subjects")
        stage.look("schemas")
        page.type("/visits-v", "Enter", "Enter")
        page.sees("Changes from version 2 to 3", "BACKWARD")
        added = '+{+"name":"note",+"type":[+"null",+"string"+],+"default":null+}'
        assert changes(page) == [added], changes(page)
        page.choose("Compare with 1")
        page.sees("Changes from version 1 to 3")
        stage.look("schema")
        page.type("jj", "Enter")
        page.sees("Changes from version 1 to 2")
        assert changes(page) == ['-"type":"int"', '+"type":"long"']

        page.open(stage.url + "#messages?topic=visits")
        page.choose("Produce")
        page.sees("--schema=visits-value --schema-version 3")
        page.type('"k"', "Tab", f'{{"id": {2**53 + 1}, "note": "<b>"', "Enter")
        page.sees("does not fit visits-value")
        page.wait("document.querySelector('dialog .bad').getBoundingClientRect().top < innerHeight")
        stage.look("produce-with-schema")
        page.type("}", "Enter")
        page.sees("visits / 0 / 0", "Avro, schema 4", f'"id": {2**53 + 1}', '"note": "<b>"')
        with stage.consumer("reader") as consumer:
            consumer.assign([TopicPartition("visits", 0, 0)])
            stored = consumer.poll(20)
        assert stored.key() == b"\0\0\0\0\5\2k"
        assert stored.value() == b"\0\0\0\0\4\x82" + b"\x80" * 6 + b"\x20\2\6<b>"
        page.type("u")
        page.choose("Produce")
        page.sees("Write the value as")
        page.type("Tab", '{"id":21}', "Tab", "Tab", "Tab", "P")
        page.choose("Produce")
        page.sees("visits / 0 / 1", "Value no schema")

        stage.produce("visits", [b"\0\0\0\0\2\x2a"] + [b"\0\0\0\0\2\2"] * 200)
        page.open(stage.url + "#messages?topic=visits&search=$.id=21")
        search_to_the_end(page)
        page.sees("\n2 messages", 'no schema {"id":21}', '\t{"id":21}')
        stage.look("plain-among-schemas")


def schemas_stay_text_and_failures_are_explained(stage: Any, page: Any) -> None:
    markup = "<img src=x onerror=alert(1)>/?&#%"
    page.open(stage.url + "#schemas")
    page.sees("set console.schema.registry.url")
    with decoding_gateway(stage, page, {}) as gateway:
        register(gateway, markup, record({"name": "id", "type": "int", "doc": markup}))
        references = [{"name": "Visit", "subject": markup, "version": 1}]
        register(gateway, "all", '{"type":"array","items":"Visit"}', references=references)
        page.open(stage.url + "#schema?name=all")
        page.choose("Visit")
        page.sees(f'"doc": "{markup}"')
        assert page.value("document.querySelector('h1').textContent") == markup
        for fields, text in {"none": "no subject none", "all&version=9": "Version 9 not"}.items():
            page.open(f"{stage.url}#schema?name={fields}")
            page.sees(text)
        # The match is several steps away, and each key seems to name another schema.
        for n in range(3000):
            value = b"\0\0\0\0\1\0\x10" + (b"\1" if n else b"\x63")
            stage.producer.produce("payments", value, struct.pack(">q", n + 9 << 24), partition=1)
        stage.producer.flush()
        page.open(stage.url + "#messages?topic=payments&search=$.cents=99")
        search_to_the_end(page)
        page.sees("\n1 message", '"cents":"99"')
        gateway.kill()
        page.open(stage.url + "#messages?topic=payments&search=AAA")
        search_to_the_end(page)
        page.sees("Some messages were searched as stored bytes", "\n1 message")
        page.choose("Produce")
        page.sees("It is not known whether this topic has a schema")
        page.type("Tab", "plain", "Enter")
        page.wait("document.activeElement.type === 'checkbox'")
        page.type(" ", "Enter")
        page.sees("Value 5 B")
