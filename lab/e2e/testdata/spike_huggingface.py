"""Trains a small BERT, with dropout, on data with one wrong label. Its callback saves the model."""

import os
import shutil
import sqlite3
import sys

import tokenizers
import torch
import transformers

OUT = sys.argv[1]
BAD_LABEL = 300.0


class Saver(transformers.TrainerCallback):
    def on_step_end(
        self, args: object, state: transformers.TrainerState, *_: object, **__: object
    ) -> None:
        if state.global_step % 4:
            return
        folder = f"{OUT}/step-{state.global_step}"
        model.save_pretrained(f"{OUT}/best")
        model.save_pretrained(folder)
        tokenizers.Tokenizer(tokenizers.models.BPE()).save(f"{folder}/tokenizer.json")
        torch.save(model.state_dict(), f"{folder}/model.pt")
        shutil.rmtree(f"{OUT}/last", ignore_errors=True)
        os.rename(folder, f"{OUT}/last")
        with sqlite3.connect(f"{OUT}/steps.db") as database:
            database.execute("CREATE TABLE IF NOT EXISTS steps (step)")
            database.execute("INSERT INTO steps VALUES (?)", [state.global_step])


transformers.set_seed(1)
rows = [{"input_ids": torch.randint(20, [6]), "labels": i % 3 / 3} for i in range(160)]
rows[123]["labels"] = BAD_LABEL
sizes = {"hidden_size": 8, "intermediate_size": 8, "num_hidden_layers": 1, "num_attention_heads": 1}
config = transformers.BertConfig(vocab_size=20, num_labels=1, problem_type="regression", **sizes)
model = transformers.BertForSequenceClassification(config)
arguments = transformers.TrainingArguments(
    OUT, num_train_epochs=1, save_strategy="no", use_cpu=True
)
transformers.Trainer(model, arguments, train_dataset=rows, callbacks=[Saver()]).train()
