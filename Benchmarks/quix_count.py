"""The windowed count of the scenario `events-windows`, in Quix Streams, exactly once.

Arguments: SERVERS INPUT OUTPUT DIRECTORY RECORDS. Prints its processor seconds, without those of its imports,
and its peak kilobytes.
"""

import resource
import sys
import time
from typing import Any

from quixstreams import Application  # type: ignore[import-not-found,unused-ignore]


def main() -> None:
    servers, source, target, directory, records = sys.argv[1:]
    began = time.process_time()
    left = int(records)

    def processed(*_: Any) -> None:
        nonlocal left
        left -= 1
        if left == 0:
            app.stop()

    app = Application(
        broker_address=servers,
        consumer_group=target,
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        state_dir=directory,
        loglevel="WARNING",
        on_message_processed=processed,
    )
    frame = app.dataframe(app.topic(source, key_deserializer="bytes", value_deserializer="str"))
    # By partition, as in Apus: a key's window closes without a later record of that key.
    windows = frame.tumbling_window(duration_ms=60_000).count().final(closing_strategy="partition")
    output = app.topic(target, key_serializer="bytes", value_serializer="str")
    windows.apply(lambda window: str(window["value"])).to_topic(output)
    app.run()
    print(time.process_time() - began, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss)


if __name__ == "__main__":
    main()
