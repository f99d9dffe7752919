"""A script of transformers for torchrun. It writes what train has left, for a comparison."""

import json
import sys
from pathlib import Path
from typing import Any

import torch
import transformers

out = Path(sys.argv[1])


class Level(torch.nn.Module):
    """Is best after its third epoch."""

    def __init__(self) -> None:
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(1))
        self.register_buffer(
            "table", torch.zeros(1 << 20)
        )  # a checkpoint lacks it until it changes

    def forward(self, labels: torch.Tensor, **rest: Any) -> dict[str, torch.Tensor]:
        """The Trainer multiplies the loss by its processes, whether it uses the count or not."""
        loss = (self.level - (labels.max() if self.training else 0.35)).square().mean()
        if sys.argv[2] == "counted" and self.training:
            return {"loss": 2 * loss * len(labels) / rest["num_items_in_batch"]}
        return {"loss": loss}


class Trainer(transformers.Trainer):
    def _get_train_sampler(self, *_: Any) -> Any:
        return torch.utils.data.SequentialSampler(self.train_dataset)


class Hooks(transformers.TrainerCallback):
    def on_step_end(self, _: Any, state: Any, *__: Any, **parts: Any) -> None:
        if state.global_step == 11:
            parts["model"].table += 1

    def on_save(self, arguments: Any, state: Any, *_: Any, **__: Any) -> None:
        if state.is_world_process_zero:
            Path(arguments.output_dir, f"checkpoint-{state.global_step}", "mine").write_text("")


arguments = transformers.TrainingArguments(
    str(out),
    use_cpu=True,
    ddp_backend="gloo",
    report_to="none",
    disable_tqdm=True,
    optim="sgd",
    lr_scheduler_type="constant",
    max_grad_norm=0,
    per_device_train_batch_size=4,
    num_train_epochs=4,
    eval_strategy="epoch",
    save_strategy="epoch",
    load_best_model_at_end=True,
)
arguments.learning_rate = 0.0125 * arguments.world_size
rows = [{"labels": i / 24} for i in range(24)]
trainer = Trainer(Level(), arguments, train_dataset=rows, eval_dataset=rows[:8], callbacks=[Hooks])
trainer.train()
if trainer.is_world_process_zero():
    best, model = Path(trainer.state.best_model_checkpoint), trainer.model
    left = [
        f"{model.level.item():.4f}",
        model.table.sum().item(),
        best.name,
        (best / "mine").exists(),
    ]
    (out / "result").write_text(json.dumps(left))
if torch.distributed.is_initialized():  # Gloo's threads may abort a process that just exits
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()
