"""Tests report.py with the output of real runs of go test and pytest."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent
REPORT = [sys.executable, str(HERE / "report.py")]
TIERS = dict(re.findall(r"(?m)^(\w\S*) +(\w+)", (HERE / "suites").read_text()))
MAKEFILE = (HERE / "../Makefile").read_text()


def follow_go(folder: Path, tests: str) -> str:
    """Runs tests as the package `recommender/serving`, and returns what the report prints meanwhile."""
    (folder / "go.mod").write_text(
        "module github.com/ringleader-dev/ringleader/recommender/serving\n"
    )
    source = 'package p\nimport "testing"\nfunc TestGood(t *testing.T) { t.Log("quiet") }\n'
    (folder / "p_test.go").write_text(source + tests)
    go = ["go", "test", "-json", "-vet=off"]
    events = subprocess.run(go, cwd=folder, stdout=subprocess.PIPE, text=True, check=False).stdout
    return subprocess.check_output([*REPORT, "follow", folder], input=events, text=True)


def sum_up(folder: Path) -> tuple[int, str]:
    done = subprocess.run([*REPORT, "sum", folder], stdout=subprocess.PIPE, text=True, check=False)
    return done.returncode, done.stdout


@pytest.mark.parametrize(("reason", "status"), [("started by TestKilled", 0), ("no Landlock", 1)])
def test_accepts_only_expected_skips(tmp_path: Path, reason: str, status: int) -> None:
    follow_go(tmp_path, f'func TestChild(t *testing.T) {{ t.Log("a"); t.Skip("{reason}") }}')
    got, summary = sum_up(tmp_path)
    assert got == status
    assert summary.endswith(f"serving TestChild: {reason}\n1 passed, 0 failed, 1 skipped\n")


def test_prints_only_the_output_of_failures(tmp_path: Path) -> None:
    printed = follow_go(tmp_path, 'func TestBad(t *testing.T) { t.Error("wrong"); panic("worse") }')
    assert "wrong" in printed and "panic: worse" in printed and "quiet" not in printed
    status, summary = sum_up(tmp_path)
    assert status == 1 and "FAILED: recommender/serving TestBad" in summary


def test_a_test_has_passed_only_with_all_subtests(tmp_path: Path) -> None:
    half = 'func TestHalf(t *testing.T) { t.Run("slow", func(t *testing.T) { t.Skip() }) }\n'
    follow_go(tmp_path, half + "func TestBad(t *testing.T) { t.Fail() }")
    for package, pattern in {"./recommender/serving": "^(TestGood)$\n", "./other": "\n"}.items():
        assert subprocess.check_output([*REPORT, "passed", tmp_path, package], text=True) == pattern


def test_prints_errors_of_the_compiler(tmp_path: Path) -> None:
    assert "undefined: missing" in follow_go(tmp_path, "var _ = missing")
    assert sum_up(tmp_path)[0] == 1


def test_finds_a_module_that_pytest_skips(tmp_path: Path) -> None:
    (tmp_path / "test_good.py").write_text("def test_good(): pass")
    (tmp_path / "test_away.py").write_text("import pytest\npytest.importorskip('missing')")
    subprocess.run([sys.executable, "-m", "pytest", "--junitxml=r.xml"], cwd=tmp_path, check=True)
    status, summary = sum_up(tmp_path)
    assert status == 1 and "NOT EXPECTED" in summary and "test_away" in summary


@pytest.mark.parametrize(("status", "remark"), [(0, []), (1, ["FAILED"])])
def test_the_table_has_times_and_failures(tmp_path: Path, status: int, remark: list[str]) -> None:
    (tmp_path / "docs.time").write_text(f"7 9000 1\n{status}\n")
    done = subprocess.run([*REPORT, "times", tmp_path], capture_output=True, text=True, check=False)
    assert done.returncode == status
    assert done.stdout.splitlines()[1].split() == ["docs", "7", "9001", *remark]


@pytest.mark.parametrize(("outcome", "status"), [("pass", 0), ("skip", 1)])
def test_each_promise_must_have_passed(tmp_path: Path, outcome: str, status: int) -> None:
    first, *others = re.findall(r"(?m)^\w.*", (HERE / "promises").read_text())
    results = [[first, outcome, 0, ""], *([name, "pass", 0, ""] for name in others)]
    (tmp_path / "r.jsonl").write_text("\n".join(map(json.dumps, results)))
    assert subprocess.call([*REPORT, "promises", tmp_path]) == status


def list_parts() -> set[str]:
    parts = " ".join(re.findall(r"(?m)^ALL_SUITES [:+]=(.*)", MAKEFILE)).split()
    return set(parts) - {"test-numpy"}  # make test has it


def test_the_release_tier_has_the_parts_of_test_all() -> None:
    tier = {suite for suite, name in TIERS.items() if name != "change"}
    assert tier == list_parts() | {"test", "demo", "lint", "docs"}


def test_the_nightly_workflow_has_the_other_suites() -> None:
    workflow = (HERE / "../.github/workflows/nightly.yml").read_text()
    others = re.findall(r"(?m)^OTHER_SUITES :=(.*)", MAKEFILE)[0].split()
    assert re.findall(r"- make (\S+)", workflow) == others
