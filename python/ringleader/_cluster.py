"""Jobs and sweeps on a cluster."""

import json
import math
import os
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast

from ringleader._command import StrPath, format_assignments, format_grid, parse_lines, run_command
from ringleader._documents import JobInfo, RankedJob, State
from ringleader._errors import Failed, InputError
from ringleader._run import Run, name_run, name_source


class Job(Run):
    """A job on a cluster, as `Cluster.submit` and `Cluster.job` return it. It is also a `Run`."""

    def __init__(self, cluster: "Cluster", id: str) -> None:
        super().__init__(id)
        self.id = id
        self._env = cluster._env

    def info(self) -> JobInfo:
        """Returns the job's present state, with its checkpoints and its history."""
        return cast(JobInfo, self._ask("job show"))

    def wait(self, timeout: float | None = None) -> "Job":
        """Shows the job's progress until it has succeeded, and returns the job.

        Args:
            timeout: in seconds. Default: no limit.

        Raises:
            Failed: the job has failed, or was cancelled.
            Unreachable: the time is over, or no coordinator leads. The job goes on.
            KeyboardInterrupt: the job goes on.
        """
        limit = None
        # The time to connect counts too, so an ended job gets no limit.
        if timeout is not None and timeout < math.inf and not self._has_ended():
            limit = f"{max(timeout, 0.001):.3f}s"  # to the command, 0 means none
        run_command("job watch", self.id, self._env, timeout=limit)
        return self

    def cancel(self) -> None:
        """Tells the job to end. Its checkpoints stay. Raises InputError if it has ended."""
        self._ask("job cancel")

    def _has_ended(self) -> bool:
        return "ended" in self.info()


@dataclass(frozen=True)
class Sweep:
    """The jobs of a grid, as `Cluster.sweep` returns them."""

    cluster: "Cluster"
    key: str
    jobs: list[Job]  # the last field of the grid changes fastest

    def wait(self, timeout: float | None = None) -> "Sweep":
        """Waits for each job in turn, and returns the sweep.

        Args:
            timeout: in seconds, for all jobs together. Default: no limit.

        Raises:
            Failed: all jobs have ended, and the message names those that have not succeeded.
            Unreachable, KeyboardInterrupt: as in `Job.wait`.
        """
        end = None if timeout is None else time.monotonic() + timeout
        failures = []
        for job in self.jobs:
            try:
                job.wait(None if end is None else end - time.monotonic())
            except Failed as failure:
                failures.append(str(failure))
        if failures:
            raise Failed("\n".join(failures))
        return self

    def ranking(self) -> list[RankedJob]:
        """Returns the jobs, best first: by their metric, or else by their last loss.

        A rank counts all jobs with the key, also those of an earlier grid.
        """
        rows: list[RankedJob] = self.cluster._ask("runs compare", sweep=self.key)["jobs"]
        own = {job.id for job in self.jobs}
        return [row for row in rows if row["id"] in own]

    def cancel(self) -> None:
        """Tells those of `jobs` to end that have not ended. Their checkpoints stay."""
        for job in reversed(self.jobs):  # a waiting job would start in the place of a running one
            try:
                job.cancel()
            except InputError:
                if not job._has_ended():
                    raise


