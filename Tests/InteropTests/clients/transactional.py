"""Transactional producers of each client, all with the same calls."""

import asyncio

from confluent_kafka import KafkaException
from confluent_kafka import TopicPartition as ConfluentPartition

import aiokafka.errors
import kafka.errors
from aiokafka import TopicPartition as AIOPartition
from clients import aio_kafka, confluent, kafka_python
from kafka import TopicPartition as PythonPartition
from kafka.structs import OffsetAndMetadata


class Fenced(Exception):
    """Another producer has the same transactional id now."""


def settings(transactional_id, timeout_ms=60_000, **others) -> dict:
    """Without an id the producer is only idempotent, and has no transactions to begin or end."""
    if transactional_id is None:
        return dict(enable_idempotence=True, **others)
    return dict(transactional_id=transactional_id, transaction_timeout_ms=timeout_ms, **others)


class ConfluentTransactions:
    name = "confluent-kafka"

    def __init__(self, address, transactional_id, **options):
        self.address = address
        self.client = confluent.producer(address, **settings(transactional_id, **options))
        if transactional_id:
            self.client.init_transactions(60)

    def begin(self):
        self.client.begin_transaction()

    def send(self, topic, partition, value):
        self.client.produce(topic, value, partition=partition)

    def flush(self):
        if self.client.flush(60):
            raise AssertionError("not all was delivered in 60 s")

    def send_offset(self, topic, offset, group):
        consumer = confluent.consumer(self.address, group_id=group)
        try:
            position = [ConfluentPartition(topic, 0, offset)]
            self.client.send_offsets_to_transaction(position, consumer.consumer_group_metadata())
        finally:
            consumer.close()

    def commit(self):
        try:
            self.client.commit_transaction(60)
        except KafkaException as error:
            if error.args[0].fatal():
                raise Fenced from error
            raise

    def abort(self):
        self.client.abort_transaction(60)

    def close(self):
        # What it has not sent is of no use to anybody.
        self.client.purge()


class KafkaPythonTransactions:
    name = "kafka-python"

    def __init__(self, address, transactional_id, **options):
        self.client = kafka_python.producer(address, **settings(transactional_id, **options))
        if transactional_id:
            self.client.init_transactions()

    def begin(self):
        self.client.begin_transaction()

    def send(self, topic, partition, value):
        self.client.send(topic, value, partition=partition)

    def flush(self):
        self.client.flush(60)

    def send_offset(self, topic, offset, group):
        position = {PythonPartition(topic, 0): OffsetAndMetadata(offset, "", -1)}
        self.client.send_offsets_to_transaction(position, group)

    def commit(self):
        try:
            self.client.commit_transaction()
        except (kafka.errors.ProducerFencedError, kafka.errors.InvalidProducerEpochError) as error:
            raise Fenced from error

    def abort(self):
        self.client.abort_transaction()

    def close(self):
        self.client.close(timeout=1)


class AIOKafkaTransactions:
    name = "aiokafka"

    def __init__(self, address, transactional_id, **options):
        self.loop = asyncio.new_event_loop()

        async def start():
            client = aio_kafka.producer(address, **settings(transactional_id, **options))
            await client.start()
            return client

        self.client = self._run(start())

    def _run(self, work):
        return self.loop.run_until_complete(asyncio.wait_for(work, 60))

    def begin(self):
        self._run(self.client.begin_transaction())

    def send(self, topic, partition, value):
        self._run(self.client.send(topic, value, partition=partition))

    def flush(self):
        self._run(self.client.flush())

    def send_offset(self, topic, offset, group):
        self._run(self.client.send_offsets_to_transaction({AIOPartition(topic, 0): offset}, group))

    def commit(self):
        try:
            self._run(self.client.commit_transaction())
        except aiokafka.errors.ProducerFenced as error:
            raise Fenced from error

    def abort(self):
        self._run(self.client.abort_transaction())

    def close(self):
        self._run(self.client.stop())
        self.loop.close()


ALL = (ConfluentTransactions, KafkaPythonTransactions, AIOKafkaTransactions)
