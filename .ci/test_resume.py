"""Tests make test-all in a repository whose suites only note that they have run."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

HERE = Path(__file__).parent
SUITES = ["one", "two", "three"]
RULES = """
one two three:
\t@echo $@ >>bin/ran
\t@if [ $@ = two ]; then eval "$$IN_TWO"; fi
"""
COMMIT = "git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m test"


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    for folder in "bin", ".ci":
        (tmp_path / folder).mkdir()
    shutil.copy(HERE / "resume", tmp_path / ".ci")
    (tmp_path / "Makefile").write_text((HERE / "../Makefile").read_text() + RULES)
    (tmp_path / ".gitignore").write_text("bin\n")
    subprocess.run(f"git init -q && git add . && {COMMIT}", shell=True, cwd=tmp_path, check=True)
    return tmp_path


def make_all(clone: Path, *arguments: str, in_two: str = "") -> tuple[bool, list[str]]:
    """Returns whether make test-all has passed, and the suites that it has run."""
    (clone / "bin/ran").write_text("")
    status = subprocess.call(
        ["make", "--old-file=build", "test-all", f"ALL_SUITES={' '.join(SUITES)}", *arguments],
        cwd=clone,
        env={"PATH": os.environ["PATH"], "IN_TWO": in_two},
        start_new_session=True,
    )
    return status == 0, (clone / "bin/ran").read_text().split()


def test_only_the_failed_suite_runs_again(clone: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert make_all(clone, in_two="echo the cause; false") == (False, SUITES)
    log = capfd.readouterr().out.partition("FAILED: see ")[2].split()[0]
    assert "the cause" in (clone / log).read_text()
    assert make_all(clone, "-j2") == (True, ["two"])
    assert make_all(clone) == (True, [])


def test_a_killed_run_continues(clone: Path) -> None:
    assert make_all(clone, in_two="kill -KILL 0") == (False, ["one", "two"])
    assert make_all(clone) == (True, ["two", "three"])


@pytest.mark.parametrize("change", [COMMIT, "echo >>Makefile", "touch new.go", "rm -rf .git"])
def test_a_pass_does_not_count_for_other_files(clone: Path, change: str) -> None:
    make_all(clone)
    subprocess.run(change, shell=True, cwd=clone, check=True)
    assert make_all(clone) == (True, SUITES)
    assert make_all(clone) == (True, [] if change == COMMIT else SUITES)


def test_a_change_during_a_suite_voids_its_pass(clone: Path) -> None:
    make_all(clone, in_two="touch new.go")
    (clone / "new.go").unlink()
    assert make_all(clone) == (True, ["two", "three"])


@pytest.mark.parametrize("argument", ["CLUSTERS=1", "--dry-run"])
def test_a_lesser_run_does_not_count(clone: Path, argument: str) -> None:
    make_all(clone, argument)
    assert make_all(clone) == (True, SUITES)
