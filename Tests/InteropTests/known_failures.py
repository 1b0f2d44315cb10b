"""The cells of accidents.py that are known to fail. The compatibility page lists each of them."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class KnownFailure:
    column: str
    #: It must match the whole fault, which begins with the program's group. Any other fault of that cell fails the run.
    pattern: str
    is_as_on_kafka: bool
    note: str


KNOWN = [
    KnownFailure(
        "created-again",
        r"quix-moves has counted 10 of 30 records",
        True,
        "An instance without its files ignores the changelog, whose input offsets are now ahead of the group's. It starts with an empty state.",
    ),
    KnownFailure(
        "created-again",
        r"faust-stays has not read 10 records, first record-20 afterwards",
        True,
        "A running worker that has not seen the topic missing drops records until it reaches its old offset. Restart it.",
    ),
    KnownFailure(
        "created-again",
        r"(confluent-kafka|kcat)-stays has committed -1001 of 10 in \S+ afterwards",
        True,
        "A running consumer reads the new records, but commits none below its old offset.",
    ),
    KnownFailure(
        "restore",
        r"quix-moves has counted 30 of 40 records",
        False,
        "If records had been deleted from the input, the restore lowers its offsets, but not those in the changelog's headers. "
        "An instance without its files then ignores the latest changes of its state, and gives no warning. Keep its state directory.",
    ),
    KnownFailure(
        "lost-disk",
        r"quix-returns refuses to start: \S*InvalidStoreChangelogOffset: .*",
        True,
        "An instance that restarts with a state that is newer than its changelog refuses it, until the next record or until you clear it.",
    ),
    KnownFailure(
        "lost-disk",
        r"lag-returns has a lag of [1-9]000010 with 20 unread records",
        False,
        "The lag includes the gap that follows a known loss, a million offsets or more, until the group reads the next record.",
    ),
]


def known_failure(column: str, fault: str) -> KnownFailure | None:
    return next((known for known in KNOWN if known.column == column and re.fullmatch(known.pattern, fault)), None)
