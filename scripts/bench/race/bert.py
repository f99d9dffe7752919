"""A script for Hugging Face's Trainer, with a BERT of two narrow layers and random tokens."""

import os
from pathlib import Path

import torch
import transformers


class MarkStep(transformers.TrainerCallback):
    """Tells start.py that a step has ended."""

    def on_step_end(self, args, state, control, **_):
        Path("stepped").touch()


transformers.set_seed(1)
examples = [{"input_ids": tokens, "labels": tokens[0] % 2} for tokens in torch.randint(1, 1000, (2000, 16))]
config = transformers.BertConfig(vocab_size=1000, hidden_size=64, num_hidden_layers=2, num_attention_heads=2, intermediate_size=128)
model = transformers.BertForSequenceClassification(config)
arguments = transformers.TrainingArguments("out", max_steps=1000, use_cpu=True, report_to="none", disable_tqdm=True)
trainer = transformers.Trainer(model=model, args=arguments, train_dataset=examples)
if "TORCHELASTIC_RUN_ID" in os.environ:  # under torchrun
    trainer.add_callback(MarkStep())
trainer.train()
