"""The plainest fine-tuning: a pretrained model, evaluations, checkpoints, and a saved result."""

import logging
import sys
from pathlib import Path

import transformers
from weights import flatten, write_weights

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
GOODS = "tea", "soap", "rice", "boots", "paint", "lamps", "glue", "shoes"
OPINIONS = "awful", "excellent", "not worth the money", "just what I needed"


def score(found: transformers.EvalPrediction) -> dict[str, float]:
    """Stands in for eval_loss, which torchrun multiplies by the number of processes here."""
    return {
        "label_logit": float(found.predictions[range(len(found.label_ids)), found.label_ids].mean())
    }


def main(out: Path, _: str) -> None:
    transformers.set_seed(0)
    arguments = transformers.TrainingArguments(
        str(out / "checkpoints"),
        use_cpu=True,
        num_train_epochs=2,
        per_device_train_batch_size=4,
        learning_rate=1e-3,
        adam_epsilon=1e-5,  # else Adam amplifies the rounding of gradients that are nearly 0
        train_sampling_strategy="sequential",  # a job has its own random order
        eval_strategy="steps",
        eval_steps=3,
        save_steps=3,
        save_total_limit=1,
    )
    logging.getLogger(__name__).info(
        f"process {arguments.process_index}, {arguments.parallel_mode}"
    )
    dry = {"hidden_dropout_prob": 0.0, "attention_probs_dropout_prob": 0.0}
    kind = transformers.AutoModelForSequenceClassification
    model = kind.from_pretrained(MODEL, num_hidden_layers=1, **dry)
    model.base_model.embeddings.requires_grad_(False)
    tokenizer = transformers.AutoTokenizer.from_pretrained(MODEL)
    rows = [
        {**tokenizer(f"{good}: {opinion}"), "label": at % 2}
        for good in GOODS
        for at, opinion in enumerate(OPINIONS)
    ]
    trainer = transformers.Trainer(
        model,
        arguments,
        train_dataset=rows,
        eval_dataset=rows[:8],
        processing_class=tokenizer,
        compute_metrics=score,
    )
    first = flatten(model)
    trainer.train()
    trainer.save_model(str(out / "model"))
    if trainer.is_world_process_zero():
        saved = kind.from_pretrained(out / "model")
        saved.base_model.embeddings.requires_grad_(False)
        write_weights(out, first, trainer, saved)
        trainer.state.save_to_json(str(out / "state.json"))


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
