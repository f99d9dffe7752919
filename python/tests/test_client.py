import ctypes
import io
import json
import math
import os
import select
import signal
import socket
import struct
import subprocess
import sys
from pathlib import Path
from types import MappingProxyType
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import pytest

import ringleader
from ringleader._command import find_binary
from ringleader._run import load_arrays

# The gradient is 1, so each step of SGD lowers the weight by the learning rate.
PROGRAM = """
import json, pathlib
import numpy as np

def dataset(config):
    return np.zeros(8, np.float32)

def init(config):
    return {"weight": np.zeros((2, 3), np.float32)}

def gradient(params, batch, step):
    if step == 2 and FAILS:
        raise ValueError("two is too many")
    return params["weight"].sum() * len(batch), {"weight": np.full((2, 3), len(batch), np.float32)}

def evaluate(params, config, outputs):
    print("evaluated")
    pathlib.Path(outputs, "config.json").write_text(json.dumps(config))
    return {"depth": -params["weight"].mean()}
"""
JOB = """
what:
  program: {file: train.py}
  shards: 1
  examples_per_shard: 2
  steps: 4
  optimizer: {name: sgd, lr: 0.5, momentum: 0, weight_decay: 0, clip: 0, warmup: 0, schedule: constant}
"""
NO_WORKER = {"how.where.rack": "none"}


@pytest.fixture(autouse=True)
def job_file(tmp_path: Path) -> None:
    (tmp_path / "train.py").write_text(PROGRAM.replace("FAILS", "False"))
    (tmp_path / "fails.py").write_text(PROGRAM.replace("FAILS", "True"))
    (tmp_path / "job.yaml").write_text(JOB)


def test_results(cluster: ringleader.Cluster) -> None:
    config = {"number": "1", "word": "true", "text": 'a: "b", c', "list": [1, None], "small": 1e-7}
    config["rare"] = ["it\x92s \x85 \u2028 \uffff \U0001f600"]
    fields: dict[str, Any] = {f"what.program.config.{name}": v for name, v in config.items()}
    fields |= {"name": "a: b", "what.seed": np.int64(3), "what.program.file": Path("train.py")}
    job = cluster.submit("job.yaml", key="--results", set=fields).wait()

    info = job.wait(timeout=0).info()
    assert (info["name"], info["state"], info["spec"]["what"]["seed"]) == ("a: b", "succeeded", 3)
    assert ringleader.JobInfo.__required_keys__ <= info.keys()
    assert cluster.job("--results").id == job.id
    assert cluster.submit("job.yaml", key="--results", set=fields).id == job.id
    assert job.id in [j["id"] for j in cluster.jobs(state=("succeeded", "failed"), owner="ada")]
    assert job.id not in [j["id"] for j in cluster.jobs(state="queued")]

    curves = job.curves()
    assert (curves["step"], curves["loss"]) == ([1, 2, 3, 4], [0, -3, -6, -9])
    np.testing.assert_equal(curves["depth"], [math.nan, math.nan, math.nan, 2])
    np.testing.assert_equal(pd.DataFrame(curves).to_dict("list"), curves)
    np.testing.assert_equal(pl.DataFrame(curves).to_dict(as_series=False), curves)
    assert job.logs()[0].keys() == ringleader.LogLine.__required_keys__
    assert job.logs(worker="another") == []
    assert [file["name"] for file in job.outputs("files")] == ["config.json"]
    assert json.loads(Path("files/config.json").read_text()) == config
    np.testing.assert_equal(job.arrays(), {"weight": np.full((2, 3), -2, np.float32)})

    # A run on this machine forks the job, and PyTorch loads its weights.
    run = ringleader.local("job.yaml", "run", resume=job, fork=True, set={"what.steps": 6})
    script = f"""
import ringleader, torch
layer = torch.nn.Linear(3, 2, bias=False)
layer.load_state_dict(ringleader.{run!r}.state_dict())
assert (layer.weight == -3).all()
"""
    subprocess.run([os.environ["RINGLEADER_TORCH"], "-c", script], check=True)


