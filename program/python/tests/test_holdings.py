"""A data set's arrays are hashed whole, and its own generators are seeded for each shard."""

from __future__ import annotations

import random
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from ringleader_lane.checks.arrays import HeldArrays
from ringleader_lane.core.corrections import OWN_GENERATORS, begin_corrections
from ringleader_lane.core.seeds import seed_libraries
from ringleader_lane.data.dataset import IndexedData

HOLDERS = {
    "numpy": lambda _, x: x.reshape(10, -1).T,
    "builtins": lambda _, x: [{"label": n, "text": f"no {n}"} for n in x.tolist()],
    "torch": lambda torch, x: torch.tensor(x).bfloat16(),
    "pyarrow": lambda arrow, x: arrow.table({"tokens": [[1, n] for n in x]}),
    "pandas": lambda pandas, x: pandas.DataFrame({"text": x.astype(str)}),
}


def hash_held(held: object) -> dict[str, str]:
    arrays = HeldArrays()
    arrays.add_held({"data": SimpleNamespace(parts=[SimpleNamespace(held=held)])})
    return arrays.take_sums()


@pytest.mark.parametrize("library", HOLDERS)
def test_any_changed_value_counts(library: str) -> None:
    module, draw = pytest.importorskip(library), np.random.default_rng(1)
    values = draw.integers(100, size=3000)
    first = hash_held(HOLDERS[library](module, values))
    assert first == hash_held(HOLDERS[library](module, values.copy()))
    for place in draw.integers(len(values), size=10):
        assert first != hash_held(HOLDERS[library](module, values + (np.arange(3000) == place)))


def test_paths_and_chunks_do_not_count() -> None:
    assert not hash_held([(f"/disk/{n}.jpg", n) for n in range(200)])
    arrow = pytest.importorskip("pyarrow")
    texts = arrow.array(map(str, range(50)))
    assert hash_held(texts) == hash_held(arrow.chunked_array([texts[:7], texts[7:]]))


class Drawing:
    def __init__(self, *generators: Any) -> None:
        self.draws = [generator.random for generator in generators]
        self.generators = generators

    def __len__(self) -> int:
        return 1

    def __getitem__(self, _: int) -> list[float]:
        return [draw() for draw in self.draws]


@pytest.mark.parametrize("kind", [random.Random, np.random.default_rng, np.random.RandomState])
def test_generators_follow_the_shard_and_their_place(kind: Any) -> None:
    def read(seed: int, corrections: str = OWN_GENERATORS) -> Any:
        begin_corrections(corrections)
        data = IndexedData(Drawing(kind(7), kind(7), kind(), kind()), lambda: None)
        seed_libraries(seed)
        return data.read_examples([0, 0])

    first, second = read(1)
    assert [first, second] == read(1) != read(2)
    assert first[0] == first[1]
    assert len({*first, *second}) == 6
    assert read(1, "")[0][0] == kind(7).random()  # a run that has begun


class Shuffled:
    def __init__(self) -> None:
        self.generator, self.order = np.random.default_rng(3), np.arange(0)

    def __getitem__(self, index: int) -> int:
        if not self.order.size:
            self.order = self.generator.permutation(20)
        return int(self.order[index])


class Joined:
    def __init__(self) -> None:
        self.parts = Drawing(random.Random(), random), Shuffled()

    def __len__(self) -> int:
        return 40

    def __getitem__(self, index: int) -> object:
        return self.parts[index // 20][index % 20]


@pytest.mark.parametrize("first", [0, 20, 39])
def test_an_order_that_is_drawn_once_is_that_of_plain_python(first: int) -> None:
    begin_corrections(OWN_GENERATORS)
    data, fresh = IndexedData(Joined(), lambda: None), IndexedData(Joined(), lambda: None)
    seed_libraries(first)
    data.read_examples([first])
    seed_libraries(1)
    examples = data.read_examples(list(range(40)))
    assert examples[20:] == np.random.default_rng(3).permutation(20).tolist()
    seed_libraries(1)
    assert examples == fresh.read_examples(list(range(40)))
