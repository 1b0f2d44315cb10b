"""Byte rates, as clients that want more measure them."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import wire
from clients import confluent
from confluent_kafka import TopicPartition
from definitions import API, errors
from harness import Context, case

CLIENT = "throttled"
#: They differ, so that one cannot stand in for the other.
QUOTAS = {"producer_byte_rate": 200_000, "consumer_byte_rate": 300_000}
VALUE = bytes(10_000)


def produce(address, topic, count, client_id) -> list:
    """When each record was acknowledged."""
    times = []
    producer = confluent.producer(address, client_id=client_id, batch_num_messages=1)

    def delivered(error, _):
        assert error is None, error
        times.append(time.monotonic())

    for _ in range(count):
        producer.produce(topic, VALUE, on_delivery=delivered)
    assert producer.flush(60) == 0
    return times


def consume(address, topic) -> list:
    """When each record came."""
    consumer = confluent.consumer(address, client_id=CLIENT, max_partition_fetch_bytes=1)
    records = confluent.read_to_end(consumer, [TopicPartition(topic, 0, 0)])
    times = [time.monotonic() for _ in records]
    consumer.close()
    return times


def rate(times) -> float:
    """Bytes a second. Leaves out the first quarter: a client may begin with a burst."""
    steady = times[len(times) // 4 :]
    return len(VALUE) / statistics.linear_regression(range(len(steady)), steady).slope


@case("a throttled producer and consumer stay within 10 % of their quotas", own_process=True)
def byte_rates(context: Context):
    seconds = 5 if context.short else 20
    written, read = (quota * seconds // len(VALUE) for quota in QUOTAS.values())
    entry = {
        "entity": [{"entityType": "client-id", "entityName": CLIENT}],
        "ops": [{"key": key, "value": quota} for key, quota in QUOTAS.items()],
    }
    with context.own_broker() as broker, ThreadPoolExecutor() as pool:
        with wire.Connection(broker.address) as connection:
            assert not errors(API("AlterClientQuotas", 1).ask(connection, {"entries": [entry]}))
        free = rate(produce(broker.address, "read", read, "other"))
        assert free > 2 * max(QUOTAS.values()), f"without a quota: {free:.0f} bytes a second"
        runs = [
            pool.submit(produce, broker.address, "written", written, CLIENT),
            pool.submit(consume, broker.address, "read"),
        ]
        for (key, quota), run in zip(QUOTAS.items(), runs):
            found = rate(run.result())
            assert abs(found / quota - 1) <= 0.1, f"{found:.0f} bytes a second at {key}={quota}"
