"""Code that was written for torchrun trains as it does there, or causes a warning."""

from __future__ import annotations

import pytest
import test_huggingface as hf
from test_gathering import TWO, write_trainer
from test_lightning import BASE
from trainerjobs import Run, inspect_source, list_notes

from ringleader_lane.usercode.world import World

pytestmark = pytest.mark.filterwarnings("ignore")

KIND = "reads the class of trainer.strategy"
RANK = "reads its rank in program.py line"


@pytest.mark.parametrize(
    ("kind", "statement", "warns"),
    [
        ("ParallelStrategy", "self.size = 4", True),
        ("DDPStrategy", "self.size = 4", True),
        ("DeepSpeedStrategy", "self.size = 4", False),
    ],
)
def test_asking_for_a_parallel_strategy_warns(kind: str, statement: str, warns: bool) -> None:
    rest = f"""
    def setup(self, stage):
        if isinstance(self.trainer.strategy, L.strategies.{kind}):
            {statement}"""
    assert (KIND in list_notes(BASE + rest, nproc=2, size=8)) == warns


def test_a_new_run_objects_to_a_test_for_ddp() -> None:
    rest = """
    def setup(self, stage):
        assert isinstance(self.trainer.strategy, L.strategies.ParallelStrategy)
        isinstance(self.trainer.strategy, L.strategies.DDPStrategy)"""
    found = inspect_source(BASE + rest, nproc=2, size=8, corrections="real_processes")
    assert [objection["name"] for objection in found["objections"]] == ["one-process:DDPStrategy"]


def test_an_evaluation_is_one_process_with_all_examples() -> None:
    source = f"""{hf.BASE}{hf.CLASSIFIER}
arguments.update(per_device_train_batch_size=4, eval_strategy="epoch")
class Trainer(Trainer):
    def create_optimizer(self, *arguments):
        assert self.args.parallel_mode.value == "distributed"
        loader = self.get_train_dataloader()
        assert len(loader) == len(list(loader)) == -(-len(self.train_dataset) // 8)
        return super().create_optimizer(*arguments)
    def compute_loss(self, model, *arguments, **keywords):
        assert self.accelerator.num_processes == (2 if model.training else 1)
        return super().compute_loss(model, *arguments, **keywords)
    def evaluation_loop(self, loader, *arguments, **keywords):
        assert self.args.world_size == self.accelerator.num_processes == 1
        assert len(self.get_train_dataloader()) == -(-len(self.train_dataset) // 4)
        assert len(self.callback_handler.train_dataloader) == -(-len(self.train_dataset) // 8)
        assert len(loader) == -(-len(self.eval_dataset) // self.args.eval_batch_size)
        assert self.accelerator.reduce(torch.ones(())) == 1
        return super().evaluation_loop(loader, *arguments, **keywords)"""
    notes = Run(source, **TWO, corrections="world_size real_processes").notes
    assert "one-process" not in notes
    assert "that of one process" not in notes


def write_setup(statements: str) -> str:
    """The statements run before the Trainer exists."""
    return f"""{write_trainer("pass")}
def build(plain=build):
    {statements}
    return plain()"""


def test_the_first_process_may_prepare_the_data() -> None:
    waiting = """
    if dist.get_rank() != 0:
        dist.barrier()
    assert dist.get_world_size() == 2
    if dist.get_rank() == 0:
        dist.barrier()"""
    assert "torch.distributed" not in list_notes(write_setup(waiting), **TWO)


def test_a_seed_from_the_groups_rank_warns() -> None:
    assert RANK in list_notes(write_setup("torch.manual_seed(dist.get_rank())"), **TWO)


def test_only_an_earlier_run_keeps_its_fallback_for_a_missing_group() -> None:
    trying = """
    count = lambda: dist.get_world_size()
    try:
        size = count()
    except (ValueError, RuntimeError):
        size = 1
    assert size == 1"""
    assert "asks torch.distributed in program.py" in list_notes(write_setup(trying), **TWO)
    assert not list_notes(
        write_setup(trying.replace("== 1", "== 2")), **TWO, corrections="real_processes"
    )


@pytest.mark.parametrize(
    "statement",
    [
        "assert os.environ.copy()['WORLD_SIZE'] == '2'",
        "assert dict(os.environ).get('LOCAL_WORLD_SIZE') == {**os.environ}['WORLD_SIZE'] == '2'",
        "os.environ.copy().pop('WORLD_SIZE', None)",
        "assert os.getenv('WORLD_SIZE') == '2' and dict(os.environ.items())['PATH']",
    ],
)
def test_a_copy_of_the_environment_has_the_number_of_processes(statement: str) -> None:
    source = write_setup(f"import os; {statement}")
    assert not list_notes(source, **TWO, corrections="world_size real_processes")


def test_code_that_has_got_its_rank_may_form_a_group() -> None:
    forming = """
    import os
    from ringleader_lane.scripts.intercepting import refuse_group
    assert os.environ["LOCAL_RANK"] == "0"
    refuse_group()"""
    assert RANK in list_notes(write_setup(forming), **TWO, corrections="real_processes")


def test_a_seed_from_local_rank_warns_if_the_library_sets_it() -> None:
    notes = list_notes(write_trainer("torch.manual_seed(1 + self.args.local_rank)"), **TWO)
    assert (RANK in notes) == hf.transformers.__version__.startswith("4.")


def test_the_librarys_count_of_tokens_causes_no_warning() -> None:
    assert not list_notes(write_trainer("pass"), **TWO)


GENERATING = """
arguments.update(per_device_train_batch_size=4, eval_strategy="epoch", predict_with_generate=True)
def trainer(config):
    sizes = dict(vocab_size=12, d_model=8, d_kv=4, d_ff=8, num_layers=1, num_heads=2)
    model = T.T5ForConditionalGeneration(T.T5Config(**sizes, decoder_start_token_id=0))
    model.generation_config.suppress_tokens = [0, 1]  # each text reaches the limit
    def measure(output):
        return {"lengths": len(set((output.predictions > 0).sum(1)))}
    settings = T.Seq2SeqTrainingArguments("out", num_train_epochs=1, **arguments)
    data = dict(train_dataset=rows[:8], eval_dataset=rows[:7])
    return T.Seq2SeqTrainer(model, settings, **data, compute_metrics=measure)
"""


def test_the_first_batch_of_a_process_generates_as_much_as_later_ones() -> None:
    run = Run(hf.BASE + GENERATING, **TWO, epochs=1, shuffle="all")
    assert run.numbers["eval_lengths"] == 1


@pytest.mark.parametrize("module", ["mlflow.pytorch._lightning_autolog", "mlflow_helpers"])
def test_autolog_gets_advice(module: str, monkeypatch: pytest.MonkeyPatch) -> None:
    import lightning.pytorch as pl

    from ringleader_lane.scripts.intercepting import ASSIGNABLE, describe_fit

    monkeypatch.setattr(World, "notes", [])
    callback = type("Callback", (pl.Callback,), {"__module__": module})()
    trainer = pl.Trainer(accelerator="cpu", logger=False, callbacks=[callback])
    trainer.ringleader_given = {}, {name: getattr(trainer, name) for name in ASSIGNABLE}
    describe_fit(trainer, {"model": pl.LightningModule()})
    assert ("MLFlowLogger" in " ".join(World.notes)) == (module != "mlflow_helpers")
