"""Types of the JSON that the command prints. docs/reference/http.md describes each field.

The documents are plain dicts, so a list of them is a table for pandas or Polars. They may have
further keys. Times are texts in RFC 3339.
"""

from typing import Any, Literal, TypedDict

State = Literal["queued", "running", "paused", "finishing", "succeeded", "failed", "cancelled"]


class _OptionalJobInfo(TypedDict, total=False):
    queue: str
    sweep: str
    ended: str
    progress: dict[str, Any]  # "loss" is that of the newest step
    metric: dict[str, Any]  # "name", and whether the "lowest" value is best
    best: dict[str, Any]  # the best checkpoint: its "step", and the metric's "value"
    events: list[dict[str, Any]]
    spec: dict[str, Any]  # the job file, with every default


class JobInfo(_OptionalJobInfo):
    """A job at one moment. In a list it has no events, no spec, and only its newest checkpoint."""

    id: str
    name: str
    key: str
    owner: str
    state: State
    reason: str
    job_digest: str
    step: int
    steps: int  # 0: not known yet
    submitted: str
    checkpoints: list[dict[str, Any]]


class _OptionalRankedJob(TypedDict, total=False):
    rank: int  # from 1
    loss: float  # of the last step
    best: float  # the job's metric at its best checkpoint


class RankedJob(_OptionalRankedJob):
    """A row of a sweep's ranking."""

    id: str
    key: str
    state: State
    step: int
    values: dict[str, str]  # of the fields in which the jobs differ


class LogLine(TypedDict):
    """A line that a worker has logged, or that the program has printed there."""

    time: str
    worker: str
    level: str
    message: str
    run: int  # the number of its run in the store; 0: unknown
    fields: dict[str, Any]


class _OptionalOutput(TypedDict, total=False):
    warning: str  # a different run in the same store has written the file, or may have


class Output(_OptionalOutput):
    """A file that the program's `evaluate` has written."""

    name: str  # with slashes
    size: int  # bytes
    modified: str
