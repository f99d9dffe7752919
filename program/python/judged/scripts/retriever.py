"""sentence-transformers: in-batch negatives, batches without equal texts, and an evaluator."""

import sys
from pathlib import Path

import datasets
import sentence_transformers as st
from sentence_transformers.sentence_transformer import evaluation, losses
from weights import flatten, write_weights

GOODS = "tea", "soap", "rice", "boots", "paint", "lamps", "glue"
USES = "a gift", "the office", "a long trip", "children", "winter"


def main(out: Path, variant: str) -> None:
    dry = {"hidden_dropout_prob": 0.0, "attention_probs_dropout_prob": 0.0}
    model = st.SentenceTransformer("sentence-transformers/all-MiniLM-L6-v2", config_kwargs=dry)
    pairs = [(good, use) for good in GOODS for use in USES]
    queries = [f"{good} for {use}" for good, use in pairs]
    answers = [f"aisle {at} has what suits {use}" for at, (_, use) in enumerate(pairs)]
    arguments = st.SentenceTransformerTrainingArguments(
        str(out),
        use_cpu=True,
        num_train_epochs=2,
        per_device_train_batch_size=4,
        batch_sampler=variant,
        dataloader_num_workers=1,
        adam_epsilon=1e-5,  # else Adam amplifies the rounding of gradients that are nearly 0
        eval_strategy="epoch",
        save_strategy="no",
    )
    trainer = st.SentenceTransformerTrainer(
        model,
        arguments,
        datasets.Dataset.from_dict({"anchor": queries, "positive": answers}),
        loss=losses.MultipleNegativesRankingLoss(model),
        evaluator=evaluation.TripletEvaluator(queries[:6], answers[:6], answers[1:7]),
    )
    first = flatten(model)
    trainer.train()
    assert sum("eval_cosine_accuracy" in entry for entry in trainer.state.log_history) == 2
    write_weights(out, first, trainer, model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
