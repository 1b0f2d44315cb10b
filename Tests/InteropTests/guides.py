"""Reads the commands of the README and the guides, and runs them as a reader would.

A page runs from top to bottom in one shell, in an empty directory:

- An `sh` block must succeed.
- In a `console` block, each command after "$ " must succeed and print the lines below it.
- A `properties`, `python` or `sql` block whose first line is a comment with only a file's name is
  saved under that name.
- `brokerd` runs in the background, as if in another terminal, and replaces the brokers before it.

A comment on the line above a block changes that:

- `<!-- not run: REASON -->` leaves it out.
- `<!-- output varies -->` compares only the headings of tables.
- `<!-- on each of three machines -->` runs it for nodes 1 to 3, at 10.0.0.1 to 10.0.0.3.

Every page has a network and a process table of its own. Its ports are free, it can reach nothing
else, and no process outlives it.
"""

import fcntl
import os
import re
import shlex
import socket
import struct
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Swift's runtime looks its threads up in /proc, so that must match the new process table.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]

_BLOCK = re.compile(
    r"^(?: *<!-- (?P<note>[^\n]*) -->\n)?(?P<indent> *)```(?P<language>\w*)\n"
    r"(?P<text>.*?)^(?P=indent)```$",
    re.MULTILINE | re.DOTALL,
)
_TABLE_HEADING = re.compile(r"[A-Z]+( +[A-Z]+)+")

_SHELL_FUNCTIONS = r"""
set -euo pipefail
brokers=()
ready=()
stop_brokers() {
    if [ "${#brokers[@]}" -gt 0 ]; then kill "${brokers[@]}"; wait "${brokers[@]}"; fi
    brokers=()
    ready=()
}
start_broker() {
    exec {output}< <(exec brokerd "$@" 2>>broker.log)
    brokers+=($!)
    ready+=("$output")
}
await_brokers() {
    for output in "${ready[@]}"; do
        read -r -u "$output" line && [[ "$line" == ready* ]] && continue
        find . -name broker.log -exec tail -n 3 {} +
        return 1
    done
}
brokerd() { stop_brokers; start_broker "$@"; await_brokers; }
three_machines() {
    stop_brokers
    for n in 1 2 3; do
        mkdir "machine-$n"
        find . -maxdepth 1 -name '*.pem' -exec cp {} "machine-$n" \;
        sed -e "s,^node.id=1,node.id=$n," -e "s,//10.0.0.1:,//10.0.0.$n:,g" \
            -e 's,/var/lib/apus,data,' server.properties >"machine-$n/server.properties"
        # A stall of a busy machine must not move leaders between two commands.
        echo broker.session.timeout.ms=9000 >>"machine-$n/server.properties"
        cd "machine-$n"
        start_broker "${@:2}"
        cd ..
    done
    await_brokers
}
"""


@dataclass
class Block:
    """A fenced block. `line` is the number of its first line in the page."""

    language: str
    note: str
    line: int
    text: str

    @property
    def runs(self) -> bool:
        return self.language in ("sh", "console") and not self.note.startswith("not run: ")

    def commands(self) -> list[tuple[str, list[str] | None]]:
        """Each command, with the output that the page shows for it; None in an `sh` block."""
        lines = self.text.replace("\\\n", "").splitlines()
        if self.language == "sh":
            return [(line, None) for line in lines if line.strip()]
        found: list[tuple[str, list[str] | None]] = []
        shown: list[str] = []
        for line in lines if self.language == "console" else []:
            if line.startswith("$ "):
                shown = []
                found.append((line[2:], shown))
            else:
                shown.append(line)
        return found


def blocks(page: str) -> list[Block]:
    return [
        Block(
            match["language"],
            match["note"] or "",
            page.count("\n", 0, match.start("text")) + 1,
            re.sub(f"(?m)^{match['indent']}", "", match["text"]),
        )
        for match in _BLOCK.finditer(page)
    ]


def mentioned_commands(page: str) -> list[str]:
    """The commands of all blocks that a shell could take, and all inline code."""
    inline = re.findall(r"`([^`]+)`", _BLOCK.sub("", page))
    fenced = [command for block in blocks(page) for command, _ in block.commands()]
    return [" ".join(command.split()) for command in fenced + inline]


def can_isolate() -> bool:
    return subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode == 0


def follow(page: str, setup: str, directory: Path, programs: Path) -> None:
    """Runs `setup` and then the page, with `programs` first on PATH. Raises if the page is wrong."""
    script = [_SHELL_FUNCTIONS, "{", setup or ":", "} >.output-0 2>&1"]
    steps: list[tuple[str, list[str] | None, bool]] = [("the setup", None, False)]
    for block in blocks(page):
        name = re.match(r"(?:#|--) (\w+\.(?:properties|py|sql))\n", block.text)
        if block.language in ("properties", "python", "sql") and name:
            script.append(f"printf %s {shlex.quote(block.text)} >{name[1]}")
        for command, shown in block.commands() if block.runs else []:
            prefix = "three_machines " if block.note == "on each of three machines" else ""
            # With `eval`, a failure anywhere in an && list ends the script.
            script.append(f"eval {shlex.quote(prefix + command)} >.output-{len(steps)} 2>&1")
            steps.append((f"line {block.line}: {command}", shown, block.note == "output varies"))
    if len(steps) == 1:
        raise AssertionError("the page has no command to run")

    directory.mkdir()
    (directory / ".script").write_text("\n".join(script) + "\n")
    environment = {
        "PATH": os.pathsep.join([str(programs), os.environ["PATH"]]),
        "HOME": str(directory),
        "TMPDIR": str(directory),
    }
    result = subprocess.run(
        [*ISOLATED, sys.executable, __file__, "bash", ".script"],
        cwd=directory,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=900,
    )
    outputs = [directory / f".output-{number}" for number in range(len(steps))]
    printed = [path.read_text(errors="replace") for path in outputs if path.exists()]
    if result.returncode != 0:
        where = f"{steps[len(printed) - 1][0]}: {printed[-1]}" if printed else result.stderr
        raise AssertionError(f"exit code {result.returncode} from {where}")
    for (where, shown, varies), output in zip(steps, printed, strict=True):
        if shown is not None and not _matches(shown, output.splitlines(), varies):
            raise AssertionError(f"{where} printed {output!r}")


def _matches(shown: list[str], printed: list[str], varies: bool) -> bool:
    if not varies:
        return shown == printed
    rows = [line.split() for line in printed]
    return all(line.split() in rows for line in shown if _TABLE_HEADING.fullmatch(line))


def _raise_network() -> None:
    """Brings up the loopback interface of a new network, with three machines' addresses on it."""
    set_flags, set_address, up = 0x8914, 0x8916, 0x1
    with socket.socket() as control:
        fcntl.ioctl(control, set_flags, struct.pack("16sH22x", b"lo", up))
        for n in (1, 2, 3):
            address = socket.inet_aton(f"10.0.0.{n}")
            request = struct.pack("16sH2x4s16x", f"lo:{n}".encode(), socket.AF_INET, address)
            fcntl.ioctl(control, set_address, request)


if __name__ == "__main__":
    _raise_network()
    # Not exec: Python ignores SIGPIPE, and only subprocess restores it.
    sys.exit(subprocess.run(sys.argv[1:], check=False).returncode)
