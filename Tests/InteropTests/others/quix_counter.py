"""Quix Streams counts a topic's records in its state, and prints each value with the count so far.

    quix_counter.py ADDRESS GROUP TOPIC
"""

import sys

from quixstreams import Application, State


def count(value: str, state: State) -> None:
    state.set("all", state.get("all", 0) + 1)
    print(value, state.get("all"), flush=True)


address, group, topic = sys.argv[1:]
app = Application(address, consumer_group=group, auto_offset_reset="earliest")
app.dataframe(app.topic(topic, value_deserializer="str")).update(count, stateful=True)
app.run()
