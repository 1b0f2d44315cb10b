#!/usr/bin/env python3
"""Kills `apus sql --run` at work, and compares the results with finite queries and with a model.

    apus dev -- python3 Tests/Query/Oracle/persistent_agrees.py APUS SEED SECONDS [cluster | store]

It kills two instances on the broker, and then one process on a store. Each gets SECONDS, and more until three
kills have hit. A kill has hit if the results have grown since the last batch of records, and are still incomplete
after the kill. Delays adapt to the machine's speed, so a seed repeats the records but not the exact moments.
"""

import json
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from shop import QUERIES, Row, Shop

PATIENCE = 240
HITS = 3
# Without HAVING, the rows and the counts that come from streams only grow, so they measure progress.
GROWING = {
    name: query.kind == "TABLE" for name, query in QUERIES.items()
    if "HAVING" not in query.rest and not query.reads_table}


def apus(*arguments: str, given: str = "") -> str:
    result = subprocess.run(
        [sys.argv[1], *arguments], input=given, encoding="utf-8", capture_output=True, timeout=PATIENCE, check=False)
    assert result.returncode == 0, f"apus {' '.join(arguments)} ended with {result.returncode}: {result.stderr}"
    return result.stdout


def difference(found: list[Row], expected: list[Row]) -> str:
    """Empty if both have the same rows, each as often."""
    ours, theirs = (Counter(json.dumps(row, sort_keys=True) for row in rows) for rows in (found, expected))
    return "".join(
        f"\n  {rows.total()} {what}, such as {min(rows)}"
        for what, rows in (("missing", theirs - ours), ("too many", ours - theirs)) if rows)


