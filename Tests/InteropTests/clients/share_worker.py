"""One worker of a share group, as a process of its own, so that it can be killed.

    python -m clients.share_worker ADDRESS GROUP TOPIC FOLDER

Accepts most records, and releases or rejects a few. It keeps a journal in FOLDER, a JSON object a line, with times of
the machine's monotonic clock:

- `delivered` lists records as partition, offset, value and decision. It is written before they are acknowledged.
  `after` is a time before the request that fetched them.
- `confirmed` lists accepted records as partition and offset. `by` is a time after the broker's response.

So a killed worker has recorded every acceptance that it sent, and may have missed that the last ones were confirmed.
"""

import json
import os
import sys
import time
from pathlib import Path

from confluent_kafka import AcknowledgeType, KafkaException, Message

from clients.share import share_consumer


def decide(message: Message) -> AcknowledgeType:
    offset = message.offset()
    if offset % 211 == 5:
        return AcknowledgeType.REJECT
    if offset % 199 == 9 or (offset % 23 == 1 and message.delivery_count() == 1):
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def work(address: str, group: str, topic: str, folder: str) -> None:
    path = Path(folder) / f"{os.getpid()}-{time.monotonic_ns()}.jsonl"
    with path.open("w") as journal, share_consumer(address, group, topic, 50) as worker:
        # A poll that times out leaves its fetch under way, so it is the last poll with records that counts.
        after = time.monotonic()
        while True:
            began = time.monotonic()
            try:
                messages = [message for message in worker.poll(0.5) if message.error() is None]
            except KafkaException as error:
                print(error, file=sys.stderr, flush=True)
                if error.args[0].fatal():
                    raise
                continue
            if not messages:
                continue
            records = [
                (m.partition(), m.offset(), m.value().decode(), decide(m).name) for m in messages
            ]
            print(json.dumps({"delivered": records, "after": after}), file=journal, flush=True)
            after = began
            for message in messages:
                worker.acknowledge(message, decide(message))
            results = worker.commit_sync(10.0)
            good = {place.partition for place, error in results.items() if error is None}
            confirmed = [r[:2] for r in records if r[0] in good and r[3] == "ACCEPT"]
            line = json.dumps({"confirmed": confirmed, "by": time.monotonic()})
            print(line, file=journal, flush=True)


if __name__ == "__main__":
    work(*sys.argv[1:])
