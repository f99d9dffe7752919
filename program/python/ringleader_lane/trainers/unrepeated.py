"""Names the cause if a trainer's step gives two different answers for one shard."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from ..core.errors import Refused, list_some
from ..core.messages import ShardAnswer

if TYPE_CHECKING:
    from .adapter import Adapter


def describe_answer(adapter: Adapter, answer: ShardAnswer) -> dict[str, object]:
    """Returns what a shard tells the update beside its gradient, by names that the user knows."""
    from .hooks.records import read_writes  # it imports PyTorch

    extra = json.loads(answer.get("extra", "{}"))
    codec = adapter.hooks.state.make_codec()
    report: Any = codec.decode(extra.get("trainer")) or {}
    parts: dict[str, object] = {f"the logged {n}": x for n, x in (extra.get("sums") or {}).items()}
    parts |= {f"the output {n}": x for n, x in report.get("outputs", {}).items()}
    parts |= {f"the metric {n}": x for n, x in report.get("metrics", {}).items()}
    writes: dict[str, list[object]] = {}
    for write in read_writes(report):
        writes.setdefault(write.key.describe(), []).append(tuple(write))
    return {name: codec.encode(value, "") for name, value in (parts | writes).items()}


def refuse_unrepeated(
    adapter: Adapter, first: tuple[ShardAnswer, int], second: tuple[ShardAnswer, int]
) -> Refused:
    """Gets two answers for the same shard, each with the hash of its gradient."""
    before = describe_answer(adapter, first[0])
    after = describe_answer(adapter, second[0])
    names = [name for name in before | after if before.get(name) != after.get(name)]
    if first[1] != second[1] or not names:
        what = "gradient" if first[1] != second[1] else "result"
        return Refused(
            f"trainer has a training step that gives another {what} when it is called again with "
            "the same examples; expected a result that depends only on the batch, the trainer's "
            "state, and the random numbers of torch, numpy and random",
            "trainer",
        )
    return Refused(
        f"trainer has a training step that gives {list_some(names)} a different value each time, "
        "although its gradient is the same; expected a value that follows from the batch, or a "
        "duration from the module time that is kept as a plain number",
        "trainer",
    )
