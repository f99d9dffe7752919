"""Runs the suites of make test-all, and remembers what has passed.

    resume.py run SUITE      runs a target of the Makefile, unless it has passed with these inputs
    resume.py sum SUITE...   prints each result and time, and fails unless all have passed

A pass is stored in .cache/passes under a key, which is a hash of the suite's files, the environment
and the machine. Tests read files that no import graph shows, so a list of inputs could silently
fall behind. Therefore the suite runs in a temporary copy that has only the hashed files, and with
only the hashed variables. If .ci/inputs lacks a file, the suite fails.

The key leaves out the commit, and so the version that the linker stamps into the binary and the
seed that is derived from the commit. A suite that has not passed keeps its seed, so that the next
commit cannot hide a failure by drawing other cases.

bin/test-all has each suite's log and last result, and the ledgers of .ci/ledger.py.
"""

import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

RECORDS, PASSES = Path("bin/test-all"), Path(".cache/passes")

# Variables of the terminal and of make, which suites do not get. Flags such as --ignore-errors
# must not turn a failure into a pass, and make also exports each variable of its command line.
DROPPED = re.compile(
    r"MAKE(FLAGS|LEVEL|OVERRIDES|_TERM\w+)|MFLAGS|(OLD)?PWD|SHLVL|_|(SSH_|TMUX|XDG_SESSION_)\w*|"
    r"STY|WINDOWID|COLUMNS|LINES|ALL_SUITES|CLONE_VERSION"
)

# Build results that the copy starts with. make checks them there as it does in the clone.
BUILT = "bin/ringleader", "program/python/ringleader_lane/step/*.so"
# Only one suite waits for the kernels, so the others may start while they are being compiled.
BUILT_FOR = {"test-cuda": ["worker/device/cuda/kernels/built/**/*"]}

DESCRIBE_MACHINE = """id -u; uname -rm; go version; go env CC CXX GOEXPERIMENT GOFLAGS GOWORK
gcc --version; g++ --version; python3 --version; dpkg-query --show || rpm -qa
grep -E '^(model name|flags|Features)' /proc/cpuinfo"""


class Result(NamedTuple):
    outcome: str  # passed, FAILED or unfinished
    key: str
    seed: str
    every: str  # the suite has drawn one of this many cases
    seconds: int = 0
    processor_seconds: int = 0  # unlike seconds, these hardly depend on what else runs


def read_output(*command: str, folder: Path = Path()) -> str:
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def hash_values(*values: object) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()


def hash_files(folder: Path, files: Iterable[str]) -> str:
    def describe(path: Path) -> tuple[int, str]:
        content = os.fsencode(path.readlink()) if path.is_symlink() else path.read_bytes()
        return path.lstat().st_mode & 0o170100, hashlib.sha256(content).hexdigest()

    return hash_values({file: describe(folder / file) for file in files})


def list_files() -> set[str]:
    """Returns the files of the clone that git does not ignore, whether committed or not."""
    listed = read_output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return {file for file in listed.split("\0") if os.path.lexists(file)}


def is_source(file: str) -> bool:
    return file.endswith(".go") and not file.endswith("_test.go")


def select_packages(patterns: list[str], files: set[str]) -> set[str]:
    """Returns the Go files of packages and of what they import, with any of our build tags."""
    template = "{{if and .Module .Module.Main}}{{.DepOnly}} {{.Dir}}{{end}}"
    imported, tested = set(), set()
    for tags in "", "cuda,lean":
        command = "go", "list", "-e", "-deps", "-test", "-tags", tags, "-f", template
        for line in filter(None, read_output(*command, *patterns).splitlines()):
            is_imported, _, place = line.partition(" ")
            folder = Path(place).relative_to(Path.cwd())
            imported.add(folder)
            if is_imported == "false":
                tested.add(folder)
    return {
        file
        for file in files
        if file.endswith(".go") and Path(file).parent in (imported if is_source(file) else tested)
    }


