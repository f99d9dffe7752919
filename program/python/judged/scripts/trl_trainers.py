"""The trainers of TRL on a tiny pretrained model. A variant is TRAINER or TRAINER-LOSS."""

import sys
import tempfile
from pathlib import Path

import datasets
import tokenizers
import transformers
import trl
from weights import flatten, write_weights

TEXTS = [" ".join(str(3**n)) for n in range(6, 22)]


def list_rows(trainer: str) -> list[dict[str, object]]:
    if trainer == "SFT":
        return [{"text": text} for text in TEXTS]
    prompts = [{"prompt": text[:3]} for text in TEXTS]
    pairs = list(enumerate(zip(prompts, TEXTS, strict=True)))
    if trainer == "KTO":  # with mostly desirable rows, the KL term soon rises above its clamp
        return [{**row, "completion": text[3:], "label": at > 0} for at, (row, text) in pairs]
    if trainer in ("DPO", "Reward"):
        return [{**row, "chosen": text[3:], "rejected": " 0 0"} for _, (row, text) in pairs]
    return prompts


def reward_length(completions: list[str], **_: object) -> list[float]:
    return [float(len(text)) for text in completions]


def main(out: Path, variant: str) -> None:
    name, _, loss = variant.partition("-")
    transformers.set_seed(0)
    words = tokenizers.Tokenizer(
        tokenizers.models.WordLevel({c: i for i, c in enumerate("_.0123456789")}, "_")
    )
    words.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=words, pad_token="_", eos_token="."
    )
    sizes = dict(vocab_size=12, hidden_size=16, intermediate_size=16, num_attention_heads=2)
    config = transformers.LlamaConfig(**sizes, num_hidden_layers=1, num_labels=1, pad_token_id=0)
    kind = transformers.LlamaForCausalLM
    if name == "Reward":
        kind = transformers.LlamaForSequenceClassification
    # TRL loads the reference model from the same folder.
    base = tempfile.mkdtemp(dir=out)
    kind(config).save_pretrained(base)
    tokenizer.save_pretrained(base)
    model = kind.from_pretrained(base)
    options = {"loss_type": loss} if loss else {}
    parts = {}
    if name in ("GRPO", "RLOO"):
        options |= {"num_generations": 2, "max_completion_length": 4}
        parts = {"reward_funcs": reward_length}
    elif name == "KTO":
        options |= {"beta": 1.0}
    elif name == "Distillation":
        options |= {"max_completion_length": 4}
        parts = {"teacher_model": kind.from_pretrained(base)}
    arguments = getattr(trl, f"{name}Config")(
        str(out),
        use_cpu=True,
        bf16=False,
        num_train_epochs=2,
        learning_rate=1e-2,
        adam_epsilon=1e-5,  # else Adam amplifies the rounding of gradients that are nearly 0
        per_device_train_batch_size=2,
        train_sampling_strategy="sequential",  # a job has its own random order
        eval_strategy="steps",
        eval_steps=3,
        **options,
    )
    rows = datasets.Dataset.from_list(list_rows(name))
    trainer = getattr(trl, f"{name}Trainer")(
        model,
        args=arguments,
        train_dataset=rows,
        eval_dataset=rows.take(4),
        processing_class=tokenizer,
        **parts,
    )
    first = flatten(model)
    trainer.train()
    write_weights(out, first, trainer, model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
