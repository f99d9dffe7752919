"""A Trainer of Hugging Face, unchanged. The function trainer returns it instead of calling train.

A small BERT reads each digit as a text of 64 grey levels.
"""

import tempfile

from sklearn.datasets import load_digits
from transformers import BertConfig, BertForSequenceClassification, Trainer, TrainingArguments


def measure(prediction):
    return {"accuracy": (prediction.predictions.argmax(1) == prediction.label_ids).mean()}


def trainer(config):
    digits = load_digits()
    levels = digits.data.astype(int) // 6 + [3 * pixel for pixel in range(64)]
    rows = [{"input_ids": x, "label": y} for x, y in zip(levels.tolist(), digits.target.tolist(), strict=True)]
    sizes = BertConfig(
        vocab_size=192, hidden_size=32, num_hidden_layers=1, num_attention_heads=2, intermediate_size=64,
        max_position_embeddings=64, num_labels=10, initializer_range=0.2,
    )
    arguments = TrainingArguments(
        tempfile.gettempdir(), use_cpu=True, per_device_train_batch_size=32, max_steps=300,
        learning_rate=0.01, warmup_steps=0.1, weight_decay=0.01,
    )
    model = BertForSequenceClassification(sizes)
    return Trainer(model, arguments, train_dataset=rows[:1500], eval_dataset=rows[1500:], compute_metrics=measure)
