"""The messages about the work that follows an all-reduce: see pyproc/offloadrequests.go."""

from __future__ import annotations

from typing import TypedDict


class UploadRequest(TypedDict):
    bucket: int
    bytes: int


class MeanRequest(UploadRequest):
    fraction: int
    count: int
    with_hash: bool
    attached: list[bytearray]  # the exponents, the blocks that have carries, and their carries


class UpdateVectorsRequest(TypedDict):
    rule: str
    scalars: dict[str, float]
    ends: list[int]
    by_run: dict[str, list[float]]
    has_mean: bool
    attached: list[bytearray]  # the running statistics


class Offloaded(TypedDict, total=False):
    declined: str
    hash: int
    attached: list[bytes]
