"""When a scheduler steps, as the dicts of Lightning's configure_optimizers say it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from torch.optim.lr_scheduler import ReduceLROnPlateau

from ..core.epochs import Epochs
from ..core.errors import Refused

# Entries that have no state. Those without an effect here serve Lightning's logs.
BESIDE_SCHEDULER = ("interval", "frequency", "monitor", "strict", "name", "reduce_on_plateau")


class Interval(NamedTuple):
    by_epoch: bool
    frequency: int  # the scheduler steps after this many steps of an epoch, or epochs

    def is_due(self, step: int, epochs: Epochs) -> bool:
        """Tells whether the scheduler steps in the update from step to step + 1."""
        if self.by_epoch and not epochs.steps:
            raise Refused(
                'optimizer returned the interval "epoch", and a stream has no epochs; want "step"',
                "optimizer",
            )
        if self.by_epoch:
            complete = epochs.find_epoch(step + 1)
            return complete > epochs.find_epoch(step) and complete % self.frequency == 0
        return (epochs.find_index(step) + 1) % self.frequency == 0


def is_setting(mapping: Mapping[Any, Any], key: Any) -> bool:
    is_plain = isinstance(mapping[key], (str, int))
    return is_plain and (key == "monitor" or ("scheduler" in mapping and key in BESIDE_SCHEDULER))


def list_mappings(value: Any) -> Iterator[Mapping[Any, Any]]:
    if isinstance(value, Mapping):
        yield value
        value = list(value.values())
    for part in value if isinstance(value, (list, tuple)) else ():
        yield from list_mappings(part)


def read_intervals(returned: Any) -> dict[int, Interval]:
    """Returns the intervals in what optimizer has returned, by the ids of their schedulers."""
    intervals = {}
    for config in (m for m in list_mappings(returned) if "scheduler" in m):
        if not config.keys() & {"interval", "frequency"}:
            continue
        interval, frequency = config.get("interval", "epoch"), config.get("frequency", 1)
        if interval not in ("step", "epoch") or not isinstance(frequency, int) or frequency < 1:
            raise Refused(
                f"optimizer returned the interval {interval!r} with the frequency {frequency!r}; "
                'want "step" or "epoch", and a whole number from 1 on',
                "optimizer",
            )
        intervals[id(config["scheduler"])] = Interval(interval == "epoch", frequency)
    return intervals


def read_monitors(returned: Any) -> dict[int, str]:
    """Returns the names of the metrics that schedulers take, by the ids of the schedulers."""
    monitors = {}
    for config in (m for m in list_mappings(returned) if isinstance(m.get("monitor"), str)):
        scheduler = config.get("scheduler", config.get("lr_scheduler"))
        if isinstance(scheduler, Mapping):
            scheduler = scheduler.get("scheduler")
        if config.get("reduce_on_plateau") or isinstance(scheduler, ReduceLROnPlateau):
            monitors[id(scheduler)] = config["monitor"]
    return monitors


def note_missing_interval(returned: Any, timed: set[int]) -> list[tuple[str, str]]:
    """Names a scheduler in one of Lightning's forms, which would step once an epoch there."""
    found = [m.get("lr_scheduler") for m in list_mappings(returned)]
    if isinstance(returned, tuple) and [type(part) for part in returned] == [list, list]:
        found += returned[1]
    schedulers = [s.get("scheduler") if isinstance(s, Mapping) else s for s in found]
    return [
        (
            "optimizer",
            f"optimizer returns a {type(s).__name__} without an interval, and the job steps it in "
            'each step; for Lightning\'s default, return {"scheduler": ..., "interval": "epoch"}',
        )
        for s in schedulers
        if hasattr(s, "optimizer") and id(s) not in timed
    ]
