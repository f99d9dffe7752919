"""A plugin for pytest in make test-all: it draws a sample, and leaves out what has passed.

With --draw, it keeps one of $SAMPLE_EVERY tests of each file, and all tests of planted faults.
With $LEDGERS, it keeps a ledger of the tests that have passed, as .ci/ledger.py does for Go.
"""

import os
import random
from collections import defaultdict
from pathlib import Path

import pytest
from ledger import add_entries, find_ledger, read_ledger


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--draw", action="store_true", help="run one of $SAMPLE_EVERY tests")


def pytest_configure(config: pytest.Config) -> None:
    if "LEDGERS" in os.environ:
        ledger = find_ledger(list(config.invocation_params.args))
        config.pluginmanager.register(Repetition(ledger))


def keep_items(config: pytest.Config, items: list[pytest.Item], kept: set[str]) -> None:
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in kept])
    items[:] = [item for item in items if item.nodeid in kept]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("draw"):
        return
    seed, every = os.environ.get("SAMPLE_SEED", "0"), int(os.environ.get("SAMPLE_EVERY", "1"))
    by_file: defaultdict[str, list[str]] = defaultdict(list)
    for item in items:
        by_file[item.nodeid.partition("::")[0]].append(item.nodeid)
    kept = {item.nodeid for item in items if "planted" in item.name}
    for file, names in by_file.items():
        random.Random(f"{seed} {file}").shuffle(names)
        kept.update(names[::every])
    keep_items(config, items, kept)


class Repetition:
    def __init__(self, ledger: Path) -> None:
        self.ledger, self.has_left_out = ledger, False
        self.outcomes: defaultdict[str, set[str]] = defaultdict(set)

    @pytest.hookimpl(trylast=True)  # the sample must not depend on what has passed
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        left = {item.nodeid for item in items} - read_ledger(self.ledger)
        self.has_left_out = len(left) < len(items)
        keep_items(config, items, left)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.outcomes[report.nodeid].add(report.outcome)
        if report.when == "teardown" and self.outcomes[report.nodeid] == {"passed"}:
            add_entries(self.ledger, [report.nodeid])

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self.has_left_out:
            session.exitstatus = pytest.ExitCode.OK
