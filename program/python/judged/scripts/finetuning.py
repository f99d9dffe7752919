"""TRL's SFTTrainer on all weights, or PEFT's LoRA with the plain Trainer."""

import sys
from pathlib import Path

import datasets
import peft
import tokenizers
import transformers
from trl import SFTConfig, SFTTrainer
from weights import flatten, write_weights


def main(out: Path, variant: str) -> None:
    transformers.set_seed(0)
    words = tokenizers.Tokenizer(
        tokenizers.models.WordLevel({c: i for i, c in enumerate("_.0123456789")}, "_")
    )
    words.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=words, pad_token="_", eos_token="."
    )
    sizes = dict(vocab_size=12, hidden_size=16, intermediate_size=16, num_attention_heads=2)
    model = transformers.LlamaForCausalLM(transformers.LlamaConfig(**sizes, num_hidden_layers=2))
    texts = datasets.Dataset.from_dict({"text": [" ".join(str(3**n)) for n in range(3, 35)]})
    arguments = dict(
        output_dir=str(out),
        use_cpu=True,
        bf16=False,
        learning_rate=3e-3,
        adam_epsilon=1e-5,  # else Adam amplifies the rounding of gradients that are nearly 0
        per_device_train_batch_size=2,
        gradient_accumulation_steps=2,
        train_sampling_strategy="sequential",  # a job has its own random order
        dataloader_num_workers=2,
        eval_strategy="epoch",
        logging_steps=2,
    )
    if variant == "trl":
        trainer = SFTTrainer(model, SFTConfig(**arguments), None, texts, texts.take(4), tokenizer)
    else:
        model = peft.get_peft_model(model, peft.LoraConfig(r=4, task_type="CAUSAL_LM"))
        rows = texts.map(lambda row: tokenizer(row["text"]))
        pad = transformers.DataCollatorForLanguageModeling(tokenizer, mlm=False)
        settings = transformers.TrainingArguments(**arguments)
        trainer = transformers.Trainer(model, settings, pad, rows, rows.take(4), tokenizer)
    first = flatten(model)
    trainer.train()
    write_weights(out, first, trainer, model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
