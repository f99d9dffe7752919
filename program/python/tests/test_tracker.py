"""Compares the tracker's incremental scan with a description of all attributes."""

import random
from types import SimpleNamespace

import pytest

pytest.importorskip("torch")

from ringleader_lane.trainers.attributes.owners import HOOKS, LAYER
from ringleader_lane.trainers.attributes.tracker import AttributeKey, Tracker


@pytest.mark.parametrize("seed", range(20))
def test_scan_finds_exactly_the_changes(seed: int) -> None:
    draw, tracker = random.Random(seed), Tracker()
    owners = {kind: SimpleNamespace() for kind in (HOOKS, LAYER)}
    before: dict[str, dict[str, str]] = {kind: {} for kind in owners}
    for kind, owner in owners.items():
        tracker.add_owner(kind, owner, kind)
    for _ in range(200):
        kind, name = draw.choice(list(owners)), draw.choice("abcd")
        attributes, chance = vars(owners[kind]), draw.random()
        if chance < 0.01:
            tracker.kept.add(AttributeKey(kind, name))
        elif chance < 0.4:
            attributes.pop(name, None)
        elif chance < 0.7 and isinstance(attributes.get(name), list):
            attributes[name].append(1)
        else:
            attributes[name] = draw.choice([None, 1, 2, "text", []])
        kinds = draw.sample(list(owners), draw.randint(0, 2))
        want: set[AttributeKey] = set()
        for kind in kinds:
            now = {name: repr(value) for name, value in vars(owners[kind]).items()}
            want |= {AttributeKey(kind, name) for name, _ in now.items() ^ before[kind].items()}
            before[kind] = now
        if kinds:
            assert tracker.scan(*kinds) == want - tracker.kept
