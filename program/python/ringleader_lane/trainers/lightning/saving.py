"""Tells at which steps a ModelCheckpoint saves, and which of them the job keeps: see ../saving.py."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.objections import add_objection
from ..saving import is_affordable, join_periods, keeps_period
from . import private

if TYPE_CHECKING:
    from lightning.pytorch.callbacks import ModelCheckpoint

    from .base import LightningBase

UNEVEN = (
    "trainer validates at no fixed number of steps, so the job chooses its best checkpoint among "
    "the ends of epochs; expected an interval that divides the epoch"
)


class Schedule:
    """The steps at which a ModelCheckpoint decides whether to save."""

    def __init__(self, adapter: LightningBase, saver: ModelCheckpoint) -> None:
        self.adapter, self.saver = adapter, saver
        self.every_steps, self.every_epochs, self.is_timed = private.read_intervals(saver)
        self.at_epoch_end = private.saves_after_training(saver, adapter.trainer)

    def is_due(self, step: int, last: int) -> bool:
        """step is the number of completed steps, and last that with which the training ends."""
        if self.every_steps:
            return step % self.every_steps == 0
        epoch, done = divmod(step - 1, self.adapter.batches.steps_per_epoch)
        if not self.every_epochs or (epoch + 1) % self.every_epochs:
            return False
        if self.at_epoch_end:
            return done + 1 == self.adapter.batches.steps_per_epoch or step == last
        return self.adapter.batches.count_rounds(step - 1) in self.list_validated(step - 1)

    def is_due_within(self, step: int) -> bool:
        """Tells whether the saver decides between the accumulated batches that follow a step.

        The weights are then still those of that step.
        """
        if self.every_steps or self.at_epoch_end or not self.every_epochs:
            return False
        batches = self.adapter.batches
        if (step // batches.steps_per_epoch + 1) % self.every_epochs:
            return False
        return any(done < batches.count_rounds(step) for done in self.list_validated(step))

    def list_validated(self, step: int) -> list[int]:
        """Returns after how many of its rounds the update of a step validates."""
        trainer, batches = self.adapter.trainer, self.adapter.batches
        if not self.adapter.validates_in(step):
            return []
        first = batches.find_first(step)
        if not trainer.check_val_every_n_epoch:  # the count of batches continues across epochs
            first += step // batches.steps_per_epoch * batches.count_epoch_rounds()
        rounds = range(1, batches.count_rounds(step) + 1)
        return [done for done in rounds if (first + done) % trainer.val_check_batch == 0]

    def find_period(self) -> int:
        """Returns a number that divides each step that is due, apart from the last one."""
        if self.every_steps:
            return self.every_steps
        if self.at_epoch_end:
            return self.every_epochs * self.adapter.batches.steps_per_epoch
        return self.adapter.find_period() or 1

    def needs_steps(self) -> bool:
        """Tells whether the job's last and best checkpoints are not enough for the saver."""
        saver, adapter = self.saver, self.adapter
        if saver.save_top_k == 0 or not (self.every_steps or self.every_epochs):
            return False
        if saver.save_top_k == -1 or not saver.monitor:
            return bool(saver.save_top_k == -1)
        is_followed = adapter.validation_cycle and not self.at_epoch_end
        return not self.is_ranked() or not (adapter.find_period() or is_followed)

    def is_ranked(self) -> bool:
        """Tells whether the job scores its own checkpoints as the saver does."""
        saver = self.saver
        is_first = {saver.mode: saver.monitor} == self.adapter.find_best()
        return is_first and saver.save_top_k > 0 and not private.has_interval(saver)

    def is_kept_unasked(self, steps: int) -> bool:
        """With save_top_k=-1 and a fixed period, the trainer itself would keep as many."""
        is_regular = self.every_steps or self.at_epoch_end or self.adapter.find_period()
        if self.saver.save_top_k == -1 and is_regular:
            return True
        return is_affordable(self.adapter.network, steps // self.find_period())


def list_schedules(adapter: LightningBase) -> list[Schedule]:
    return [Schedule(adapter, saver) for saver in adapter.list_savers()]


def choose_keep_every(adapter: LightningBase, steps: int) -> int:
    wanted = [s for s in list_schedules(adapter) if s.needs_steps() and s.is_kept_unasked(steps)]
    periods = [schedule.find_period() for schedule in wanted]
    joined = join_periods(periods, steps)
    if not joined or joined in periods or is_affordable(adapter.network, steps // joined):
        return joined
    return min(periods)  # check_savers objects to the others


def check_savers(adapter: LightningBase) -> list[str]:
    """Objects to the checkpoints that a script would lack. Returns notes."""
    notes, steps = [], adapter.steps
    for schedule in list_schedules(adapter):
        saver = schedule.saver
        name = f"checkpoints:{saver.monitor or type(saver).__name__}"
        subject = f"trainer has a {type(saver).__name__} that "
        subject += f"monitors {saver.monitor}" if saver.monitor else "keeps all of its checkpoints"
        if schedule.is_timed and (saver.monitor or saver.save_top_k == -1):
            reason = f"{subject}, and saves by the clock, which decides nothing in a job"
            add_objection(name, "trainer", reason, "use every_n_train_steps")
        if not schedule.needs_steps():
            continue
        period = schedule.find_period()
        if keeps_period(adapter.plan.get("keep_every", 0), period, steps):
            continue
        if schedule.is_ranked():  # the job has other validations, which may find the same step
            notes.append(UNEVEN)
            continue
        reason = (
            f"{subject}, and the job does not keep the {steps // period} steps that this needs, so "
            "the script would get only the job's last and best checkpoints"
        )
        remedy = f"set how.checkpoint.every and how.checkpoint.keep_every to {period}"
        if keeps_period(choose_keep_every(adapter, steps), period, steps):
            notes.append(f"{reason}; {remedy}")  # the user has set a keep_every of their own
        else:
            add_objection(name, "trainer", reason, remedy)
    return list(dict.fromkeys(notes))
