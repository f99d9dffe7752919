"""The state of an optimizer as JSON."""

from __future__ import annotations

import collections
import json
import random
import struct
from typing import Any

import numpy
import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.state.trees import decode_tree, encode_tree


def draw_tree(draw: random.Random, depth: int) -> Any:
    if depth == 0:
        bits = struct.unpack("<d", draw.randbytes(8))[0]
        return draw.choice([None, True, -(2**70), bits, -0.0, "ü\n", b"\0", numpy.float32(0.1)])
    parts = [draw_tree(draw, draw.randrange(depth)) for _ in range(draw.randrange(4))]
    keyed = list(zip([7, "7", (1, 2.5)], parts, strict=False))
    return draw.choice(
        [
            parts,
            tuple(parts),
            dict(keyed),
            collections.OrderedDict(keyed),
            collections.deque(parts, maxlen=5),
            collections.Counter({3: 2}),
            frozenset({len(parts)}),
        ]
    )


@pytest.mark.parametrize("seed", range(5))
def test_a_tree_keeps_its_types_and_bits(seed: int) -> None:
    draw = random.Random(seed)
    for _ in range(100):
        tree = draw_tree(draw, 4)
        text = json.dumps(encode_tree(tree, "state", lambda *_: None), allow_nan=False)
        assert repr(decode_tree(json.loads(text), lambda _: None)) == repr(tree)


def test_an_object_is_refused_with_its_path() -> None:
    with pytest.raises(Refused, match="a range in its state, at state/a/1"):
        encode_tree({"a": [0, range(3)]}, "state", lambda *_: None)
