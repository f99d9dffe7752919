"""A cluster of real processes, which the tests share. `make test-client` runs them."""

import getpass
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

import ringleader
from ringleader._command import find_binary, make_environment


@pytest.fixture(scope="session")
def variables(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Starts a coordinator and a worker, and yields the variables of a submitter."""
    folder = tmp_path_factory.mktemp("cluster")
    env = make_environment({"RINGLEADER_TOKEN_FILE": str(folder / "key")})
    with ExitStack() as processes:

        def start(*arguments: str) -> subprocess.Popen[str]:
            process = subprocess.Popen([find_binary(), *arguments], cwd=folder, env=env, text=True)
            processes.enter_context(process)
            processes.callback(process.terminate)
            return process

        def write_token(name: str, *arguments: str) -> None:
            (folder / name).touch(0o600)
            command = [sys.executable, "-m", "ringleader", "token", *arguments]
            (folder / name).write_bytes(subprocess.check_output(command, env=env))

        # All of 127.0.0.0/8 is the loopback, and no other process has this number.
        address = "127.{}.{}.{}:7600".format(*(os.getpid() + 2**23).to_bytes(3, "big"))
        env["RINGLEADER_COORDINATORS"] = address
        write_token("key", "new")
        start("coordinator", "--bind", address, "--data-dir", "c", "--stores", f"{folder}/jobs")
        start("worker", "--dir", "w", "--allow-programs", "--program-user", getpass.getuser())
        write_token("ada", "issue", "--role", "submitter", "--name", "ada")
        yield {"RINGLEADER_COORDINATORS": address, "RINGLEADER_TOKEN_FILE": str(folder / "ada")}


@pytest.fixture
def cluster(variables: dict[str, str]) -> ringleader.Cluster:
    return ringleader.Cluster(
        variables["RINGLEADER_COORDINATORS"], variables["RINGLEADER_TOKEN_FILE"]
    )


@pytest.fixture(autouse=True)
def leave_other_clusters_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a token, no command calls the default address."""
    monkeypatch.setenv("RINGLEADER_TOKEN_FILE", str(tmp_path / "no-token"))
    monkeypatch.chdir(tmp_path)
