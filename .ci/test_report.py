"""Tests report.py with the output of real runs of go test and pytest."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent
REPORT = [sys.executable, str(HERE / "report.py")]
BUDGETS = dict(re.findall(r"(?m)^(\w\S*) +(\d+)", (HERE / "suites").read_text()))


def follow_go(folder: Path, tests: str) -> str:
    """Runs tests as the package `serving`, and returns what the report prints meanwhile."""
    (folder / "go.mod").write_text("module github.com/ringleader-dev/ringleader/serving\n")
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
    assert status == 1 and "FAILED: serving TestBad" in summary


def test_a_test_has_passed_only_with_all_subtests(tmp_path: Path) -> None:
    half = 'func TestHalf(t *testing.T) { t.Run("slow", func(t *testing.T) { t.Skip() }) }\n'
    follow_go(tmp_path, half + "func TestBad(t *testing.T) { t.Fail() }")
    for package, pattern in {"./serving": "^(TestGood)$\n", "./other": "\n"}.items():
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


@pytest.mark.parametrize(("status", "remark"), [(0, "over"), (1, "FAILED")])
def test_a_failure_counts_and_a_budget_does_not(tmp_path: Path, status: int, remark: str) -> None:
    (tmp_path / "docs.time").write_text(f"7 9000 1\n{status}\n")
    done = subprocess.run([*REPORT, "times", tmp_path], capture_output=True, text=True, check=False)
    assert done.returncode == status
    assert done.stdout.splitlines()[1].split() == ["docs", "7", "9001", BUDGETS["docs"], remark]


def test_the_workflow_has_each_suite_once() -> None:
    matrix = re.findall(
        r"suites:\n((?: +- .*\n)+)", (HERE / "../.github/workflows/ci.yml").read_text()
    )
    assert sorted(re.findall(r"\w\S*", matrix[0])) == sorted(BUDGETS)


def test_each_part_of_test_all_is_a_suite() -> None:
    parts = re.findall(r"(?m)^test-all:(.*)##", (HERE / "../Makefile").read_text())[0].split()
    assert set(parts) - BUDGETS.keys() == {"test-numpy"}  # make test has it