def select_embedded(selected: set[str], files: set[str]) -> set[str]:
    """Returns the files that the selected packages embed. A folder would silently lack them."""
    folders = sorted({f"./{Path(file).parent}" for file in selected if file.endswith(".go")})
    if not folders:
        return set()
    template = "{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}"
    listed = read_output("go", "list", "-e", "-f", template, *folders).splitlines()
    return files & {os.path.relpath(file) for file in listed if file}


def select_files(words: list[str], files: set[str]) -> set[str]:
    """Returns the files that the words of a line in .ci/inputs stand for."""
    packages = [word for word in words if word.startswith("./")]
    selected = select_packages(packages, files) if packages else set()
    for word in words:
        if word == "sources":
            selected |= set(filter(is_source, files))
            continue
        pattern = word[2:].removesuffix("/...") + "/*" if word in packages else word
        matches = {file for file in files if fnmatchcase(file, pattern)}
        if not matches:
            sys.exit(f"read .ci/inputs: {word} matches no file")
        if word not in packages:
            selected |= matches
    return selected | select_embedded(selected, files)


def find_inputs(suite: str, files: set[str]) -> tuple[set[str], set[str]]:
    """Returns the files of a suite, and those of its subject, if it has one."""
    inputs, subject = files, set()
    for line in Path(".ci/inputs").read_text().splitlines():
        name, *words = line.split() or [""]
        if name == suite:
            optional = re.compile(r"(?!(.*/)?testdata/)(docs/.*|.*\.(go|md))")
            inputs = {f for f in files if not optional.fullmatch(f)} | select_files(words, files)
        elif name == "whole" and suite in words[0].split(","):
            subject = select_files(words[1:], files)
    return inputs, subject & inputs


def describe_settings(environment: dict[str, str]) -> str:
    """Hashes the variables, and the programs and Python packages that ours point to."""
    programs = {}
    for name, value in environment.items():
        if name.startswith("RINGLEADER_") and os.path.isfile(value):
            packages = Path(value).parent.parent.glob("lib/python*/site-packages/*-info")
            status = os.stat(value)
            programs[name] = status.st_size, status.st_mtime_ns, sorted(p.name for p in packages)
    return hash_values(environment, programs)


