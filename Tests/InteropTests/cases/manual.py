"""The commands in the README and the guides work. `guides.py` says how a page is run."""

import re
import shlex
import shutil
import subprocess
import sys
from functools import cache, partial
from pathlib import Path

import guides
from harness import Context, Skip, case

OPEN_TRANSACTION = """
import os
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": "127.0.0.1:9092", "transactional.id": "billing"})
producer.init_transactions()
producer.begin_transaction()
producer.produce("invoices", "never committed")
producer.flush()
os._exit(0)
"""
BROKER = "brokerd --override group.initial.rebalance.delay.ms=0"

# The pages that are run, and what each assumes to be there already. The runbook's procedures need
# broken clusters, so they have cases of their own.
PAGES = {
    "README.md": "",
    "docs/tutorials/three-nodes.md": f'python3() {{ {shlex.quote(sys.executable)} "$@"; }}',
    "docs/tutorials/failover.md": "",
    "docs/operating/install.md": "",
    "docs/operating/cluster.md": "",
    "docs/operating/balancing.md": BROKER,
    "docs/operating/storage.md": BROKER,
    "docs/operating/durability.md": BROKER,
    "docs/operating/transactions.md": (
        f"{BROKER}\n{shlex.join([sys.executable, '-c', OPEN_TRANSACTION])}"
    ),
    "docs/operating/share-groups.md": BROKER,
    "docs/operating/security.md": "",
    "docs/operating/audit.md": BROKER,
    "docs/operating/monitoring.md": "",
    "docs/operating/load.md": BROKER,
    "docs/reference/command-line.md": BROKER,
    "docs/library/sql.md": BROKER,
    "docs/operating/cluster-backups.md": BROKER,
    "docs/operating/tiered-storage.md": "",
    "docs/operating/console.md": "",
    "docs/reference/compatibility.md": BROKER,
}


def programs(context: Context) -> Path:
    """A directory with the programs under test, side by side as they are installed."""
    directory = context.folder / "programs"
    if not directory.exists():
        directory.mkdir()
        for name, path in (("brokerd", context.brokerd), ("apus", context.apus)):
            (directory / name).symlink_to(Path(shutil.which(path) or path).resolve())
    return directory


def follow(context: Context, name: str, page: str, setup: str = "") -> None:
    if not guides.can_isolate():
        raise Skip("unshare cannot create a network namespace here")
    guides.follow(page, setup, context.folder / f"manual-{name}", programs(context))


def page_works(path: str, context: Context) -> None:
    follow(context, Path(path).stem, (guides.ROOT / path).read_text(), PAGES[path])


for path in PAGES:
    case(f"manual: the commands in {path} work", own_process=True)(partial(page_works, path))


@cache
def usage(*command: str) -> str:
    """What --help prints, or nothing if there is no such command."""
    result = subprocess.run([*command, "--help"], capture_output=True, text=True, check=False)
    return result.stdout if result.returncode == 0 else ""


def is_known(command: str, directory: Path) -> bool:
    """Whether the script, subcommand, flags or unit exist. Other programs' commands pass."""
    program, *words = re.split(r" (?:#|--|\||&&|>|<) ", command)[0].split()
    flags = [word.split("=")[0] for word in words if re.match(r"--\w", word)]
    if program == "systemctl" and len(words) > 1:
        return (guides.ROOT / "Packaging" / f"{words[-1]}.service").exists()
    if program.startswith("scripts/"):
        script = guides.ROOT / program
        if not script.is_file():
            return False
        # These hand their flags on to other programs.
        if program in ("scripts/run", "scripts/interop", "scripts/bench", "scripts/simulate"):
            flags = flags[:1] if program == "scripts/interop" else []
        text = script.read_text() + (guides.ROOT / "Tests/InteropTests/run.py").read_text()
    elif program == "brokerd":
        text = usage(str(directory / program))
    elif program == "apus" and words and words[0].islower() and words[0][0] != "-":
        text = usage(str(directory / program), words[0])
        subcommands = re.findall(rf"^usage: apus {words[0]} ([a-z-]+)", text, re.MULTILINE)
        named = words[1] if len(words) > 1 and words[1][0] != "-" else None
        if not text or (subcommands and named and named not in subcommands):
            return False
    else:
        return True
    return all(flag == "--help" or re.search(rf"{flag}(?![\w-])", text) for flag in flags)


@case("manual: commands that are not run name existing scripts and flags", own_process=True)
def mentioned_commands_exist(context: Context) -> None:
    unknown = []
    for path in [guides.ROOT / "README.md", *sorted(guides.ROOT.glob("docs/**/*.md"))]:
        page = path.read_text()
        run = set()
        if str(path.relative_to(guides.ROOT)) in PAGES:
            blocks = [block for block in guides.blocks(page) if block.runs]
            run = {" ".join(line.split()) for block in blocks for line, _ in block.commands()}
        for command in guides.mentioned_commands(page):
            if command and command not in run and not is_known(command, programs(context)):
                unknown.append(f"{path.name}: {command}")
    assert not unknown, "; ".join(unknown)


@case("manual: a page with a wrong command or wrong output fails", own_process=True)
def wrong_pages_fail(context: Context) -> None:
    for command in (
        "scripts/missing",
        "scripts/test --missing",
        "brokerd --missing",
        "apus missing",
        "apus topic missing",
        "apus topic list --missing",
        "systemctl enable --now missing",
    ):
        assert not is_known(command, programs(context)), f"accepted: {command}"
    pages = {
        "```sh\nfalse && true\ntrue\n```\n": "exit code 1 from line 2",
        "```sh\nbrokerd --override missing=1\n```\n": "exit code 1 from line 2",
        "```console\n$ echo one\ntwo\n```\n": "printed",
        "<!-- output varies -->\n```console\n$ echo A B\nA  C\n```\n": "printed",
        "<!-- not run: a reason -->\n```sh\ntrue\n```\n": "no command",
    }
    for number, (page, expected) in enumerate(pages.items()):
        try:
            follow(context, f"wrong-{number}", page)
        except AssertionError as error:
            assert expected in str(error), f"{page!r}: {error}"
        else:
            raise AssertionError(f"accepted: {page!r}")
