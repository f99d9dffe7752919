"""What a forked job takes from its source: what was learned, and no settings.

The new code builds model and optimizer. A value of the checkpoint then replaces one of theirs only
if training has made it. Three versions of each value tell that, as in a three-way merge:

    now   the checkpoint's value
    old   what the source's settings alone would give at this step
    new   what the new settings give at this step
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any

from ..core.epochs import Epochs
from ..core.errors import Refused
from ..core.messages import ForkRequest
from .trees import decode_tree, encode_tree, put_number

NAMED = 6  # things in a note


class Fork:
    """The source of a forked job, and the notes about what differs from it."""

    def __init__(self, request: ForkRequest, epochs: Epochs) -> None:
        self.epochs = epochs  # of the new job
        self.step, self.reseeded = request["step"], request["reseeded"]
        self.beginning = request["beginning"]  # None: the checkpoint does not record it
        self.dry_runs = request.get("dry_runs") or [{}, {}]
        self.is_same_program, self.rate = request.get("same_program", False), request.get("rate")
        self.notes: list[str] = []
        self.changed: list[str] = []  # settings, with their values
        self.factors: list[str] = []  # by which training has moved rates
        self.kept: list[str] = []  # values that both training and the new job have changed

    def note(self, text: str, names: Iterable[str]) -> None:
        """Adds a note whose text has {} for the names, unless there are none."""
        if listed := list(names):
            more = f" and {len(listed) - NAMED} more" if len(listed) > NAMED else ""
            self.notes.append(text.replace("{}", ", ".join(listed[:NAMED]) + more))

    def list_notes(self) -> list[str]:
        self.note("the fork changes {}", dict.fromkeys(self.changed))
        text = "the fork keeps {}: training has moved it, so its new first value has no effect"
        self.note(text, dict.fromkeys(self.kept))
        text = (
            "the fork multiplies the new rate by {}, as update or a metric had done in the source"
        )
        text += ", until update sets another; what.program.fork_rate: new drops the factor"
        self.note(text, dict.fromkeys(self.factors))
        return self.notes

    def merge(self, now: Any, old: Any, new: Any, name: str = "") -> Any:
        """Returns the fork's value. old has None for arrays, which always count as learned."""
        if all(isinstance(x, dict) for x in (now, old, new)):
            return self.merge_mappings(now, old, new)
        if all(isinstance(x, (list, tuple)) and len(x) == len(now) for x in (now, old, new)):
            return type(now)(self.merge(*x, name) for x in zip(now, old, new, strict=True))
        if has_arrays(now) or (is_same(old, new) and (name != "lr" or is_same(now, old))):
            return now
        return self.merge_changed(now, old, new, name)

    def merge_changed(self, now: Any, old: Any, new: Any, name: str) -> Any:
        """Is merge for a plain value whose setting differs. A name with _ gets no note."""
        shown = not name.startswith("_")
        if is_same(now, old):
            if shown:
                self.changed.append(f"{name} from {show(now)} to {show(new)}")
            return new
        if name == "lr":
            return self.scale_rate(now, old, new)
        if not is_finite(old) or not is_finite(new):  # the best of no values, in another direction
            return new
        if shown:
            self.kept.append(f"{name} = {show(now)}")
        return now

    def scale_rate(self, now: Any, old: Any, new: Any) -> Any:
        """Keeps the factor by which a metric or the program's update has moved a rate."""
        factor = float(now) / float(old) if old and now and new is not None else math.nan
        if not math.isfinite(factor):
            return now if is_same(old, new) else new
        self.factors.append(f"{factor:.3g}")
        return now if is_same(old, new) else new * factor

    def merge_mappings(self, now: dict[Any, Any], old: dict[Any, Any], new: dict[Any, Any]) -> Any:
        now, old = match_keys(now, new), match_keys(old, new)
        merged = now.copy()
        for key in {**now, **new}:
            if key not in now:
                if key not in old:
                    merged[key] = new[key]
            elif key in old and key in new:
                merged[key] = self.merge(now[key], old[key], new[key], str(key))
            elif key in old:
                del merged[key]
        return merged


def strip_compiled(name: str) -> str:
    """Returns the name that a tensor or a layer has without torch.compile."""
    return ".".join(part for part in name.split(".") if part != "_orig_mod")


def match_keys(source: dict[Any, Any], new: dict[Any, Any]) -> dict[Any, Any]:
    """Gives a source's entries, such as averaged weights, the names that they have in the fork."""
    added = {strip_compiled(k): k for k in new if isinstance(k, str) and k not in source}
    lost = {k: strip_compiled(k) for k in source if isinstance(k, str) and k not in new}
    renamed = {key: added[plain] for key, plain in lost.items() if plain in added}
    return {renamed.get(key, key): value for key, value in source.items()} if renamed else source


def refuse_fork(function: str, cause: str, want: str) -> Refused:
    """Refuses a source whose weights fit the model. --start-from refuses any other too."""
    text = f"{function} {cause}; want {want}, or --start-from for the weights alone"
    return Refused(text, function)


def simplify(value: Any) -> Any:
    """Returns a copy with a float for each array that is one number, and None for other arrays."""
    return decode_tree(encode_tree(value, "", put_number), lambda x: x)


def is_same(a: Any, b: Any) -> bool:
    return repr(simplify(a)) == repr(simplify(b))  # NaN equals NaN


def has_arrays(value: Any) -> bool:
    """Tells whether a tree has an array of more than one number."""
    shapes: list[Any] = []
    encode_tree(value, "", lambda _, array: shapes.extend(array.shape))
    return bool(shapes)


def is_finite(value: Any) -> bool:
    return not isinstance(value, float) or math.isfinite(value)


def show(value: Any) -> str:
    plain = simplify(value)
    return f"{plain:.6g}" if isinstance(plain, float) else f"{plain!r:.40}"
