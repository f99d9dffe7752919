"""Gives the model of a forked job the tensors of its source, and decides what is frozen."""

from __future__ import annotations

import hashlib
from typing import Any

import torch

from ...core.errors import Refused
from ...core.messages import Beginning, Settings
from ...core.tensorfile import OPTIMIZER, Stored
from ...state.carryover import Fork, refuse_fork
from ...state.keeper import State
from ...state.trees import decode_tree, encode_tree, put_number
from ..parts import Parts
from ..settings import get_inline, put_inline, read_settings
from ..states import flatten, is_optimizer_state, number_unnamed
from ..tensors import Tensors, store_tensor
from .optimizers import Source

MAX_SETTING = 1 << 18  # elements; the state has no larger tensor that has its first value


def hash_stored(t: Stored) -> str:
    return hashlib.sha256(t.read()).hexdigest()


def describe_beginning(network: torch.nn.Module, first: Tensors) -> Beginning:
    """first has the first values of the model's tensors."""
    settings = read_settings(network)
    trained = set(settings["trained"])
    small = (n for n, t in first.items() if n not in trained and t.numel() <= MAX_SETTING)
    return {
        "trained": settings["trained"],
        "resting": settings["resting"],
        "extra": describe_extra(settings),
        "constants": {name: hash_stored(store_tensor(first[name])) for name in small},
    }


def carry_tensors(
    first: Tensors, state: State, fork: Fork, grown: dict[str, int]
) -> dict[str, Stored]:
    """Returns the tensors of a source that the model must load. first has its own first values.

    A tensor that training has never changed is a setting, such as a margin or the weights of the
    classes, unless another seed may have drawn it anew. grown has the tables with more rows.
    """
    loaded = {name: t for name, t in state.tensors.items() if not name.startswith(OPTIMIZER)}
    for name, stored in loaded.items():
        t = store_tensor(first[name]) if name in first else None
        if t is None or t.dtype != stored.dtype or (t.shape != stored.shape and name not in grown):
            here = f"no tensor {name}" if t is None else f"{name} as {t.dtype} {t.shape}"
            cause = f"has {here}, and the source has {stored.dtype} {stored.shape}"
            raise Refused(f"model {cause}; want the model of the source", "model")
    for name, digest in state.tree["constants"].items():  # large ones, which the state lacks
        if name not in first or hash_stored(store_tensor(first[name])) != digest:
            cause = f"gives {name} another first value than the source, which has never changed it"
            raise refuse_fork("model", cause, "the same value")
    constants = fork.beginning["constants"] if fork.beginning else {}
    settings = [
        name
        for name, digest in constants.items()
        if name in loaded and hash_stored(loaded[name]) == digest
        if hash_stored(store_tensor(first[name])) != digest
    ]
    if fork.reseeded:
        fork.note("the fork has another seed, and keeps the source's values of {}", settings)
        settings = []
    fork.note("the fork takes the new values of {}, which training has never changed", settings)
    new = [name for name in first if name not in loaded and name not in state.tree["constants"]]
    fork.note("the source lacks {}; the fork begins with the first values", new)
    return {name: t for name, t in loaded.items() if name not in settings}


def carry_settings(
    now: Settings, new: Settings, old: Beginning | None, network: torch.nn.Module, fork: Fork
) -> Settings:
    """Returns what is trained, what is in eval mode, and the extra states of layers.

    A change that update has made stays, unless the new job begins otherwise than the source did.
    old is None if the new job has no update: nothing would make such a change.
    """

    def merge_names(names: Any, present: list[str], first: list[str], own: list[str]) -> list[str]:
        a, b, c = set(present), set(first), set(own)
        return [n for n in names if (n in a if (n in b) == (n in c) else n in c)]

    trained, resting = new["trained"], new["resting"]
    if old is not None:
        parameters, layers = dict(network.named_parameters()), dict(network.named_modules())
        trained = merge_names(parameters, now["trained"], old["trained"], trained)
        resting = merge_names(layers, now["resting"], old["resting"], resting)
    before, after = set(now["trained"]), set(trained)
    fork.note("the fork freezes {}", (n for n in now["trained"] if n not in after))
    fork.note("the fork trains {}, unlike its source", (n for n in trained if n not in before))
    frozen = before - after
    present, own = (decode_tree(x["extra"], get_inline) for x in (now, new))
    first = fork.beginning["extra"] if fork.beginning else describe_extra(new)
    extra = {**own, **fork.merge(present, decode_tree(first, lambda x: x), own)}
    return {
        "trained": trained,
        "resting": resting,
        "extra": encode_tree({name: extra[name] for name in own}, "get_extra_state()", put_inline),
        "summed": [*trained, *(name for name in now["summed"] if name not in frozen)],
    }


def describe_extra(settings: Settings) -> Any:
    """Returns the extra states of layers without their arrays, encoded."""
    return encode_tree(decode_tree(settings["extra"], get_inline), "", put_number)


def infer_beginning(
    now: Settings, new: Settings, source: Source, parts: Parts, fork: Fork
) -> Beginning:
    """Guesses how a source began whose checkpoint is too old to record it.

    A parameter was frozen at first if it was never
    summed. It was trained at first if the source's first optimizer had it and the new ones lack it.
    Of the others, one that the new job freezes may have been thawed by update, and stays trained.
    """
    known = {n for n, p in parts.network.named_parameters() if id(p) in (parts.list_known() or ())}
    at_first: set[str] = set()
    for name, groups in source.groups.items():
        if is_optimizer_state(first := source.first[name]):
            pairs = zip(number_unnamed(groups), first["param_groups"], strict=False)
            at_first.update(flatten([members[: len(g["params"])] for members, g in pairs]))
    summed, own = set(now["summed"]), set(new["trained"])
    unsure = [n for n in now["trained"] if n not in own and n in known and n in at_first]
    fork.note(
        "the fork goes on training {}, which model returns frozen: the source is of an earlier "
        "version, and does not tell whether update has thawed that; --start-from would freeze it",
        unsure,
    )
    trained = [n for n in summed if n in own or (n in at_first and n not in known)]
    return {"trained": trained, "resting": new["resting"], "extra": None, "constants": {}}
