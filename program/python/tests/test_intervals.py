"""A scheduler that would fail when it is due is refused before the first step."""

from __future__ import annotations

from typing import Any

import pytest
from jobs import Job

from ringleader_lane.core.errors import Refused

torch = pytest.importorskip("torch")


@pytest.mark.parametrize(
    ("interval", "frequency", "steps", "is_due"),
    [("epoch", 1, 4, True), ("epoch", 2, 7, False), ("step", 3, 3, True), ("step", 5, 9, False)],
)
def test_plateau_without_validation(
    interval: str, frequency: int, steps: int, is_due: bool
) -> None:
    """An epoch has 4 steps."""

    def optimizer(model: Any, config: Any) -> Any:
        sgd = torch.optim.SGD(model.parameters(), lr=0.1)
        plateau = torch.optim.lr_scheduler.ReduceLROnPlateau(sgd)
        timing = {"interval": interval, "frequency": frequency}
        return sgd, {"scheduler": plateau, "monitor": "loss", **timing}

    program = {"model": lambda config: torch.nn.Linear(2, 1), "optimizer": optimizer}
    if is_due:
        with pytest.raises(Refused, match=r"ReduceLROnPlateau whose step\(\) needs an argument"):
            Job(program, steps)
    else:
        Job(program, steps).train(steps)
