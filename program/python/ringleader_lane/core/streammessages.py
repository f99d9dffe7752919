"""The JSON about a stream. Its peers are the Go packages pyproc, program and parts."""

from __future__ import annotations

from typing import Any, TypedDict


class StreamOptions(TypedDict):
    """See parts.Order."""

    seed: int
    shards: int
    batch: int  # examples of a shard in a step
    block: int  # examples that are read at a time
    epochs: int  # 0: the stream has no end
    columns: bool  # read yields tables, whose rows are the examples
    shuffled: bool
    compared: bool  # a second reading must give the same examples


class StreamRequest(TypedDict):
    options: StreamOptions
    secrets: list[str]  # the environment variables whose values no name may have
    continues: bool  # an earlier job has trained, so there may be no parts
    apart: bool  # dataset runs in a process of its own


class ListRequest(TypedDict):
    folders: bool  # the answer must count the files in folders


class Listed(TypedDict):
    """See parts.Listing."""

    names: list[str]
    sizes: list[int]
    changed: list[int]
    inside: list[str]
    folder: str
    signed: bool


class FindRequest(TypedDict):
    count: int
    digest: str  # its beginning


class Found(TypedDict):
    listed: list[int] | None


# See parts.Reading.
Reading = TypedDict(
    "Reading",
    {"options": StreamOptions, "digest": str, "part": int, "pass": int, "offset": int, "hash": int},
)


class ChosenPart(TypedDict):
    part: int
    passes: int
    begun: list[Reading] | None


class Choice(TypedDict):
    listed: list[int]  # for each part of the job, its place among what dataset has returned
    inherited: list[ChosenPart] | None
    digest: str  # empty: that of the parts as they are now
    form: dict[str, str] | None
    sampled: list[str] | None


class Chosen(TypedDict):
    digest: str
    sizes: str  # for what.program.data_sample


class PartSize(TypedDict):
    part: int
    size: int
    compared: bool  # its trained examples have been found unchanged


# An offset in one pass over a part.
Spot = TypedDict("Spot", {"part": int, "pass": int, "offset": int})


class SurveyRequest(TypedDict):
    sampled: list[int] | None  # parts
    seeds: list[int] | None  # for each of them; None: its place
    spots: list[Spot] | None
    ends: bool  # the answer must have the empty shards


class Surveyed(TypedDict):
    sampled: list[str]
    hashes: list[int]  # of the spots; -1: the part ends before
    empty: list[int]
    form: dict[str, str]
    tables: bool  # the sampled examples have rows, in a stream without columns


class EarlierField(TypedDict):
    """See parts.EarlierField."""

    label: str  # the way to it, as in /1/path=
    value: str
    text: bool
    same: bool


class RecountRequest(TypedDict):
    place: int  # in the listing
    fields: list[EarlierField]
    config: dict[str, Any] | None  # the earlier one


class Recounted(TypedDict):
    name: str  # of the earlier part, as it was made
    before: int  # examples
    now: int
