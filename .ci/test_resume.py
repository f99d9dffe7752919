"""Tests make test-all in a repository whose suites only note that they have run."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import resume

HERE = Path(__file__).parent
PATH = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
SUITES = ["one", "two", "three"]
# The suites find the clone in $CLONE. What two does is no input, like the cause of a flaky test.
RULES = """
one two three:
\t@echo $@ >>$$CLONE/bin/ran
\t@echo $(SAMPLE_SEED) $(SAMPLE_EVERY) >$$CLONE/bin/$@.sample
\t@if [ $@ = two ]; then . $$CLONE/bin/in-two; fi
"""
FILES = {
    ".gitignore": "bin\n.cache\n",
    ".ci/inputs": "two\nthree docs/read.md\nwhole two trainer.py\n",
    "docs/read.md": "",
    "docs/other.md": "",
    "trainer.py": "",
}
COMMIT = "git -c user.name=test -c user.email=test@example.com commit -qa --allow-empty -m test"


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    for folder in "bin", ".ci", ".cache", "docs":
        (tmp_path / folder).mkdir()
    shutil.copy(HERE / "resume.py", tmp_path / ".ci")
    (tmp_path / "Makefile").write_text((HERE / "../Makefile").read_text() + RULES)
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    change(tmp_path, f"git init -q && git add . && {COMMIT}")
    return tmp_path


def change(clone: Path, command: str) -> None:
    subprocess.run(command, shell=True, cwd=clone, check=True)


def make_all(clone: Path, *arguments: str, in_two: str = "") -> tuple[bool, list[str]]:
    """Returns whether make test-all has passed, and the suites that it has run."""
    (clone / "bin/ran").write_text("")
    (clone / "bin/in-two").write_text(in_two)
    command = ["make", "--old-file=build", "--old-file=test-tools", "test-all"]
    status = subprocess.call(
        [*command, f"ALL_SUITES={' '.join(SUITES)}", *arguments],
        cwd=clone,
        env={"PATH": PATH, "CLONE": str(clone), "TMPDIR": str(clone / "bin")},
        start_new_session=True,
    )
    return status == 0, (clone / "bin/ran").read_text().split()


def read_sample(clone: Path) -> tuple[int, int]:
    seed, every = map(int, (clone / "bin/two.sample").read_text().split())
    return seed, every


def test_only_the_failed_suite_runs_again(clone: Path, capfd: pytest.CaptureFixture[str]) -> None:
    assert make_all(clone, in_two="echo the cause; false") == (False, SUITES)
    log = capfd.readouterr().out.partition("FAILED: see ")[2].split()[0]
    assert "the cause" in (clone / log).read_text()
    assert make_all(clone, "-j2") == (True, ["two"])
    assert make_all(clone) == (True, [])


def test_a_killed_run_continues(clone: Path) -> None:
    assert make_all(clone, in_two="kill -KILL 0") == (False, ["one", "two"])
    assert make_all(clone) == (True, ["two", "three"])


def test_a_pass_lasts_until_its_inputs_change(clone: Path) -> None:
    make_all(clone)
    for command, suites in (
        (COMMIT, []),
        ("echo >>docs/other.md", ["one"]),
        ("echo >>docs/read.md", ["one", "three"]),
        ("git checkout -q docs", []),
        ("touch untracked.c", SUITES),
        ("chmod +x untracked.c", SUITES),
        ("mv untracked.c renamed.c", SUITES),
    ):
        change(clone, command)
        assert make_all(clone) == (True, suites), command


def test_a_suite_cannot_read_what_is_no_input(clone: Path) -> None:
    assert make_all(clone, in_two="cat docs/read.md") == (False, SUITES)
    assert make_all(clone, in_two="cat trainer.py") == (True, ["two"])


def test_a_pass_does_not_cover_a_change_during_the_suite(clone: Path) -> None:
    edit = "echo edited >$CLONE/trainer.py; test ! -s trainer.py"
    assert make_all(clone, in_two=edit) == (True, SUITES)
    assert make_all(clone) == (True, ["one", "two"])


@pytest.mark.parametrize("argument", ["CLUSTERS=1", "UNHEARD_OF=1", "--dry-run"])
def test_a_lesser_run_does_not_count(clone: Path, argument: str) -> None:
    make_all(clone, argument)
    assert make_all(clone) == (True, SUITES)


def test_a_seed_stays_until_it_has_passed(clone: Path, capfd: pytest.CaptureFixture[str]) -> None:
    make_all(clone, in_two="false")
    failed = read_sample(clone)
    assert f"make two SAMPLE_SEED={failed[0]} " in capfd.readouterr().out
    change(clone, f"echo >>Makefile && {COMMIT}")
    make_all(clone)
    assert read_sample(clone) == failed
    change(clone, "echo >>Makefile")
    make_all(clone)
    commit = resume.read_output("git", "rev-parse", "HEAD", folder=clone)
    assert read_sample(clone)[0] == int(commit, 16) % 999_999 + 1


def test_a_suite_is_whole_until_it_has_passed_with_its_subject(clone: Path) -> None:
    for file, in_two, every in (
        ("Makefile", "false", 1),
        ("Makefile", "", 1),
        ("Makefile", "false", 4),
        ("trainer.py", "", 1),
        ("Makefile", "", 4),
    ):
        change(clone, f"echo >>{file}")
        assert "two" in make_all(clone, in_two=in_two)[1]
        assert read_sample(clone)[1] == every


def test_a_line_of_inputs_must_match_files(clone: Path) -> None:
    make_all(clone)
    change(clone, "git mv trainer.py moved.py")
    assert make_all(clone) == (False, ["one"])


def test_packages_bring_what_they_import(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    needed = {
        "a/a.go": "package a",
        "a/a_test.go": 'package a_test; import _ "m/b"',
        "b/b.go": "package b",
        "b/gpu.go": '//go:build cuda\n\npackage b; import _ "m/c"',
        "c/c.go": 'package c\nimport "embed"\n//go:embed static\nvar Static embed.FS',
        "c/static/README.md": "",
    }
    files = needed | {"go.mod": "module m", "b/b_test.go": "package b", "d/d.go": "package d"}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.chdir(tmp_path)
    assert resume.select_files(["./a"], set(files)) == set(needed)
