"""Fine-tunes a language model with LoRA: only the adapters are trained and summed.

The frozen model is stored once, and `ringleader checkpoint export --dir` writes the adapters for peft.

It needs transformers and peft. The model is downloaded by its name.
"""

from pydoc_data.topics import topics

import torch
from peft import LoraConfig, get_peft_model
from torch.nn import functional as F
from transformers import AutoModelForCausalLM, AutoTokenizer


def dataset(config):
    text = "".join(topics.values())[: config["characters"]]
    tokens = AutoTokenizer.from_pretrained(config["model"])(text, return_tensors="pt").input_ids[0]
    window = config["window"]
    return tokens[: len(tokens) // window * window].view(-1, window)  # a tensor has len() and [i]


def model(config):
    base = AutoModelForCausalLM.from_pretrained(config["model"], dtype=torch.float32)
    adapters = LoraConfig(r=config["rank"], target_modules=["c_attn"], fan_in_fan_out=True)
    return get_peft_model(base, adapters)


def loss(model, tokens):
    scores, targets = model(input_ids=tokens).logits[:, :-1], tokens[:, 1:]
    return F.cross_entropy(scores.flatten(0, 1), targets.flatten(), reduction="sum"), targets.numel()


def optimizer(model, config):
    return torch.optim.AdamW(model.parameters(), lr=config["lr"])  # the frozen ones get no gradient


def export(model, directory):
    model.save_pretrained(directory)  # PeftModel.from_pretrained(base, directory) loads it
