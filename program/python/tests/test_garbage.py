"""Large imports are spared the garbage collector, which otherwise works as usual."""

import gc
import sys
import weakref
from types import ModuleType

import pytest

from ringleader_lane.core.garbage import MANY_OBJECTS, pause_collection
from ringleader_lane.core.seeds import seed_imports


class Cycle:
    def __init__(self) -> None:
        self.itself = self


def test_promoted_objects_can_be_found_and_collected() -> None:
    gc.unfreeze()  # what the tests of trainers have frozen would prevent the promotion
    with pause_collection():
        cycles = [Cycle() for _ in range(2 * MANY_OBJECTS)]
    assert gc.isenabled()
    first = weakref.ref(cycles[0])
    assert any(found is first() for found in gc.get_objects(generation=2))
    cycles.clear()
    gc.collect()
    assert first() is None


def test_frozen_objects_stay_frozen() -> None:
    frozen = Cycle()
    gc.freeze()
    try:
        with pause_collection():
            _ = [Cycle() for _ in range(2 * MANY_OBJECTS)]
        assert not any(found is frozen for found in gc.get_objects())
    finally:
        gc.unfreeze()


def test_a_disabled_collector_stays_disabled() -> None:
    with pause_collection():
        with pause_collection():
            pass
        assert not gc.isenabled()


def test_a_lazy_import_is_paused(monkeypatch: pytest.MonkeyPatch) -> None:
    class Lazy(ModuleType):
        def __getattr__(self, name: str) -> None:
            collects[name] = gc.isenabled()

    collects: dict[str, bool] = {}
    monkeypatch.setitem(sys.modules, "transformers", Lazy("transformers"))
    with seed_imports(0):
        __import__("transformers", fromlist=["Trainer"])
    assert not collects["Trainer"]
