"""All parts that dataset has returned, with the names by which later jobs know them.

Stores keep these names, so the rules for them must never change.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import os
import re
import stat
import urllib.parse
from collections.abc import Iterable, Mapping
from typing import Any

from ..core.errors import Code, Refused
from ..core.fingerprint import fingerprint
from ..core.streammessages import Listed
from ..usercode.paths import advise_relative
from .folders import count_inside

MAX_DEPTH, MAX_ITEMS = 6, 4096  # of the values in a part; a hash stands for the rest
MIN_SECRET = 8  # characters; a shorter value may be in a name by chance
NO_FILE = -1  # the size of a part without a file

# The parameters of signed URLs: those of S3, Google, CloudFront and Azure, and plain tokens.
SIGNATURE = re.compile(
    r"x-(amz|goog)-.*|signature|expires|awsaccesskeyid|googleaccessid|key-pair-id|policy"
    r"|(access_)?token|sig",
    re.IGNORECASE,
)
OF_AZURE = re.compile(r"s([etpvri]|s|rt|pr|ip|k(oid|tid|[tesv]))")  # only beside sig


class Listing:
    """A part may be any value, and may have paths in it."""

    def __init__(self, parts: Any, secrets: Iterable[str] = (), continues: bool = False) -> None:
        is_list = hasattr(parts, "__len__") and hasattr(parts, "__getitem__")
        if not is_list or isinstance(parts, (str, bytes, Mapping)):
            raise Refused(
                f"dataset returned a {type(parts).__name__}; want a list of parts, such as files, "
                "because what.program.stream is true",
                "dataset",
            )
        if len(parts) == 0 and not continues:
            raise Refused(f"dataset returned no parts{advise_relative()}", "dataset", local=True)
        self.values = [parts[i] for i in range(len(parts))]
        self.secrets = {
            text: f"${name}"
            for name in secrets
            if len(value := os.environ.get(name, "")) >= MIN_SECRET
            for text in (value, urllib.parse.quote(value, ""))
        }

    def describe(self, folders: bool = False) -> Listed:
        """folders: count the files in the folders that parts name."""
        listed = Listed(names=[], sizes=[], changed=[], inside=[], folder="", signed=False)
        look, paths, unmeasured = functools.cache(look_up), [], []
        for value in self.values:
            texts: list[str] = []
            listed["names"].append(spell_part(value, texts, self.clean_text))
            files = [found for found in map(look, texts) if found]
            listed["sizes"].append(sum(f.st_size for f in files) if files else NO_FILE)
            listed["changed"].append(max((f.st_ctime_ns for f in files), default=0))
            listed["signed"] |= any(self.cut_secrets(text) != text for text in texts)
            paths += [self.clean_text(text) for text in texts if "/" in text]
            unmeasured.append([text for text in texts if not look(text)] if folders else [])
        listed["inside"] = count_inside(unmeasured)
        listed["folder"] = find_common_folder(paths)
        return listed

    def clean_text(self, text: str) -> str:
        """A project lies in another folder for each job, so its files have relative names."""
        if Code.is_project:
            text = text.removeprefix(os.path.join(Code.folder, ""))
        return self.cut_secrets(text).encode(errors="backslashreplace").decode()

    def cut_secrets(self, text: str) -> str:
        for value, name in self.secrets.items():
            text = text.replace(value, name)
        if "://" not in text:
            return text
        address, _, query = re.sub(r"://[^/@]*:[^/@]*@", "://", text).partition("?")
        fields = [(field.partition("=")[0], field) for field in query.split("&") if field]
        is_azure = any(key == "sig" for key, _ in fields)
        kept = [
            field
            for key, field in fields
            if not SIGNATURE.fullmatch(key) and not (is_azure and OF_AZURE.fullmatch(key))
        ]
        return f"{address}?{'&'.join(kept)}" if kept else address


def look_up(path: str) -> os.stat_result | None:
    try:
        found = os.stat(path.removeprefix("file://"))
    except (OSError, ValueError):
        return None
    return found if stat.S_ISREG(found.st_mode) else None


def measure_files(part: Any) -> int:
    """Returns the size of the files of a part, as Listing.describe does."""
    texts: list[str] = []
    spell_part(part, texts, str)
    files = [found for found in map(look_up, texts) if found]
    return sum(f.st_size for f in files) if files else NO_FILE


def spell_part(value: Any, texts: list[str], clean: Any, depth: int = 0) -> str:  # noqa: PLR0911
    """Returns the whole name of a part, and appends each text in it, which may name a file."""

    def spell(inner: Any) -> str:
        return spell_part(inner, texts, clean, depth + 1)

    if isinstance(value, (str, os.PathLike)) or (
        isinstance(value, bytes) and look_up(os.fsdecode(value))
    ):
        texts.append(text := os.fsdecode(value))
        return str(clean(text) if depth == 0 else f'"{clean(text)}"')
    if isinstance(value, (type(None), bool, int, float, range, slice, enum.Enum)):
        return str(value)
    if getattr(value, "ndim", None) == 0 and hasattr(value, "item"):
        return spell_part(value.item(), texts, clean, depth)
    fields = list_fields(value)
    if depth == MAX_DEPTH or fields is None or len(fields) > MAX_ITEMS:
        if type(value).__module__ in ("datetime", "uuid", "decimal"):
            return str(value)
        return f"{type(value).__name__} {fingerprint(value)[:32]}"
    if isinstance(fields, Mapping):
        return f"({', '.join(sorted(f'{key}={spell(inner)}' for key, inner in fields.items()))})"
    return f"({', '.join(map(spell, fields))})"


def find_common_folder(paths: list[str]) -> str:
    """Includes the last slash. os.path.commonpath would merge the two slashes of a URL."""
    first, last = min(paths, default=""), max(paths, default="")
    while not last.startswith(folder := first[: first.rfind("/") + 1]):
        first = folder[:-1]
    return folder


def list_fields(value: Any) -> Any:
    """Returns what is inside of a value, as a mapping or a sequence, or None."""
    if isinstance(value, (Mapping, list, tuple)):
        return value
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {f.name: getattr(value, f.name, None) for f in dataclasses.fields(value)}
    if hasattr(value, "tobytes"):
        return value.tolist() if getattr(getattr(value, "dtype", None), "kind", "") == "U" else None
    if type(value).__module__.startswith("pyarrow") and hasattr(value, "path"):  # a fragment
        return [value.path, *(group.id for group in getattr(value, "row_groups", ()))]
    if type(value).__module__ in ("datetime", "uuid", "decimal") or callable(value):
        return None
    names = [*getattr(value, "__dict__", ()), *getattr(type(value), "__slots__", ())]
    return {name: getattr(value, name, None) for name in names if name[:2] != "__"} or None
