"""Each argument of TrainingArguments and of transformers.Trainer, with a usual value."""

import sys
from pathlib import Path
from typing import Any

import tokenizers
import torch
import transformers
from transformers import LlamaConfig, LlamaForCausalLM, Trainer, TrainingArguments
from weights import flatten, write_weights


def build_model() -> LlamaForCausalLM:
    torch.manual_seed(0)
    sizes = dict(vocab_size=12, hidden_size=8, intermediate_size=8, initializer_range=0.3)
    return LlamaForCausalLM(LlamaConfig(**sizes, num_hidden_layers=1, num_attention_heads=2))


def list_rows(count: int) -> list[dict[str, list[int]]]:
    """The texts have 1 to 5 tokens that count."""
    ids = torch.randint(1, 12, (count, 6), generator=torch.Generator().manual_seed(count)).tolist()
    return [
        {"input_ids": x, "labels": x[: 2 + i % 5] + [-100] * (4 - i % 5)} for i, x in enumerate(ids)
    ]


def sum_squares(outputs: Any, labels: torch.Tensor, num_items_in_batch: Any = None) -> torch.Tensor:
    return outputs.logits[labels >= 0].square().sum() / (num_items_in_batch or 1)


def score(found: Any, compute_result: bool = True) -> dict[str, float]:
    return {"top": float(found.predictions.mean())}


def list_variants(out: Path, model: Any) -> dict[str, tuple[dict[str, Any], dict[str, Any]]]:
    """Returns the TrainingArguments, and the further arguments of the Trainer."""
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({"_": 0}, "_"))
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="_")
    # fmt: off
    return {
        "usual": (
            dict(output_dir=str(out), per_device_train_batch_size=2, num_train_epochs=2.5,
                 learning_rate=0.01, lr_scheduler_type="cosine_with_min_lr", warmup_steps=2,
                 lr_scheduler_kwargs={"min_lr": 1e-3}, optim="adamw_torch", weight_decay=0.1,
                 adam_beta1=0.8, adam_beta2=0.95, adam_epsilon=1e-5, gradient_accumulation_steps=2,
                 max_grad_norm=0.5, gradient_checkpointing=True, torch_empty_cache_steps=2,
                 gradient_checkpointing_kwargs={"use_reentrant": False}, logging_steps=1,
                 logging_first_step=True, log_on_each_node=False, logging_nan_inf_filter=False,
                 include_num_input_tokens_seen="all", log_level="info", log_level_replica="error",
                 disable_tqdm=True, report_to="none", run_name="a", project="b",
                 eval_strategy="steps", eval_steps=2, per_device_eval_batch_size=2,
                 eval_on_start=True, eval_accumulation_steps=1, include_for_metrics=["inputs"],
                 save_strategy="steps", save_steps=2, save_total_limit=2, save_only_model=True,
                 load_best_model_at_end=True, metric_for_best_model="top", greater_is_better=True,
                 seed=7, use_cpu=True, dataloader_drop_last=True, dataloader_num_workers=2,
                 dataloader_pin_memory=False, dataloader_persistent_workers=True,
                 dataloader_prefetch_factor=2, dataloader_multiprocessing_context="fork",
                 label_names=["labels"], ddp_find_unused_parameters=False, ddp_bucket_cap_mb=5,
                 ddp_broadcast_buffers=False, ddp_backend="gloo", ddp_timeout=600, do_train=True,
                 do_eval=True, do_predict=True),
            dict(train_dataset=list_rows(27), eval_dataset=list_rows(8), compute_metrics=score,
                 preprocess_logits_for_metrics=lambda logits, _: logits.amax(-1),
                 processing_class=tokenizer, callbacks=[transformers.EarlyStoppingCallback(9)]),
        ),
        "rare": (
            dict(max_steps=7, label_smoothing_factor=0.1, optim_args="momentum=0.5", use_cache=True,
                 logging_strategy="epoch", eval_strategy="epoch", eval_delay=1,
                 prediction_loss_only=True, eval_do_concat_batches=False, skip_memory_metrics=False,
                 eval_use_gather_object=True, save_on_each_node=True, enable_jit_checkpoint=True,
                 ignore_data_skip=True, restore_callback_states_from_checkpoint=True,
                 full_determinism=True, remove_unused_columns=False, ddp_static_graph=True,
                 dataloader_in_order=False, dataloader_num_workers=1, local_rank=0,
                 resume_from_checkpoint="only scripts read it"),
            dict(model=None, model_init=build_model,
                 data_collator=transformers.default_data_collator),
        ),
        "own_parts": (
            dict(bf16=True, batch_eval_metrics=True, eval_strategy="epoch"),
            dict(compute_loss_func=sum_squares, compute_metrics=score,
                 optimizers=(torch.optim.SGD(model.parameters(), 0.02, 0.9), None)),
        ),
        # A step has all examples, so their order decides nothing.
        "grouped": (
            dict(per_device_train_batch_size=12, train_sampling_strategy="group_by_length",
                 length_column_name="size", data_seed=5, activation_checkpointing=True,
                 activation_checkpointing_kwargs={"use_reentrant": False}),
            dict(optimizer_cls_and_kwargs=(torch.optim.SGD, {"lr": 0.1, "momentum": 0.9})),
        ),
        "named": (
            dict(neftune_noise_alpha=5, torch_compile=True, torch_compile_backend="inductor",
                 torch_compile_mode="default"),
            dict(train_dataset=list_rows(23)),
        ),
        "refused": (
            dict(average_tokens_across_devices=False, auto_find_batch_size=True, fp16=True,
                 fp16_full_eval=True, optim_target_modules=["mlp"], debug="underflow_overflow",
                 accelerator_config={"split_batches": True}),
            {},
        ),
        "refused_bf16": (dict(bf16_full_eval=True), {}),
    }
    # fmt: on


def main(out: Path, variant: str) -> None:
    model = build_model()
    (arguments, parts), first = list_variants(out, model)[variant], flatten(model)
    usual = dict(output_dir=str(out), use_cpu=True, optim="sgd", learning_rate=0.1)
    usual |= dict(per_device_train_batch_size=4, train_sampling_strategy="sequential")
    given = dict(model=model, train_dataset=list_rows(24), eval_dataset=list_rows(8)) | parts
    trainer = Trainer(args=TrainingArguments(**usual | arguments), **given)
    trainer.train()
    write_weights(out, first, trainer, trainer.model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
