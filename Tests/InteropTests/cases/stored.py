"""Brokers open what earlier releases stored in `Tests/Fixtures`. The Swift tests open the stores."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import guides
from harness import Context, Skip, case

SAMPLES = [
    "stored/3198177-node-clean",
    "stored/7b765c6-cluster-clean",
    "stored/7b765c6-secure-clean",
    "stored-5b104f76/5b104f76-share-clean",
    "stored-5b104f76/5b104f76-backup-clean",
    "stored-f39e622f/f39e622f-journal-kill",
    "stored-f39e622f/f39e622f-kept-clean",
    "stored-f39e622f/f39e622f-schemas-clean",
    "stored-f39e622f/f39e622f-tiered-clean",
    "stored-f39e622f/f39e622f-zookeeper-clean",
]


@case("stored: brokers serve everything that earlier releases stored", own_process=True)
def stored_data_opens(context: Context) -> None:
    if not guides.can_isolate():
        raise Skip("unshare cannot create a network namespace here")
    isolated = [*guides.ISOLATED, sys.executable, guides.__file__]
    checker = [sys.executable, Path(guides.__file__).with_name("stored.py")]

    def check(name: str) -> None:
        path = guides.ROOT / "Tests/Fixtures" / f"{name}.json"
        scratch = context.folder / f"stored-{path.stem}"
        command = [*isolated, *checker, context.brokerd, context.apus, path, scratch]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{path.stem}: {result.stderr[-2000:]}"

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(check, SAMPLES))