def test_resume_without_a_job_file(cluster: ringleader.Cluster) -> None:
    half = ringleader.local("job.yaml", "half", stop_at=2)
    with pytest.raises(ringleader.UsageError, match="allow-programs"):
        ringleader.local(None, "rest", resume=half)
    job = cluster.submit(None, resume=half, allow_programs=True, from_scratch=True)
    job.wait()
    for run in (job, ringleader.local(None, "rest", resume=half, allow_programs=True)):
        np.testing.assert_equal(run.arrays(), {"weight": np.full((2, 3), -2, np.float32)})


def test_best_weights(cluster: ringleader.Cluster) -> None:
    fields = {"what.validate.every": 2, "what.stop": {"min": "depth", "patience": 5}}
    for run in (
        cluster.submit("job.yaml", set=fields).wait(),
        ringleader.local("job.yaml", "run", set=fields),
    ):
        assert (run.best().arrays()["weight"] == -1).all()
        assert (run.arrays()["weight"] == -2).all()


def test_best_checkpoint_is_a_source(cluster: ringleader.Cluster) -> None:
    fields = {"what.validate.every": 2, "what.stop": {"min": "depth", "patience": 5}}
    job = cluster.submit("job.yaml", set=fields).wait()
    started = ringleader.local("job.yaml", "started", start_from=job.best())
    assert (started.arrays()["weight"] == -3).all()
    resumed = ringleader.local("job.yaml", "resumed", resume=job.best(), set=fields, stop_at=3)
    assert (resumed.arrays()["weight"] == -1.5).all()


def test_bfloat16_arrays_become_float32() -> None:
    tensors = {
        "count": {"dtype": "I32", "shape": [1], "data_offsets": [0, 4]},
        "frozen": {"dtype": "BF16", "shape": [2, 1], "data_offsets": [4, 8]},
    }
    header = json.dumps(tensors).encode()
    values = struct.pack("<iHH", 7, 0x3FC0, 0xC000)
    file = Path("model.safetensors")
    file.write_bytes(struct.pack("<Q", len(header)) + header + values)
    arrays = load_arrays(file)
    np.testing.assert_array_equal(arrays["count"], np.int32([7]), strict=True)
    np.testing.assert_array_equal(arrays["frozen"], np.float32([[1.5], [-2]]), strict=True)


def test_missing_results() -> None:
    Path("train.py").write_text(Path("train.py").read_text().partition("def evaluate")[0])
    run = ringleader.local("job.yaml", "run")
    best = run.best()
    with pytest.raises(ringleader.InputError, match="best"):
        best.arrays()
    assert run.outputs() == []
    with pytest.raises(ringleader.InputError, match="output"):
        run.outputs("files")