class Trial:
    """The queries on one back end, and the processes that run them."""

    name: str
    batch_size: int

    def __init__(self, seed: int, folder: Path, options: list[str]) -> None:
        self.folder, self.options = folder, options
        self.shop, self.chance = Shop(seed), random.Random(f"kills {seed}")
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.kills = self.hits = self.goal = 0
        self.longest_delay = 0.1
        self.has_passed = False
        self.file = folder / "shop.sql"
        self.file.write_text(self.shop.definitions())
        apus("sql", *options, "--file", str(self.file))

    def write(self, source: str, rows: list[Row]) -> None:
        raise NotImplementedError

    def torment(self, until: float) -> None:
        """Feeds and kills processes. None runs afterwards."""
        raise NotImplementedError

    def select(self, text: str) -> list[Row]:
        lines = apus("sql", *self.options, "--json", text).splitlines()
        return [{name.lower(): value for name, value in json.loads(line).items()} for line in lines]

    def feed(self) -> None:
        batch = self.shop.batch(self.batch_size)
        results = self.shop.results()
        self.goal = sum(row.get("n", 1) for name in GROWING for row in results[name])
        for source, rows in batch.items():
            self.write(source, rows)

    def progress(self) -> int:
        text = ";".join(
            f"SELECT {'SUM(n)' if is_table else 'COUNT(*)'} AS done FROM {name}" for name, is_table in GROWING.items())
        return sum(row["done"] or 0 for row in self.select(text))

    def start(self, instance: str, *options: str) -> None:
        with (self.folder / f"{instance}.log").open("a") as log:
            self.running[instance] = subprocess.Popen(
                [sys.argv[1], "sql", "--run", str(self.file), *self.options, *options],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill_soon(self, instance: str) -> None:
        time.sleep(self.chance.random() * self.longest_delay)
        process = self.running.pop(instance)
        process.kill()
        assert process.wait() == -signal.SIGKILL, f"{instance} ended by itself with {process.returncode}"
        self.kills += 1

    def judge_kill(self, before: int) -> int:
        """Counts a hit, and adapts the delay so that kills spread over all of the work. Returns the progress."""
        after = self.progress()
        self.hits += before < after < self.goal
        factor = 0.5 if after >= self.goal else 1.2 if after > before else 2
        self.longest_delay = min(self.longest_delay * factor, 20)
        return after

    def goes_on(self, until: float) -> bool:
        if self.hits >= HITS:
            return time.monotonic() < until
        assert time.monotonic() < until + PATIENCE, f"{self.hits} of {self.kills} kills hit{self.differences()}"
        return True

    def wait(self, what: str, condition: Callable[[], bool], seconds: float = PATIENCE) -> None:
        deadline = time.monotonic() + seconds
        while not condition():
            for instance, process in self.running.items():
                assert process.poll() is None, f"{instance} ended by itself with {process.returncode}"
            assert time.monotonic() < deadline, f"no {what} after {seconds} s{self.differences()}"
            time.sleep(0.05)

    def differences(self) -> str:
        report = ""
        for name, expected in self.shop.results().items():
            assert expected, f"the model has no rows for {name}"
            for text in (f"SELECT * FROM {name}", QUERIES[name].finite):
                if text and (found := difference(self.select(text), expected)):
                    report += f"\n{text} differs from the model:{found}"
        return report

    def finish(self) -> None:
        self.feed()
        apus("sql", "--run", str(self.file), "--until-end", *self.options)
        # A transaction's markers can follow the response to its commit.
        self.wait("agreement", lambda: not self.differences(), seconds=20)
        self.has_passed = True
        print(
            f"{self.name}, seed {sys.argv[2]}: {len(QUERIES)} persistent queries agree on "
            f"{sum(map(len, self.shop.rows.values()))} records; {self.hits} of {self.kills} kills hit work")

    def close(self) -> None:
        for process in self.running.values():
            process.kill()
            process.wait()
        if not self.has_passed:
            for log in sorted(self.folder.glob("*.log")):
                print(f"{self.name}, seed {sys.argv[2]}: the end of {log.name}\n{log.read_text()[-3000:]}")


class ClusterTrial(Trial):
    name = "cluster"
    batch_size = 1000

    def __init__(self, seed: int, folder: Path) -> None:
        settings = folder / "client.properties"
        settings.write_text("session.timeout.ms=6000\nheartbeat.interval.ms=300\n")
        super().__init__(seed, folder, ["--command-config", str(settings)])

    def write(self, source: str, rows: list[Row]) -> None:
        lines = (json.dumps({"key": key, "value": json.dumps(dict(rest))}) for (_, key), *rest in map(dict.items, rows))
        apus("produce", source, "--from-json", given="\n".join(lines))

    def join(self, instance: str) -> None:
        """Starts an instance, at times with a copy of its state that is empty or old."""
        state = self.folder / f"{instance}-{self.chance.choice('aaab')}"
        self.start(instance, "--instance", instance, "--state-dir", str(state))

    def torment(self, until: float) -> None:
        instances, before = ["one", "two"], 0
        for instance in instances:
            self.join(instance)
        self.wait("first result", lambda: self.progress() > 0)
        while True:
            victims = self.chance.sample(instances, self.chance.choice([1, 1, 2]))
            self.kill_soon(victims[0])
            self.judge_kill(before)
            for victim in victims[1:]:
                self.kill_soon(victim)
            for victim in victims:
                self.join(victim)
            if self.chance.random() < 0.3:
                # Once more, while it starts or restores its state.
                self.kill_soon(victims[0])
                self.join(victims[0])
            self.feed()
            self.wait("complete results", lambda: self.progress() >= self.goal)
            if not self.goes_on(until):
                break
            before = self.goal
            self.feed()
        for process in self.running.values():
            process.terminate()
        for instance, process in self.running.items():
            code = process.wait(PATIENCE)
            assert code in (0, -signal.SIGTERM, 128 + signal.SIGTERM), f"{instance} stopped with {code}"
        self.running.clear()


class StoreTrial(Trial):
    name = "store"
    batch_size = 150

    def __init__(self, seed: int, folder: Path) -> None:
        super().__init__(seed, folder, ["--store", str(folder / "store")])

    def write(self, source: str, rows: list[Row]) -> None:
        lines = (f"INSERT INTO {source} ({', '.join(row)}) VALUES {tuple(row.values())!r};" for row in rows)
        apus("sql", *self.options, given="\n".join(lines))

    def torment(self, until: float) -> None:
        done = 0
        while self.goes_on(until):
            self.start("one")
            self.kill_soon("one")
            before, done = done, self.judge_kill(done)
            # A store has one writer, so records arrive between runs.
            if done > before:
                self.feed()


KINDS: dict[str, Callable[[int, Path], Trial]] = {"cluster": ClusterTrial, "store": StoreTrial}


def main() -> None:
    seed, seconds = int(sys.argv[2]), float(sys.argv[3])
    with ExitStack() as stack:
        trials = []
        for name in sys.argv[4:] or KINDS:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            trial = stack.enter_context(closing(KINDS[name](seed, folder)))
            for _ in range(3):
                trial.feed()
            trial.torment(time.monotonic() + seconds)
            trials.append(trial)
        # The cluster comes last, because its stopped instances stay in their groups until their sessions expire.
        for trial in reversed(trials):
            trial.finish()


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5) or not set(sys.argv[4:]) <= set(KINDS):
        sys.exit(__doc__)
    main()
