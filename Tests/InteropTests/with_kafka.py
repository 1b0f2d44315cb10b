#!/usr/bin/env python3
"""Runs the programs of an Apache Kafka distribution on Apus; scripts/with-kafka is the usual way to start it."""

import argparse
import sys
from pathlib import Path

import harness
from apache import connect, migration, mirror, standby, streams  # noqa: F401 (they add their cases)
from apache.distribution import KafkaContext


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/with-kafka", description=__doc__)
    parser.add_argument("kafka", type=Path, help="the distribution, with bin/ and libs/")
    parser.add_argument("programs", type=Path, help="the folder with brokerd and apus")
    parser.add_argument("--only", metavar="PATTERN", default="", help="cases whose name contains it")
    parser.add_argument("--keep", action="store_true", help="keep the files and logs of a failed case")
    parser.add_argument("--verbose", action="store_true", help="tracebacks")
    options = parser.parse_args()

    chosen = [case for case in harness.CASES if options.only in case.name]
    if not chosen:
        parser.error(f"no case has {options.only!r} in its name")
    with harness.scratch_folder(options.keep) as folder:
        context = KafkaContext(options.kafka, options.programs, folder)
        try:
            return harness.run(context, chosen, options.verbose)
        finally:
            if context.broker is not None:
                context.broker.__exit__()


if __name__ == "__main__":
    sys.exit(main())