def copy_inputs(suite: str, inputs: set[str], tree: Path) -> None:
    """Makes tree a repository that has the inputs, and shares the clone's cache and objects."""
    tree.chmod(0o755)  # tests run programs as the user nobody
    patterns = *BUILT, *BUILT_FOR.get(suite, ())
    built = [str(path) for pattern in patterns for path in Path().glob(pattern) if path.is_file()]
    for file in inputs.union(built):
        (tree / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(file, tree / file, follow_symlinks=False)
    (tree / ".cache").symlink_to(Path(".cache").resolve())
    read_output("git", "init", "--quiet", folder=tree)
    # scripts/released-build.sh compiles the last release from these objects.
    objects = Path(read_output("git", "rev-parse", "--git-path", "objects").strip()).resolve()
    (tree / ".git/objects/info/alternates").write_text(f"{objects}\n")
    read_output("git", "add", "--all", folder=tree)
    author = "-c", "user.name=suite", "-c", "user.email=suite@example.com"
    options = "--quiet", "--no-verify", "--no-gpg-sign", "--message=Inputs"
    read_output("git", *author, "commit", *options, folder=tree)


def read_result(file: Path) -> Result | None:
    return Result(**json.loads(file.read_text())) if file.exists() else None


def write_result(file: Path, result: Result) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_name(f"{file.name}.{os.getpid()}")
    partial.write_text(json.dumps(result._asdict()))
    partial.replace(file)


def derive_seed() -> str:
    return str(int(read_output("git", "rev-parse", "HEAD"), 16) % 999_999 + 1)


def run_make(suite: str, tree: Path, environment: dict[str, str]) -> bool:
    """Prints the output and keeps it in the suite's log."""
    ledger = "python3 .ci/ledger.py"
    command = "make", "--no-print-directory", suite
    environment = environment | {"GOTEST": ledger, "GOSWEEP": ledger}
    # With the version of the clone's binary, Go need not link it again.
    environment["CLONE_VERSION"] = os.environ.get("CLONE_VERSION", "")
    with (
        (RECORDS / f"{suite}.log").open("wb", buffering=0) as log,
        subprocess.Popen(
            command, cwd=tree, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as make,
    ):
        for line in make.stdout or ():
            log.write(line)
            sys.stdout.buffer.write(line)
            sys.stdout.flush()
    return make.returncode == 0


def run_suite(suite: str) -> None:
    """Returns also if the suite fails, so that make goes on with the others."""
    began, record = time.monotonic(), RECORDS / f"{suite}.json"
    environment = {k: v for k, v in os.environ.items() if not DROPPED.fullmatch(k)}
    settings, files = describe_settings(environment), list_files()
    machine = subprocess.run(DESCRIBE_MACHINE, shell=True, capture_output=True, check=False).stdout
    inputs, subject = find_inputs(suite, files)

    def compute_key(folder: Path) -> str:
        return hash_values(suite, settings, machine.hex(), hash_files(folder, inputs))

    if passed := read_result(PASSES / compute_key(Path())):
        print(f"=== make {suite} has already passed with these inputs")
        write_result(record, passed)
        return

    with tempfile.TemporaryDirectory(prefix="suite-", ignore_cleanup_errors=True) as name:
        tree = Path(name).resolve()
        copy_inputs(suite, inputs, tree)
        key = compute_key(tree)  # the clone may have changed meanwhile
        whole = PASSES / hash_values("whole", suite, settings, hash_files(tree, subject))
        seed, every = derive_seed(), "4" if subject and whole.exists() else "1"
        last = read_result(record)
        if last and last.outcome != "passed":
            seed, every = last.seed, min(every, last.every)
        seed, every = environment.get("SAMPLE_SEED", seed), environment.get("SAMPLE_EVERY", every)

        ledgers = RECORDS.resolve() / suite
        if not last or last.key != key or last.outcome == "passed":
            shutil.rmtree(ledgers, ignore_errors=True)
        (ledgers / key).mkdir(parents=True, exist_ok=True)
        omitted = sorted(file for file in files - inputs if file.endswith(".go"))
        (ledgers / key / "omitted.json").write_text(json.dumps(omitted))

        print(f"=== make {suite} SAMPLE_SEED={seed} SAMPLE_EVERY={every}", flush=True)
        write_result(record, Result("unfinished", key, seed, every))
        environment |= {"SAMPLE_SEED": seed, "SAMPLE_EVERY": every, "LEDGERS": str(ledgers / key)}
        outcome = "passed" if run_make(suite, tree, environment) else "FAILED"

    seconds, used = round(time.monotonic() - began), os.times()
    result = Result(
        outcome, key, seed, every, seconds, round(used.children_user + used.children_system)
    )
    if outcome == "passed":
        write_result(PASSES / key, result)
        if subject and every == "1":
            write_result(whole, result)
    write_result(record, result)


def sum_up(suites: list[str]) -> bool:
    results = {
        suite: read_result(RECORDS / f"{suite}.json") or Result("unfinished", "", "", "")
        for suite in suites
    }
    print(f"{'suite':18}{'seconds':>8}{'CPU':>7}{'SAMPLE_SEED':>13}{'SAMPLE_EVERY':>14}  result")
    for suite, r in results.items():
        remark = f": see {RECORDS}/{suite}.log" if r.outcome == "FAILED" else ""
        times = f"{r.seconds:8}{r.processor_seconds:7}"
        print(f"{suite:18}{times}{r.seed:>13}{r.every:>14}  {r.outcome}{remark}")
    seconds = sum(r.seconds for r in results.values())
    print(f"{'all':18}{seconds:8}{sum(r.processor_seconds for r in results.values()):7}")
    return all(r.outcome == "passed" for r in results.values())


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # removes the copy
    match sys.argv[1:]:
        case ["run", name]:
            run_suite(name)
        case ["sum", *names]:
            sys.exit(0 if sum_up(names) else 1)
        case other:
            sys.exit(f".ci/resume.py: arguments {other}; expected run SUITE or sum SUITE...")
