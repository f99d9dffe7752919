"""Runs: training on this machine, and the results of any run."""

import json
import os
import tempfile
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast

from ringleader._command import StrPath, format_assignments, parse_lines, run_command
from ringleader._documents import LogLine, Output

if TYPE_CHECKING:
    import numpy as np
    import torch

T = TypeVar("T")

ALL_POINTS = 2**31 - 1


class Run:
    """The results of a training, which may still go on.

    Args:
        name: the directory of `local`, a store such as "s3://bucket/run", or one of their
            checkpoints. `Cluster.job` returns the run of a job.

    The methods raise InputError if the run does not exist or lacks what they read, and Unreachable
    if its store or its cluster does not answer.
    """

    def __init__(self, name: StrPath) -> None:
        self.name = os.fspath(name)
        self._env: Mapping[str, str] = {}

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def curves(self, *, points: int | None = None) -> dict[str, list[float]]:
        """Returns the curves as a table, which pandas.DataFrame and polars.DataFrame take.

        The column "step" has each step at which some curve has a point, in order. Each curve, such
        as "loss", is a column of the same length, with NaN where it has no point. The steps of a
        running job reach the curves within a minute, or later in a very long one.

        Args:
            points: at most so many points of each curve, among them its peaks. Default: all.
        """
        limit = ALL_POINTS if points is None else points
        curves = self._ask("runs compare", points=limit)["runs"][0]["curves"] or []
        steps = sorted({step for curve in curves for step in curve["steps"]})
        table = {"step": steps}
        for curve in curves:
            values = dict(zip(curve["steps"], curve["values"], strict=True))
            # A program may call a number of its evaluation "step".
            name = "step_" if curve["name"] == "step" else curve["name"]
            table[name] = [float(values.get(step, "nan")) for step in steps]
        return table

    def logs(self, *, worker: str | None = None) -> list[LogLine]:
        """Returns the stored lines of all workers, or of one, oldest first."""
        return parse_lines(run_command("job logs", self.name, self._env, json=True, worker=worker))

    def outputs(self, dir: StrPath | None = None) -> list[Output]:
        """Lists the files that `evaluate` has written, and downloads them if `dir` is given.

        Raises:
            InputError: `dir` exists already, or there is nothing to download.
        """
        return cast(list[Output], self._ask("job outputs", dir=dir) or [])

    def best(self) -> "Run":
        """Returns the checkpoint with the best evaluation, as in `run.best().state_dict()`.

        It has `digest`, `state_dict` and `arrays`, and `resume` and `start_from` take it. They
        raise InputError unless the job has `how.checkpoint.best` or `what.stop`, or is no program.
        """
        return self._select("/step-best")

    def last(self) -> "Run":
        """Returns the newest checkpoint, also of a run that has failed or still trains.

        It has the same methods as `best`, and `resume` and `start_from` take it.
        """
        return self._select("/step-last")

    def digest(self) -> str:
        """Returns the state digest of the newest checkpoint. Equal digests mean equal bits."""
        return cast(str, self._ask("checkpoint digest")["state_digest"])

    def state_dict(self, *, waive: Iterable[str] = ()) -> "dict[str, torch.Tensor]":
        """Returns the trained model for `load_state_dict`. It needs PyTorch.

        The tensors are on the CPU, and have the names, shapes and types of the model's own.

        Args:
            waive: names of objections to go on despite, such as "partial-model".

        Raises:
            InputError: the run has not succeeded. `last` has its newest state.
        """
        from safetensors.torch import load_file

        return self._load_model(load_file, waive)

    def arrays(self, *, waive: Iterable[str] = ()) -> "dict[str, np.ndarray[Any, Any]]":
        """Returns the tensors of `state_dict` as NumPy arrays, and needs no PyTorch.

        A bfloat16 tensor becomes float32, unless JAX or ml_dtypes has added that type to NumPy.
        """
        return self._load_model(load_arrays, waive)

    def export_pinnerformer(self, dir: StrPath, data: StrPath, *, as_of: str = "end") -> None:
        """Writes the model and its inputs to a new directory, for `ringleader.pinnerformer`.

        Args:
            data: the data set whose items and users the model will embed.
            as_of: the time of the last exported action: "end", "cut", a date or a time.
        """
        self._ask("checkpoint export", dir=dir, data=data, as_of=as_of)

    def _select(self, suffix: str) -> "Run":
        run = self.name.rstrip("/").removesuffix("/step-best").removesuffix("/step-last")
        selected = Run(run + suffix)
        selected._env = self._env
        return selected

    def _load_model(self, load: Callable[[Path], T], waive: Iterable[str]) -> T:
        with tempfile.TemporaryDirectory(prefix="ringleader-") as folder:
            file = Path(folder, "model.safetensors")
            names = [waive] if isinstance(waive, str) else list(waive)
            self._ask("checkpoint export", out=file, waive=names)
            return load(file)

    def _ask(self, command: str, **flags: Any) -> Any:
        return json.loads(run_command(command, self.name, self._env, json=True, **flags))


