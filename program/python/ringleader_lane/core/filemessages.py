"""The messages about a program's files: see pyproc/filerequests.go and job/project."""

from __future__ import annotations

from typing import Literal, TypedDict


class ServeFilesRequest(TypedDict):
    tree: str
    index: str
    moved_from: str
    moved_to: str
    always: bool
    stored_ms: int
    on_cluster: bool
    finds_outputs: bool
    waived: list[str]
    written: list[str]


class Package(TypedDict):
    """See project.Package."""

    places: list[str]
    loaded: bool
    hash: str


class Index(TypedDict, total=False):
    """See project.Index."""

    main: str
    directory: str
    link: str
    link_target: str
    roles: dict[str, str]
    compared: dict[str, str]
    built: dict[str, str]
    made: dict[str, bool]
    relative: list[str]
    packages: dict[str, Package]
    landmarks: list[str]
    listings: dict[str, list[str]]
    variables: list[str]
    defaulted: list[str]


class Usage(TypedDict):
    """See project.Usage."""

    directory: str
    modules: list[str]
    siblings: list[str]
    compiled: list[str]
    read: list[str]
    examined: list[str]
    relative: list[str]
    written: list[str]
    built: list[str]
    artifacts: list[str]
    listed_later: list[str]
    changed: dict[str, bool]
    reads_back: bool
    listed: list[str]
    replaced: dict[str, str]
    packages: dict[str, Package]
    variables: list[str]
    defaulted: list[str]


class DataFile(TypedDict):
    path: str
    size: int
    modified_ns: int
    blocks: str  # see usercode/filehashes.py; both may be empty
    whole: str


class WrittenFile(TypedDict):
    """See checkpoints.WrittenFile."""

    name: str
    size: int
    blocks: str
    is_result: bool


class Inputs(TypedDict):
    """See inputs.Found."""

    variables: dict[str, str]
    arrays: dict[str, str]
    has_more_arrays: bool
    values: str


class DescribedInputs(TypedDict, total=False):
    """A part of Description."""

    files: list[str]
    data_files: list[DataFile]
    served: list[str]
    inputs: Inputs
    shared_names: dict[str, str]
    update: str
    made: list[WrittenFile]
    outputs: list[str]
    rewritten: list[str]
    usage: Usage


class Import(TypedDict):
    """A package from outside of the program's folder."""

    hash: str  # empty: this machine has no such package
    direct: bool  # the program imports it, and not only an installed package


class FileWarning(TypedDict):
    """See Warning in job/project/warning.go."""

    kind: Literal["files", "outputs"]
    text: str
