"""Faust counts a topic's records in a table, and prints each value with the count so far.

    faust_counter.py ADDRESS GROUP TOPIC
"""

import sys
from collections.abc import AsyncIterable

import faust

address, group, topic = sys.argv[1:]
brokers = [f"kafka://{broker}" for broker in address.split(",")]
# Its changelog would otherwise have one replica.
app = faust.App(group, broker=brokers, topic_partitions=1, topic_replication_factor=len(brokers), web_enabled=False)
counts = app.Table("counts", default=int)


@app.on_rebalance_complete.connect
async def hold_until_seek(app: faust.App, **_: object) -> None:
    """After a recovery Faust fetches before it seeks, and can drop those records. It resumes the flow itself."""
    app.consumer.stop_flow()


@app.agent(app.topic(topic, value_serializer="raw"))
async def count(values: AsyncIterable[bytes]) -> None:
    async for value in values:
        counts["all"] += 1
        print(value.decode(), counts["all"], flush=True)


faust.Worker(app, loglevel="info", logfile=sys.stderr, quiet=True, redirect_stdouts=False).execute_from_commandline()