def load_arrays(file: Path) -> "dict[str, np.ndarray[Any, Any]]":
    import numpy as np
    from safetensors import deserialize, safe_open
    from safetensors.numpy import load_file

    with suppress(TypeError):  # NumPy itself has no bfloat16
        return load_file(file)
    arrays = {}
    with safe_open(file, "numpy") as tensors:
        for name, raw in deserialize(file.read_bytes()):
            if raw["dtype"] == "BF16":  # the upper half of a float32
                halves = np.frombuffer(raw["data"], np.uint16)
                words = halves.astype(np.uint32) << 16
                arrays[name] = words.view(np.float32).reshape(raw["shape"])
            else:
                arrays[name] = tensors.get_tensor(name)
    return arrays


def name_run(run: Run | StrPath | None) -> StrPath | None:
    return run.name if isinstance(run, Run) else run


def name_source(resume: Run | StrPath | None, fork: bool) -> StrPath | None:
    if fork and not resume:
        raise ValueError(f"resume is {resume!r}; want the job, run or checkpoint to fork")
    return name_run(resume)


def local(  # noqa: PLR0913
    file: StrPath | None,
    dir: StrPath,
    *,
    workers: int = 1,
    set: Mapping[str, Any] | None = None,
    resume: Run | StrPath | None = None,
    fork: bool = False,
    start_from: Run | StrPath | None = None,
    stop_at: int | None = None,
    from_scratch: bool = False,
    store_files: bool = True,
    allow_programs: bool = False,
) -> Run:
    """Trains a job on this machine, shows its progress, and returns when it has ended.

    Args:
        file: the job file. Unless it has `how.python`, its program runs in this Python.
            None stands for the job that `resume` has stored.
        dir: a new or empty directory for the run, or the one that `resume` names.
        workers: how many to start, at most `what.shards`. The result does not depend on it.
        set: fields that replace those of the file, such as {"what.optimizer.lr": 0.01}. A dict
            is merged with the file's keys, as in {"what.stop": {"min": "loss", "patience": 2}}.
        resume: a run or checkpoint to continue, with its step and its optimizer's state.
        fork: `resume` may be of a job with another `what`.
        start_from: a run or checkpoint whose weights the job begins with, at step 0.
        stop_at: the step after which to stop, with a checkpoint.
        from_scratch: begin a new run, even if the store has checkpoints of the same call.
        store_files: keep a copy of the program's modules and configuration with the job.
        allow_programs: run the program that `resume` has stored, if `file` is None.

    Raises:
        UsageError, InputError: an argument, the job file or the program is wrong.
        Failed: the training has failed.
        KeyboardInterrupt: the workers have ended, and `dir` keeps the last checkpoint.
    """
    if stop_at is not None and stop_at < 1:  # to the command, 0 means the end
        raise ValueError(f"stop_at is {stop_at}; want a step from 1 on, or None")
    source = resume or start_from
    run_command(
        "local",
        file,
        source._env if isinstance(source, Run) else {},  # a job knows its cluster
        dir=dir,
        workers=workers,
        set=format_assignments(set),
        resume=name_source(resume, fork),
        fork=fork,
        start_from=name_run(start_from),
        stop_at=stop_at,
        from_scratch=from_scratch,
        no_store_files=not store_files,
        allow_programs=allow_programs,
    )
    return Run(os.path.abspath(dir))