class Cluster:
    """A running cluster. Only the methods connect to it.

    Args:
        coordinators: "HOST:PORT", or several. Default: $RINGLEADER_COORDINATORS.
        token_file: a file with a token or the cluster key. Default: $RINGLEADER_TOKEN_FILE.

    The methods raise Unreachable if no coordinator leads, and InputError if the token is refused.
    """

    def __init__(
        self, coordinators: str | Sequence[str] | None = None, token_file: StrPath | None = None
    ) -> None:
        self._env: dict[str, str] = {}
        if coordinators is not None:
            addresses = coordinators if isinstance(coordinators, str) else ",".join(coordinators)
            self._env["RINGLEADER_COORDINATORS"] = addresses
        if token_file is not None:
            self._env["RINGLEADER_TOKEN_FILE"] = os.path.abspath(token_file)

    def submit(  # noqa: PLR0913
        self,
        file: StrPath | None,
        *,
        key: str | None = None,
        set: Mapping[str, Any] | None = None,
        resume: Run | StrPath | None = None,
        fork: bool = False,
        start_from: Run | StrPath | None = None,
        retry: bool = False,
        open_on_worker: bool = False,
        from_scratch: bool = False,
        store_files: bool = True,
        allow_programs: bool = False,
    ) -> Job:
        """Checks a job and submits it. It does not wait for the training.

        Args:
            file: the job file, or None for the job that `resume` has stored.
            key: a name for the job. With it, the same call again returns the same job.
            set: fields that replace those of the file, such as {"what.optimizer.lr": 0.01}.
            resume: a job, run or checkpoint to continue, with its step and its optimizer's state.
            fork: `resume` may be of a job with another `what`.
            start_from: a job, run or checkpoint whose weights the job begins with, at step 0.
            retry: continue the job with this key if it has failed or was cancelled.
            open_on_worker: let a worker check the job, also if this machine could.
            from_scratch: begin a new run, even if the store has checkpoints of the same call.
            store_files: keep a copy of the program's modules and configuration with the job.
            allow_programs: run the program that `resume` has stored, if `file` is None.

        Raises:
            UsageError, InputError: an argument, the job file or the program is wrong, or the key
                is that of another job. Nothing is submitted, unless the error comes from a worker.
        """
        (job,) = self._submit(
            file,
            key=key,
            set=format_assignments(set),
            resume=name_source(resume, fork),
            fork=fork,
            start_from=name_run(start_from),
            retry=retry,
            open_on_worker=open_on_worker,
            from_scratch=from_scratch,
            no_store_files=not store_files,
            allow_programs=allow_programs,
        )
        return job

    def sweep(  # noqa: PLR0913
        self,
        file: StrPath | None,
        grid: Mapping[str, Iterable[Any]],
        *,
        key: str,
        set: Mapping[str, Any] | None = None,
        resume: Run | StrPath | None = None,
        fork: bool = False,
        start_from: Run | StrPath | None = None,
        retry: bool = False,
        open_on_worker: bool = False,
        from_scratch: bool = False,
        store_files: bool = True,
        allow_programs: bool = False,
    ) -> Sweep:
        """Submits a job for each combination of values. The other arguments are those of `submit`.

        Args:
            grid: the values of each field, such as {"what.seed": [1, 2]}. At most 500 combinations.
            key: a name for the sweep. The same call again submits only the jobs that are missing,
                also after an interruption or with more values.

        Raises:
            UsageError, InputError: as in `submit`. All jobs are checked before one is submitted.
        """
        if not key:
            raise ValueError(f"key is {key!r}; want a name for the sweep")
        jobs = self._submit(
            file,
            sweep=format_grid(grid),
            key=key,
            set=format_assignments(set),
            resume=name_source(resume, fork),
            fork=fork,
            start_from=name_run(start_from),
            retry=retry,
            open_on_worker=open_on_worker,
            from_scratch=from_scratch,
            no_store_files=not store_files,
            allow_programs=allow_programs,
        )
        return Sweep(self, key, jobs)

    def job(self, name: str) -> Job:
        """Returns the job with this id or key. Raises InputError if there is none."""
        return Job(self, self._ask("job show", name)["id"])

    def jobs(  # noqa: PLR0913
        self,
        *,
        state: State | Sequence[State] | None = None,
        owner: str | None = None,
        queue: str | None = None,
        sweep: str | None = None,
        search: str | None = None,
        limit: int | None = None,
    ) -> list[JobInfo]:
        """Lists the jobs that match all given filters, oldest first.

        Args:
            sweep: the key of a sweep.
            search: words, each of which is in the job's name, key, owner or queue.
            limit: only so many of the newest jobs.
        """
        states = state if state is None or isinstance(state, str) else list(state)
        found = self._ask(
            "job list",
            state=states,
            owner=owner,
            queue=queue,
            sweep=sweep,
            search=search,
            limit=limit,
        )
        return cast(list[JobInfo], found)

    def workers_wanted(
        self,
        device: str = "cpu",
        *,
        labels: Mapping[str, str] | None = None,
        numerics_class: str | None = None,
        no_programs: bool = False,
        max_workers: int | None = None,
    ) -> int:
        """Returns how many workers of this kind the jobs could use, including busy ones."""
        flags: dict[str, Any] = {"device": device, "class": numerics_class, "max": max_workers}
        flags["label"] = [f"{name}={value}" for name, value in (labels or {}).items()]
        return int(self._ask("worker wanted", no_programs=no_programs, **flags)["wanted"])

    def _submit(self, file: StrPath | None, **flags: Any) -> list[Job]:
        output = run_command("job submit", file, self._env, json=True, **flags)
        return [Job(self, job["id"]) for job in parse_lines(output)]

    def _ask(self, command: str, operand: str | None = None, **flags: Any) -> Any:
        return json.loads(run_command(command, operand, self._env, json=True, **flags))