@pytest.fixture
def system_python(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Returns a Python outside of a virtual environment, beside which python3 is another program."""
    folder = tmp_path / "bin"
    folder.mkdir()
    python = folder / "python3.99"
    python.symlink_to(Path(sys.executable).resolve())
    (folder / "python3").symlink_to("/bin/false")
    (folder / "uv").symlink_to(Path(sys.executable).with_name("uv"))
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(sys.path))
    monkeypatch.setenv("UV_OFFLINE", "1")
    return python


@pytest.mark.parametrize("cache", ["cache", "job.yaml/cannot-be-created"])
def test_program_runs_in_the_callers_python(
    system_python: Path, tmp_path: Path, cache: str
) -> None:
    code = "import ringleader; ringleader.local('job.yaml', 'run')"
    env = os.environ | {"XDG_CACHE_HOME": str(tmp_path / cache)}
    subprocess.run([system_python, "-c", code], env=env, check=True)


def test_a_server_that_embeds_python_is_not_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "uwsgi").symlink_to("/bin/false")
    (tmp_path / "python3").write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    (tmp_path / "python3").chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(tmp_path / "uwsgi"))
    monkeypatch.setattr(sys, "prefix", sys.base_prefix)
    assert ringleader.local("job.yaml", "run").arrays()


def test_second_call_reuses_the_environment(system_python: Path, tmp_path: Path) -> None:
    project = tmp_path / "project"
    project.mkdir()
    (project / "train.py").write_text(PROGRAM.replace("FAILS", "False"))
    (project / "requirements.txt").touch()
    program = "file: train.py, project: ., environment: requirements.txt"
    (project / "job.yaml").write_text(JOB.replace("file: train.py", program))
    env = os.environ | {"XDG_CACHE_HOME": str(tmp_path / "cache")}
    for run in ["first", "second"]:
        code = f"import ringleader; ringleader.local('project/job.yaml', '{run}')"
        subprocess.run([system_python, "-c", code], env=env, check=True)

    built = list(tmp_path.glob("cache/ringleader/environments/*.done"))
    assert len(built) == 1


def test_sweep_with_a_failure(cluster: ringleader.Cluster) -> None:
    sweep = cluster.sweep("job.yaml", {"what.program.file": ["fails.py", "train.py"]}, key="two")
    with pytest.raises(
        ringleader.Failed, match=f"job {sweep.jobs[0].id} failed: .*two is too many"
    ):
        sweep.wait()
    best = sweep.ranking()[0]
    assert (best["key"], best["state"], best["best"]) == ("two:file=train.py", "succeeded", 2)
    assert ringleader.RankedJob.__required_keys__ <= best.keys()


def test_interruption_and_timeout_leave_the_job(
    cluster: ringleader.Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    sweep = cluster.sweep("job.yaml", {"what.seed": range(2)}, key="waits", set=NO_WORKER)
    job = sweep.jobs[0]

    class Keyboard:
        """Interrupts only this process, at the first line of progress."""

        def write(self, text: str) -> None:
            monkeypatch.setattr(sys, "stderr", sys.__stderr__)
            signal.raise_signal(signal.SIGINT)

    signal.signal(signal.SIGINT, signal.default_int_handler)  # background commands ignore it
    monkeypatch.setattr(sys, "stderr", Keyboard())
    with pytest.raises(KeyboardInterrupt, match=f"interrupted; job {job.id} continues"):
        job.wait()
    with pytest.raises(ringleader.Unreachable, match=r"has not ended after .* and continues"):
        sweep.wait(timeout=0)
    assert job.info()["state"] == "queued"

    cluster.sweep("job.yaml", {"what.seed": [0]}, key="waits", set=NO_WORKER).cancel()
    assert [j["state"] for j in cluster.jobs(sweep="waits")] == ["cancelled", "queued"]
    with pytest.raises(ringleader.Failed, match="was cancelled"):
        job.wait()
    sweep.cancel()
    assert [j["state"] for j in cluster.jobs(sweep="waits")] == ["cancelled", "cancelled"]


def test_set_takes_nested_values(capsys: pytest.CaptureFixture[str]) -> None:
    config = {"sizes": [1, {"a": "[2]"}], "on": True}
    optimizer = MappingProxyType({"lr": 0.25, "groups": ({"params": "w*", "lr": 2},)})
    fields = {"what": {"steps": 3, "program": {"config": config}}, "what.optimizer": optimizer}
    run = ringleader.local("job.yaml", "run", set=fields)
    assert (run.arrays()["weight"] == -6).all()
    assert json.loads(Path("run/job.json").read_text())["what"]["program"]["config"] == config
    assert capsys.readouterr().err.startswith('note: the job file has no key "on"')


def test_interruption_stops_a_local_run(monkeypatch: pytest.MonkeyPatch) -> None:
    class Keyboard(io.StringIO):
        """Interrupts only this process, at the first line with a loss."""

        def write(self, text: str) -> int:
            if "  loss " in text:
                monkeypatch.setattr(sys, "stderr", sys.__stderr__)
                signal.raise_signal(signal.SIGINT)
            return len(text)

    signal.signal(signal.SIGINT, signal.default_int_handler)  # background commands ignore it
    monkeypatch.setattr(sys, "stderr", Keyboard())
    with pytest.raises(KeyboardInterrupt):
        ringleader.local("job.yaml", "run", set={"what.steps": 10**7, "how.checkpoint.every": 0})
    assert Path("run/state").read_text() == "cancelled\n"
    assert ringleader.Run("run").digest()


def open_process(pid: int) -> int:
    """Is os.pidfd_open, which builds of Python for old systems lack."""
    pidfd_open = 434  # the number of the system call, on all architectures
    file: int = ctypes.CDLL(None, use_errno=True).syscall(pidfd_open, pid, 0)
    assert file >= 0, os.strerror(ctypes.get_errno())
    return file


def test_local_stores_a_checkpoint_when_its_caller_is_killed() -> None:
    """Jupyter kills the whole process group of a kernel."""
    fields = {"what.steps": 10**7, "how.checkpoint.every": 0}
    code = f"import ringleader; ringleader.local('job.yaml', 'run', set={fields})"
    with subprocess.Popen(
        [sys.executable, "-c", code], stderr=subprocess.PIPE, text=True, start_new_session=True
    ) as caller:
        assert caller.stderr is not None
        assert any("  loss " in line for line in caller.stderr)
        command = open_process(
            int(Path(f"/proc/{caller.pid}/task/{caller.pid}/children").read_text())
        )
        os.killpg(caller.pid, signal.SIGKILL)
    assert select.select([command], [], [], 120)[0], "the command has not ended"
    os.close(command)
    assert Path("run/state").read_text() == "cancelled\n"
    assert ringleader.Run("run").digest()


def test_bad_input_submits_nothing(cluster: ringleader.Cluster) -> None:
    before = cluster.jobs()
    with pytest.raises(ringleader.InputError, match=r"^read job file: .*none\.yaml"):
        cluster.submit("none.yaml")
    for shards in [-1, 1], [1, -1]:
        with pytest.raises(ringleader.InputError, match=r"what\.shards.*-1"):
            cluster.sweep("job.yaml", {"what.shards": shards}, key="wrong")
    with pytest.raises(ringleader.UsageError, match="--workers"):
        ringleader.local("job.yaml", "run", workers=2)
    with pytest.raises(ringleader.UsageError, match="--retry: want the --key"):
        cluster.submit("job.yaml", retry=True)
    with pytest.raises(ringleader.InputError, match="no-such-key"):
        cluster.job("no-such-key")
    with pytest.raises(TypeError, match=r"what\.seed has the value '12'; want a list"):
        cluster.sweep("job.yaml", {"what.seed": "12"}, key="wrong")
    with pytest.raises(ValueError, match="resume is None; want"):
        cluster.submit("job.yaml", fork=True)
    with pytest.raises(ValueError, match="stop_at is 0; want"):
        ringleader.local("job.yaml", "run", stop_at=0)
    with pytest.raises(ValueError, match="grid is empty"):
        cluster.sweep("job.yaml", {}, key="wrong")
    with pytest.raises(TypeError, match=r"what\.seed has the value <built-in function len>"):
        cluster.submit("job.yaml", set={"what.seed": len})
    with pytest.raises(ValueError, match=r"what\.seed has the value nan; want finite"):
        cluster.submit("job.yaml", set={"what.seed": math.nan})
    assert [j["id"] for j in cluster.jobs()] == [j["id"] for j in before]


def test_wrong_token(variables: dict[str, str]) -> None:
    Path("other").touch(0o600)
    Path("other").write_bytes(subprocess.check_output([find_binary(), "token", "new"]))
    with pytest.raises(ringleader.InputError, match="token"):
        ringleader.Cluster(variables["RINGLEADER_COORDINATORS"], "other").submit("job.yaml")


def test_no_cluster(variables: dict[str, str]) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = "{}:{}".format(*closed.getsockname())
        with pytest.raises(ringleader.Unreachable, match=address):
            ringleader.Cluster([address], variables["RINGLEADER_TOKEN_FILE"]).jobs()


def test_workers_wanted(cluster: ringleader.Cluster) -> None:
    labels = {"pool": "spot"}
    job = cluster.submit("job.yaml", set={"how.where": labels, "how.workers.max": 1})
    assert cluster.workers_wanted(labels=labels) == 1
    assert cluster.workers_wanted(labels=labels, no_programs=True) == 0
    assert cluster.workers_wanted("cuda", labels=labels) == 0
    job.cancel()


def test_objections() -> None:
    Path("note.txt").write_text("one")
    train = Path("train.py")
    train.write_text(f"{train.read_text()}\nopen({os.path.abspath('note.txt')!r}).close()\n")
    run = ringleader.local("job.yaml", "run", stop_at=1)
    with pytest.raises(ringleader.InputError, match="has not succeeded"):
        ringleader.Run("run/store").arrays()
    np.testing.assert_equal(ringleader.Run("run/store").last().arrays(), run.arrays())
    Path("note.txt").write_text("two")
    with pytest.raises(ringleader.InputError) as raised:
        ringleader.local("job.yaml", "run")
    names = [objection["name"] for objection in raised.value.objections]
    assert names == ["file:note.txt"]
    assert ringleader.local("job.yaml", "run", set={"what.program.waive": names}).arrays()
