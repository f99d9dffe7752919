"""Reads the results of the tests in .ci/run.

    go test -json ... | report.py follow FOLDER    prints what go test prints, and keeps the results
    report.py sum FOLDER                           prints the slowest and the skipped tests
    report.py times FOLDER                         prints each suite's time
    report.py passed FOLDER ./PACKAGE              prints a pattern for tests that have passed
    report.py promised PACKAGE                     prints a pattern for its tests in the file promises
    report.py promises FOLDER                      fails unless all tests of that file have passed

sum also reads pytest's JUnit files in FOLDER. It fails if a test has failed, or was skipped without
a line in the file expected-skips.
"""

import json
import re
import sys
import uuid
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

MODULE = "github.com/ringleader-dev/ringleader/"
SLOWEST = 25


class Result(NamedTuple):
    name: str  # the package and the test
    outcome: str  # pass, fail or skip
    seconds: float
    reason: str  # of a skip


def follow_go(lines: Iterable[str]) -> Iterator[Result]:
    """Yields the results of go test -json. Prints the output of packages and of failed tests."""
    outputs: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for line in lines:
        if not line.startswith("{"):
            print(line, end="")
            continue
        event = json.loads(line)
        package, test, action = event.get("Package", ""), event.get("Test", ""), event["Action"]
        if action == "build-output":
            print(event["Output"], end="")
        elif action == "output" and not event["Output"].startswith(("=== ", "PASS\n", "?  ")):
            outputs[package, test].append(event["Output"])
        elif action in ("pass", "fail", "skip") and test:
            output = outputs.pop((package, test), [])
            if action == "fail":
                print(*output, sep="", end="")
            said = [text.strip() for text in output if not text.lstrip().startswith("--- ")]
            reason = re.sub(r"^\w+\.go:\d+: ", "", said[-1]) if action == "skip" and said else ""
            name = f"{package.removeprefix(MODULE)} {test}"
            yield Result(name, action, event.get("Elapsed", 0), reason)
        elif action in ("pass", "fail", "skip"):
            # After a crash or a timeout, tests that have not ended have the output.
            for key in [key for key in outputs if key[0] == package]:
                print(*outputs.pop(key), sep="", end="", flush=True)


def read_junit(file: Path) -> Iterator[Result]:
    for case in ElementTree.parse(file).iter("testcase"):
        outcome, reason = "pass", ""
        if (skipped := case.find("skipped")) is not None:
            outcome, reason = "skip", skipped.get("message", "")
        if case.find("failure") is not None or case.find("error") is not None:
            outcome = "fail"
        name = f"{case.get('classname')} {case.get('name')}"
        yield Result(name, outcome, float(case.get("time", 0)), reason)


def sum_up(results: list[Result], expected: list[str]) -> bool:
    """Prints the summary, and tells whether all is well. expected has patterns of skips."""
    print("The slowest tests, in seconds:")
    whole = [r for r in results if "/" not in r.name.partition(" ")[2]]
    for r in sorted(whole, key=lambda r: -r.seconds)[:SLOWEST]:
        print(f"{r.seconds:7.1f}  {r.name}")

    passed = {r.name for r in results if r.outcome == "pass"}
    failed = {r.name for r in results if r.outcome == "fail"}
    # A test that one suite skips and another one runs is not left out.
    ran = passed | failed
    reasons: defaultdict[str, set[str]] = defaultdict(set)
    for r in results:
        if r.outcome == "skip" and r.name not in ran:
            reasons[r.name].add(r.reason)
    print("Skipped tests:")
    unexpected = 0
    for name, all_reasons in sorted(reasons.items()):
        # make test skips a slow test before it comes to its own reason.
        known = [r for r in all_reasons if any(re.match(p, f"{name}: {r}") for p in expected)]
        unexpected += not known
        print(
            f"  {'' if known else 'NOT EXPECTED: '}{name}: {'; '.join(sorted(known or all_reasons))}"
        )
    for name in sorted(failed):
        print(f"FAILED: {name}")
    print(f"{len(passed - failed)} passed, {len(failed)} failed, {len(reasons)} skipped")
    return bool(passed) and not failed and not unexpected


def find_passed(results: list[Result], package: str) -> list[str]:
    """Returns the tests of a package that have passed with all their subtests."""
    outcomes: defaultdict[str, set[str]] = defaultdict(set)
    for r in results:
        where, _, test = r.name.partition(" ")
        if where == package:
            outcomes[test.partition("/")[0]].add(r.outcome)
    return sorted(test for test, seen in outcomes.items() if seen == {"pass"})


def read_lines(name: str) -> list[str]:
    """Returns a file of this folder without its comments."""
    lines = Path(__file__).with_name(name).read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def print_times(folder: Path) -> bool:
    """Prints a row for each suite that has run, and tells whether all have passed."""
    print(f"{'suite':18}{'seconds':>8}{'CPU':>8}")
    used, statuses = 0, []
    for suite, *_ in map(str.split, read_lines("suites")):
        if (file := folder / f"{suite}.time").exists():
            # The shell may have reported a signal before these numbers.
            seconds, user, system, status = map(int, file.read_text().split()[-4:])
            print(f"{suite:18}{seconds:8}{user + system:8}{'  FAILED' * status}")
            used += user + system
            statuses.append(status)
    print(f"{'all':26}{used:8}")
    return bool(statuses) and not any(statuses)


def match_promised(package: str) -> str:
    """Returns a pattern for go test -run, which splits it at | first and then at /."""
    tests = [test for where, test in map(str.split, read_lines("promises")) if where == package]
    return "|".join("/".join(f"^{part}$" for part in test.split("/")) for test in tests)


def check_promises(results: list[Result]) -> bool:
    passed = {r.name for r in results if r.outcome == "pass"}
    missing = [name for name in read_lines("promises") if name not in passed]
    for name in missing:
        print(f"FAILED: .ci/promises lists {name}, which has not passed")
    return not missing


def main(command: str, place: str, package: str = "") -> bool:
    if command == "promised":
        print(match_promised(place))
        return True
    folder = Path(place)
    if command == "times":
        return print_times(folder)
    if command == "follow":
        # Another suite may read the folder meanwhile, so the file appears complete.
        partial = folder / f"{uuid.uuid4()}.partial"
        partial.write_text("".join(json.dumps(result) + "\n" for result in follow_go(sys.stdin)))
        partial.rename(partial.with_suffix(".jsonl"))
        return True
    kept = [line for file in folder.glob("*.jsonl") for line in file.read_text().splitlines()]
    results = [Result(*json.loads(line)) for line in kept]
    if command == "passed":
        tests = find_passed(results, package.removeprefix("./"))
        print(f"^({'|'.join(tests)})$" if tests else "")
        return True
    if command == "promises":
        return check_promises(results)
    results += [result for file in folder.glob("*.xml") for result in read_junit(file)]
    return sum_up(results, read_lines("expected-skips"))


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)
