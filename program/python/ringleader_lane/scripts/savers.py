"""Calls the hooks that a user's subclass of ModelCheckpoint has missed during the job.

Its methods for saving often need what those hooks have prepared. The training is over, so no error
in them may end the script. But if the saving itself fails, the script does not count as a success.
"""

from __future__ import annotations

import contextlib
import functools
import traceback
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from ..core.patching import replace_attributes
from ..trainers.lightning import private
from ..trainers.lightning.adapter import LightningAdapter
from ..trainers.lightning.readers import may_use_batch
from ..trainers.unsupported import list_overridden
from .loading import print_note

if TYPE_CHECKING:
    import lightning.pytorch as pl
    from lightning.pytorch.callbacks import ModelCheckpoint

BEGINNING = "on_fit_start", "on_train_start"
TRAINING = "on_train_epoch_start", "on_train_batch_start", "on_train_batch_end"
VALIDATION = (
    *("on_validation_start", "on_validation_epoch_start"),
    *("on_validation_epoch_end", "on_validation_end"),
)
END = "on_train_end", "on_fit_end"
SAVING = "while it saves"  # the place of an error that is in no hook
# The number of arguments that describe a batch. They follow the trainer and the module.
ARGUMENTS = {"on_train_batch_start": 2, "on_train_batch_end": 3}
# These need a forward or a backward pass, and none follows the training.
WITHIN_PASSES = {
    *("on_before_zero_grad", "on_before_backward", "on_after_backward"),
    *("on_before_optimizer_step", "on_validation_batch_start", "on_validation_batch_end"),
}


class Saver:
    def __init__(
        self, adapter: LightningAdapter, trainer: pl.Trainer, callback: ModelCheckpoint
    ) -> None:
        self.adapter = adapter
        self.trainer = trainer
        self.callback = callback
        self.base = adapter.library.callbacks.ModelCheckpoint
        self.name = type(callback).__name__
        self.lacks_files = False  # the saving has failed
        is_waived = adapter.unsupported.is_waived
        hooks = (n for n in list_overridden(callback, self.base) if n.startswith("on_"))
        self.hooks = set() if is_waived(self.name) else {n for n in hooks if not is_waived(n)}
        # Hooks rely on each other's work, so none is called if one of them needs a batch.
        batch_hooks = self.hooks & ARGUMENTS.keys()
        self.needing_batch = {h for h in batch_hooks if may_use_batch(callback, self.base, h)}
        self.needing_batch |= self.hooks & WITHIN_PASSES

    def begin(self) -> None:
        if self.needing_batch:
            names = " and ".join(sorted(self.needing_batch))
            print_note(
                f"{self.name} saves without its hooks, because they would run after the training, "
                f"and {names} may need a batch or its index"
            )
        for hook in BEGINNING:
            self.call_hook(hook)

    def end(self) -> None:
        for hook in END:
            self.call_hook(hook)

    def pass_step(self, save: Callable[[], None]) -> None:
        """Calls the hooks of the loaded step, and save where Lightning would save."""
        if not self.hooks:
            save()
            return
        validates = self.adapter.validates
        is_late = not validates or private.saves_after_training(self.callback, self.trainer)
        saving_hook = "on_train_epoch_end" if is_late else "on_validation_end"

        @functools.cache
        def save_once() -> None:
            with self.outlive_error(SAVING):
                save()

        for hook in *TRAINING, *(VALIDATION if validates else ()), "on_train_epoch_end":
            if hook == saving_hook:
                self.call_hook(hook, save_once)
                save_once()
            else:
                self.call_hook(hook)

    def call_hook(self, hook: str, inherited: Callable[[], None] = lambda: None) -> None:
        """inherited takes the place of Lightning's own hook, which would decide about saving."""
        if hook not in self.hooks or self.needing_batch:
            return
        stand_in = {hook: lambda *_, **__: inherited()}
        method = getattr(self.callback, hook)
        unused = [None] * ARGUMENTS.get(hook, 0)
        with replace_attributes(self.base, **stand_in), self.outlive_error(f"in {hook}"):
            method(self.trainer, self.adapter.network, *unused)

    @contextlib.contextmanager
    def outlive_error(self, place: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            # A missed step can explain whether a file exists, but not that a disk is full.
            is_about_existence = isinstance(error, (FileNotFoundError, FileExistsError))
            if isinstance(error, OSError) and not is_about_existence:
                raise
            traceback.print_exc()
            self.lacks_files |= place == SAVING
            print_note(
                f"{self.name} has failed {place}, so its files may be missing; its hooks run only "
                "after the training, and only for the steps that are saved"
            )
