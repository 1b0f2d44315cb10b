"""Runs the tests of connectors, a file a process and some at a time. `scripts/interop --connectors` calls it."""

import argparse
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).parent


def run(name, programs):
    """Returns how many of the file's tests have passed, failed and been skipped."""
    began = time.monotonic()
    command = [sys.executable, "-B", "-m", "unittest", name]
    done = subprocess.run(command, cwd=HERE, env={**os.environ, "APUS_BIN": programs}, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    total = sum(map(int, re.findall(r"^Ran (\d+) test", done.stdout, re.MULTILINE)))
    verdict = done.stdout.strip().rsplit("\n", 1)[-1]
    skipped = sum(map(int, re.findall(r"skipped=(\d+)", verdict)))
    failed = sum(map(int, re.findall(r"(?:failures|errors)=(\d+)", verdict))) or int(done.returncode != 0 or total == 0)
    print(done.stdout if failed else f"{name}: {verdict} in {time.monotonic() - began:.0f} s", flush=True)
    return max(total - failed - skipped, 0), failed, skipped


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokerd", type=Path, required=True, help="apus and gatewayd lie beside it")
    parser.add_argument("names", nargs="*", help="such as test_kills; default all")
    options = parser.parse_args()
    names = options.names or sorted(path.stem for path in HERE.glob("test_*.py"))
    with ThreadPoolExecutor(2) as pool:
        counts = list(pool.map(lambda name: run(name, str(options.brokerd.resolve().parent)), names))
    passed, failed, skipped = map(sum, zip(*counts))
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
