"""Brokers open what earlier releases stored in `shared/stored`. ApusTests opens the stores there."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import guides
from harness import Context, Skip, case


def descriptions() -> list[Path]:
    folders = (parent / "shared/stored" for parent in guides.ROOT.parents)
    folder = next((folder for folder in folders if folder.is_dir()), None)
    if folder is None:
        raise Skip("there is no shared/stored beside the repository")
    paths = sorted(folder.glob("*.json"))
    return [path for path in paths if "nodes" in json.loads(path.read_text())]


@case("stored: brokers serve everything that earlier releases stored", own_process=True)
def stored_data_opens(context: Context) -> None:
    paths = descriptions()
    assert paths, "shared/stored has no directory of a broker"
    if not guides.can_isolate():
        raise Skip("unshare cannot create a network namespace here")
    isolated = [*guides.ISOLATED, sys.executable, guides.__file__]
    checker = [sys.executable, Path(guides.__file__).with_name("stored.py"), context.brokerd]

    def check(path: Path) -> None:
        scratch = context.folder / f"stored-{path.stem}"
        command = [*isolated, *checker, path, scratch]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{path.stem}: {result.stderr[-2000:]}"

    with ThreadPoolExecutor(len(paths)) as pool:
        list(pool.map(check, paths))
