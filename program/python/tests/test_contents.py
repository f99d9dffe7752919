"""The changes that a hook has made to its callback can be undone, at little cost."""

import copy
import weakref
from collections import Counter, deque
from types import SimpleNamespace

import pytest

pytest.importorskip("torch")
contents = pytest.importorskip("ringleader_lane.scripts.contents")


def test_each_kind_of_container_is_restored() -> None:
    holder = SimpleNamespace(
        names={"first"},
        recent=deque([1, 2], maxlen=2),
        counts=Counter(steps=3),
        pair=([], SimpleNamespace(loss=1.5)),
    )
    expected = copy.deepcopy(holder)
    before = contents.Contents(holder)

    holder.names.add("second")
    holder.recent.append(3)
    holder.counts.update(["steps", "epochs"])
    holder.pair[0].append("batch")
    holder.pair[1].loss = None
    holder.batch = "batch"
    before.restore()

    assert holder == expected


def test_a_data_set_has_each_type_examined_once(monkeypatch: pytest.MonkeyPatch) -> None:
    examined: Counter[type] = Counter()
    is_users_object = contents.is_users_object

    def count_call(value: object) -> bool:
        examined[type(value)] += 1
        return is_users_object(value)

    monkeypatch.setattr(contents, "is_users_object", count_call)
    rows = [{"text": str(row), "tokens": [row, row + 1]} for row in range(1000)]
    contents.Contents(SimpleNamespace(rows=rows))

    assert examined == {str: 1, int: 1}


def test_a_proxy_of_a_deleted_object_is_left_alone() -> None:
    holder = SimpleNamespace(proxy=weakref.proxy(set()), step=1)
    before = contents.Contents(holder)

    holder.step = 2
    before.restore()

    assert holder.step == 1
