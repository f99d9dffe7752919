"""Tests that a repeated command runs only what has not passed, with real go test and pytest."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent

# A test notes its name in the file ran, and fails if the file fails has that name.
GO_TESTS = """package NAME

import ("fmt"; "os"; "strings"; "testing")

func note(t *testing.T) {
	file, _ := os.OpenFile("../ran", os.O_APPEND|os.O_WRONLY, 0)
	fmt.Fprintln(file, "NAME." + t.Name())
	if fails, _ := os.ReadFile("../fails"); strings.Contains(string(fails), "NAME." + t.Name()) {
		t.Fail()
	}
}

func TestA(t *testing.T) { note(t) }
func TestB(t *testing.T) { t.Run("sub", func(*testing.T) {}); note(t) }
func TestSkipped(t *testing.T) { note(t) }

func TestMain(m *testing.M) {
	if m.Run() != 0 && "NAME" == "checked" {
		fmt.Println("no goroutine has leaked")
	}
}
"""
PYTHON_TESTS = """
import pathlib, pytest

@pytest.fixture(autouse=True)
def note(request):
    yield
    print(request.node.name, file=open("ran", "a"), flush=True)
    assert request.node.name not in pathlib.Path("fails").read_text()

@pytest.mark.parametrize("n", range(7))
def test_case(n): pass

def test_planted(): pass
"""
GO = [str(HERE / "ledger.py"), "-vet=off", "-count=1", "-skip", "TestSkipped", "./..."]
PYTEST = ["-m", "pytest", "-p", "pytest_ledger", "-q"]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name in "checked", "plain":
        (tmp_path / name).mkdir()
        (tmp_path / name / "a_test.go").write_text(GO_TESTS.replace("NAME", name))
    (tmp_path / "go.mod").write_text("module m\n")
    (tmp_path / "test_cases.py").write_text(PYTHON_TESTS)
    (tmp_path / "omitted.json").write_text("[]")
    return tmp_path


def run(folder: Path, command: list[str], fails: str = "", **more: str) -> tuple[bool, list[str]]:
    """Returns whether the command has passed, and the tests that it has run."""
    (folder / "ran").write_text("")
    (folder / "fails").write_text(fails)
    own = {"LEDGERS": str(folder), "PYTHONPATH": str(HERE), "PYTEST_ADDOPTS": ""}
    status = subprocess.call([sys.executable, *command], cwd=folder, env=os.environ | own | more)
    return status == 0, sorted((folder / "ran").read_text().split())


def test_go_repeats_what_has_not_passed(folder: Path) -> None:
    everything = ["checked.TestA", "checked.TestB", "plain.TestA", "plain.TestB"]
    assert run(folder, GO, "checked.TestB plain.TestA") == (False, everything)
    assert run(folder, GO, "checked.TestB") == (False, everything[1:])
    assert run(folder, GO) == (True, ["checked.TestB"])
    assert run(folder, GO) == (True, [])
    assert run(folder, GO, OTHER="setting") == (True, everything)


@pytest.mark.parametrize("pattern", ["./...", "./plain"])
def test_go_refuses_an_incomplete_package(folder: Path, pattern: str) -> None:
    (folder / "omitted.json").write_text('["plain/b_test.go"]')
    assert run(folder, [*GO[:-1], pattern]) == (False, [])


def test_pytest_repeats_what_has_not_passed(folder: Path) -> None:
    passed, everything = run(folder, PYTEST, "test_case[3]")
    assert (passed, len(everything)) == (False, 8)
    assert run(folder, PYTEST) == (True, ["test_case[3]"])
    assert run(folder, PYTEST) == (True, [])
    assert run(folder, [*PYTEST, "-k", "absent"]) == (False, [])


def test_pytest_draws_by_the_seed(folder: Path) -> None:
    def draw(seed: str, *more: str) -> list[str]:
        return run(folder, [*PYTEST, "--draw", *more], SAMPLE_SEED=seed, SAMPLE_EVERY="4")[1]

    drawn = draw("1")
    assert "test_planted" in drawn
    assert len(drawn) in (2, 3)
    assert draw("1") == []
    assert draw("1", "-v") == drawn != draw("2")
