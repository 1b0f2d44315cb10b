"""Brokers, `apus sql` and connectors open what earlier releases stored in `Tests/Fixtures`.

The Swift tests open the other stores.
"""

import shutil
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
    "stored-69a4fccd/69a4fccd-cluster-kill",
    "stored-69a4fccd/69a4fccd-tiered-clean",
    "stored-cc20e7f9/cc20e7f9-gap-cluster-kill",
    "stored-cc20e7f9/cc20e7f9-gap-node-clean",
]
# A word after the name is the last argument of `stored.py`.
SQL_SAMPLES = [
    "stored-69a4fccd/69a4fccd-sql-clean restored",
    "stored-69a4fccd/69a4fccd-sql-clean without-state",
    "stored-69a4fccd/69a4fccd-sql-clean",
    "stored-69a4fccd/69a4fccd-sql-kill without-state",
    "stored-69a4fccd/69a4fccd-sql-kill",
    "stored-69a4fccd/69a4fccd-store-clean",
    "stored-cc20e7f9/cc20e7f9-sql-clean restored",
    "stored-cc20e7f9/cc20e7f9-sql-clean without-state",
    "stored-cc20e7f9/cc20e7f9-sql-clean",
    "stored-cc20e7f9/cc20e7f9-store-kill",
]
CONNECTOR_SAMPLES = [
    "stored-cc20e7f9/cc20e7f9-connect-kill",
    "stored-cc20e7f9/cc20e7f9-connect-store-clean",
]


def check_samples(context: Context, samples: list[str], at_once: int) -> None:
    if not guides.can_isolate():
        raise Skip("unshare cannot create a network namespace here")
    isolated = [*guides.ISOLATED, sys.executable, guides.__file__]
    checker = [sys.executable, Path(guides.__file__).with_name("stored.py")]

    def check(sample: str) -> None:
        name, *variant = sample.split()
        path = guides.ROOT / "Tests/Fixtures" / f"{name}.json"
        scratch = context.folder / "-".join(["stored", path.stem, *variant])
        command = [*isolated, *checker, context.brokerd, context.apus, path, scratch, *variant]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{sample}: {result.stderr[-2000:]}"

    with ThreadPoolExecutor(at_once) as pool:
        list(pool.map(check, samples))


@case("stored: brokers serve everything that earlier releases stored", own_process=True)
def stored_data_opens(context: Context) -> None:
    check_samples(context, SAMPLES, at_once=5)


@case("stored: persistent queries of earlier releases go on", seconds=450, own_process=True)
def stored_queries_go_on(context: Context) -> None:
    check_samples(context, SQL_SAMPLES, at_once=3)


@case("stored connectors of earlier releases go on", seconds=300, own_process=True)
def stored_connectors_go_on(context: Context) -> None:
    if not shutil.which("minio"):
        raise Skip("minio is not on PATH; scripts/interop installs it with micromamba")
    check_samples(context, CONNECTOR_SAMPLES, at_once=2)
