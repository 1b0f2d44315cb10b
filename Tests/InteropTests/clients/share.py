"""confluent-kafka's ShareConsumer, and the requests for share groups that its admin client lacks."""

import wire
from confluent_kafka import ShareConsumer, TopicPartition
from confluent_kafka.admin import NewTopic
from definitions import API, errors

from clients import confluent
from clients.admin import confluent_admin, settle

GROUP_RESOURCE = 32
#: A member's first assignment is empty, so it waits for one heartbeat interval.
BROKER_SETTINGS = {
    "group.share.min.heartbeat.interval.ms": 200,
    "group.share.heartbeat.interval.ms": 200,
    "group.share.assignment.interval.ms": 0,
    "group.share.min.record.lock.duration.ms": 1000,
    "offsets.topic.num.partitions": 3,
    "share.coordinator.state.topic.num.partitions": 3,
}


def share_consumer(address: str, group: str, topic: str, most: int = 500) -> ShareConsumer:
    """It acknowledges explicitly, and asks for `most` records at a time."""
    client = ShareConsumer(
        {
            "bootstrap.servers": address,
            "group.id": group,
            "share.acknowledgement.mode": "explicit",
            "max.poll.records": most,
            "fetch.wait.max.ms": 100,
            **confluent.QUIET,
        }
    )
    client.subscribe([topic])
    return client


def configure(address: str, group: str, settings: dict[str, object]) -> None:
    """Sets these settings of a group, which also starts at the earliest offset."""
    settings = {"share.auto.offset.reset": "earliest"} | settings
    configs = [{"name": name, "value": str(value)} for name, value in settings.items()]
    resource = {"resourceType": GROUP_RESOURCE, "resourceName": group, "configs": configs}
    with wire.Connection(address) as connection:
        response = API("IncrementalAlterConfigs", 1).ask(connection, {"resources": [resource]})
    assert not errors(response), response


def lags(addresses: str, group: str) -> list[int] | None:
    """Of the partitions of the group's one topic; None unless one of the brokers knows them."""
    request = {"groups": [{"groupId": group, "topics": None}]}
    for address in addresses.split(","):
        with wire.Connection(address) as connection:
            response = API("DescribeShareGroupOffsets", 1).ask(connection, request)
        if not errors(response):
            topics = response["groups"][0]["topics"]
            return [partition["lag"] for topic in topics for partition in topic["partitions"]]
    return None


def create_dead_letter_topic(address: str, topic: str, replicas: int = 1) -> None:
    settings = {"errors.deadletterqueue.group.enable": "true", "min.insync.replicas": "2"}
    admin = confluent_admin(address)
    settle(admin.create_topics([NewTopic(topic, 1, replicas, config=settings)]))


def dead_letters(address: str, topic: str) -> list[dict[str, str | bytes | None]]:
    """The headers of each letter, without their prefix, and its `value`."""
    client = confluent.consumer(address)
    try:
        return [
            {name.removeprefix("__dlq.errors."): text.decode() for name, text in letter.headers()}
            | {"value": letter.value()}
            for letter in confluent.read_to_end(client, [TopicPartition(topic, 0, 0)])
        ]
    finally:
        client.close()
