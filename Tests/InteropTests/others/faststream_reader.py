"""FastStream prints each value of a topic.

    faststream_reader.py ADDRESS GROUP TOPIC
"""

import asyncio
import sys

from faststream import FastStream
from faststream.kafka import KafkaBroker

address, group, topic = sys.argv[1:]
broker = KafkaBroker(address.split(","))


@broker.subscriber(topic, group_id=group, auto_offset_reset="earliest")
async def show(value: bytes) -> None:
    print(value.decode(), flush=True)


asyncio.run(FastStream(broker).run())
