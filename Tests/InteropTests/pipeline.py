"""Workers that copy one topic to another in transactions, each a process of its own."""

import subprocess
import sys
import time
from pathlib import Path

import clients.copier
from clients import confluent
from confluent_kafka import TopicPartition


def committed(address, topic, partitions=1) -> list:
    """The values that a consumer of committed records reads, partition by partition."""
    client = confluent.consumer(address, isolation_level="read_committed")
    try:
        found = [[] for _ in range(partitions)]
        places = [TopicPartition(topic, index, 0) for index in range(partitions)]
        ends = confluent.listed_ends(client, places)
        for message in confluent.read_to_end(client, places, least_ends=ends):
            found[message.partition()].append(message.value())
        return found
    finally:
        client.close()


class Pipeline:
    def __init__(self, address, source, target, partitions, workers, log):
        """`log` is a file that takes what the workers say."""
        self.address, self.source, self.target = address, source, target
        self.places = [TopicPartition(source, index) for index in range(partitions)]
        self.log = log
        self.workers = [self.start(number) for number in range(workers)]

    def start(self, number):
        program = [sys.executable, clients.copier.__file__]
        arguments = [self.address, self.source, self.target, str(number)]
        return subprocess.Popen([*program, *arguments], stderr=self.log)

    def restart_after_kill(self, number, away=0.0):
        self.workers[number].kill()
        self.workers[number].wait()
        time.sleep(away)
        self.workers[number] = self.start(number)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        for worker in self.workers:
            worker.kill()
            worker.wait()

    def finish(self, seconds=120):
        """Waits until all that is in the source has been copied."""
        client = confluent.consumer(self.address, group_id=self.target)
        try:
            ends = [client.get_watermark_offsets(place, 30)[1] for place in self.places]
            deadline = time.monotonic() + seconds
            while (done := [p.offset for p in client.committed(self.places, 30)]) != ends:
                if time.monotonic() > deadline:
                    raise AssertionError(f"copied up to {done}, the ends are {ends}")
                time.sleep(0.2)
        finally:
            client.close()
