"""go test for make test-all: after a failure, it repeats only what has not passed.

    ledger.py ARGUMENT...    takes the arguments of go test, with packages as ./FOLDER

A ledger lists what has passed in one command. It lies in $LEDGERS, a folder that .ci/resume.py
names after the suite's inputs, and its own name is a hash of the arguments and the environment.

A package that has passed does not run again. A package that has failed runs in full, because its
TestMain may check the process only after a success, so a test that seems to have passed may have
leaked a goroutine. The slow packages check this after a failure too, and print NO_LEAK. Only then
are their passed tests left out.
"""

import hashlib
import json
import os
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

from report import follow_go

NO_LEAK = "no goroutine has leaked\n"
WHOLE = "*"  # stands for all tests of a package


def find_ledger(arguments: list[str]) -> Path:
    # Each run of a suite has a copy of its own, and the shell sets _ to the last command.
    variables = sorted(i for i in os.environ.items() if i[0] not in ("_", "CLONE_VERSION"))
    described = json.dumps([arguments, variables])
    name = hashlib.sha256(described.replace(os.getcwd(), "").encode()).hexdigest()
    return Path(os.environ["LEDGERS"], name)


def read_ledger(ledger: Path) -> set[str]:
    """Returns the entries, without one that a kill has cut short."""
    return set(ledger.read_text().split("\n")[:-1]) if ledger.exists() else set()


def add_entries(ledger: Path, entries: Iterable[str]) -> None:
    with ledger.open("a") as file:
        file.writelines(f"{entry}\n" for entry in entries)


def note_passes(lines: Iterable[str], ledger: Path) -> Iterator[str]:
    """Passes on the lines of go test -json, and adds "PACKAGE TEST" to the ledger."""
    passed: defaultdict[str, list[str]] = defaultdict(list)
    checked = set()
    for line in lines:
        event = json.loads(line) if line.startswith("{") else {}
        package, test, action = event.get("Package", ""), event.get("Test", ""), event.get("Action")
        if event.get("Output") == NO_LEAK:
            checked.add(package)
        elif action == "pass" and not test:
            add_entries(ledger, [f"{package} {WHOLE}"])
        elif action == "pass" and "/" not in test:
            passed[package].append(f"{package} {test}")
        elif action == "fail" and not test and package in checked:
            add_entries(ledger, passed[package])
        yield line


def run_tests(arguments: list[str], ledger: Path) -> bool:
    with subprocess.Popen(
        ["go", "test", "-json", *arguments], stdout=subprocess.PIPE, text=True
    ) as go:
        results = list(follow_go(note_passes(go.stdout or (), ledger)))
    slowest = sorted((r for r in results if "/" not in r.name.split()[1]), key=lambda r: -r.seconds)
    for r in slowest[:25]:
        if r.seconds >= 10:
            print(f"{r.seconds:7.0f} s  {r.name}")
    return go.returncode == 0


def list_packages(patterns: list[str], arguments: list[str]) -> list[str]:
    """Returns import paths. Fails if the copy lacks a Go file there: go test would not notice."""
    for file in json.loads(Path(os.environ["LEDGERS"], "omitted.json").read_text()):
        for pattern in patterns:
            places = Path(file).parents if pattern.endswith("/...") else [Path(file).parent]
            if Path(pattern.removesuffix("/...")) in places:
                sys.exit(f"test {pattern}: the suite's line in .ci/inputs leaves out {file}")
    tags = arguments[arguments.index("-tags") :][:2] if "-tags" in arguments else []
    return subprocess.check_output(["go", "list", *tags, *patterns], text=True).split()


def main(arguments: list[str]) -> bool:
    ledger = find_ledger(arguments)
    entries = read_ledger(ledger)
    patterns = [a for a in arguments if a == "." or a.startswith("./")]
    if not patterns:
        sys.exit(f"test {arguments}: expected packages as ./FOLDER")
    at = arguments.index(patterns[0])
    before, after = arguments[:at], [a for a in arguments[at:] if a not in patterns]

    # -skip applies to all packages of a command, so those with different patterns run apart.
    packages: defaultdict[str, list[str]] = defaultdict(list)
    for package in list_packages(patterns, arguments):
        passed = sorted(e.split()[1] for e in entries if e.startswith(f"{package} "))
        if WHOLE not in passed:
            packages["|".join(f"^{test}$" for test in passed)].append(package)

    # go test follows only the last of two patterns, so the last one includes the command's own.
    words = [part for a in arguments for part in a.split("=", 1)]
    own = [words[i + 1] for i, word in enumerate(words) if word == "-skip"][-1:]
    outcomes = []
    for passed_tests, names in packages.items():
        skip = ["-skip=" + "|".join([passed_tests, *filter(None, own)])] if passed_tests else []
        outcomes.append(run_tests([*before, *names, *after, *skip], ledger))
    return all(outcomes)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
