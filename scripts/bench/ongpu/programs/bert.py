"""An ordinary Hugging Face script: BERT-base in bfloat16, on batches of 32 texts of 128 tokens.

python bert.py cuda|cpu full|small
"""

import sys

import stamps
import torch
from transformers import (
    BertConfig,
    BertForSequenceClassification,
    Trainer,
    TrainingArguments,
    set_seed,
)

DEVICE, SIZE = sys.argv[1:]
BATCH, LENGTH = (32, 128) if SIZE == "full" else (2, 40)
SMALL = {"hidden_size": 12, "num_hidden_layers": 1, "intermediate_size": 16}

set_seed(0)
rows = [
    {
        "input_ids": tokens,
        "attention_mask": (torch.arange(LENGTH) < LENGTH - i % 32).long(),
        "labels": tokens[0] % 2,
    }
    for i, tokens in enumerate(torch.randint(1000, 30_000, (8192, LENGTH)))
]
model = BertForSequenceClassification(BertConfig(**({} if SIZE == "full" else SMALL)))
model.register_forward_pre_hook(lambda *_: stamps.mark_call())
arguments = TrainingArguments(
    "out",
    per_device_train_batch_size=BATCH,
    max_steps=100_000,
    bf16=True,
    use_cpu=DEVICE == "cpu",
    save_strategy="no",
    report_to=[],
    disable_tqdm=True,
)
Trainer(model, arguments, train_dataset=rows).train()
