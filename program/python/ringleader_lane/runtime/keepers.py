"""Chooses the keeper for a program's library. Only that library is imported."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..arrays.keeper import ArrayKeeper
from ..arrays.recipe import ArrayRecipe
from ..core.messages import KeeperOptions
from ..state.keeper import Keeper, State

if TYPE_CHECKING:
    from ..torch.recipe import TorchRecipe


def open_keeper(
    recipe: ArrayRecipe | TorchRecipe, options: KeeperOptions, memory: int | None, state: State
) -> Keeper:
    """memory is the file in which the lanes read the model; None: there are no lanes."""
    if isinstance(recipe, ArrayRecipe):
        return ArrayKeeper(recipe, options, memory, state)
    from ..torch.keeper import TorchKeeper
    from ..torch.rowkeeper import RowKeeper

    gathers = recipe.rows or recipe.functions.has_joint_loss()
    if recipe.functions.has_trainer():
        from ..trainers.keeper import TrainerKeeper, TrainerRowKeeper

        return (TrainerRowKeeper if gathers else TrainerKeeper)(recipe, options, memory, state)
    return (RowKeeper if gathers else TorchKeeper)(recipe, options, memory, state)
