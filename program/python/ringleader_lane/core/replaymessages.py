"""The messages of a replay: see pyproc/replayrequests.go."""

from __future__ import annotations

from typing import TypedDict

from .messages import ShardRequest


class DivertWritesRequest(TypedDict):
    folder: str
    writable: list[str]
    caches: list[str]


class ExamineExamplesRequest(ShardRequest):
    backward: bool


class ExaminedExample(TypedDict, total=False):
    """See training.Example."""

    index: int
    key: str
    part: int  # its place among the job's parts
    loss: int  # the bits of a float64
    count: int
    bad_gradient: bool
    error: str


class ExaminedExamples(TypedDict):
    examples: list[ExaminedExample]


class Omissions(TypedDict):
    """See training.Omissions. The numbers are the bits of float64."""

    whole: list[int]
    without: list[int]
