"""The PyTorch module agrees with ringleader embed. These tests need the Python with PyTorch."""

import json
import random
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import torch
from pyarrow import parquet
from safetensors.torch import load_file, save_file

import ringleader
from ringleader._command import find_binary
from ringleader.pinnerformer import Histories, PinnerFormer, collate

ROOT = Path(__file__).parents[2]
COLUMNS = "--action action --positive buy --surface surface --duration duration"
SIZES = {"layers": 2, "width": 12, "heads": 3, "ffn": 20, "dim": 10, "window": 9, "init": "normal"}
FEATURES = "item action surface duration absolute_time relative_time gap_time position"


def call(line: str) -> str:
    return subprocess.check_output([find_binary(), *line.split()], text=True)


def write_log(file: Path, days: range, actions: list[str]) -> None:
    """Users have from one action to more than a window. Each day brings a new item."""
    draw, rows = random.Random(days.start), ["user,time,item,action,surface,duration"]
    for user in range(40):
        for day in draw.choices(days, k=1 + user // 2):
            time = 1_700_000_000_000 + day * 86_400_000 + draw.choice([0, draw.randrange(10**7)])
            rest = f"{draw.choice(actions)},{draw.choice('ab')},{draw.randrange(90)}"
            rows.append(f"ü{user},{time},i{draw.randrange(10 + day)},{rest}")
    file.write_text("\n".join(rows), encoding="utf-8")


@pytest.fixture(scope="module")
def data(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has an import with late items, and a data set that has grown by a new type of action."""
    folder = tmp_path_factory.mktemp("data")
    write_log(folder / "first.csv", range(40), ["buy", "view"])
    write_log(folder / "next.csv", range(40, 44), ["buy", "add"])
    call(f"data import {folder}/first.csv --out {folder}/first {COLUMNS}")
    call(f"data add {folder}/first {folder}/next.csv --out {folder}/grown")
    return folder


def train(data: Path, model: dict[str, Any], **what: Any) -> ringleader.Run:
    """The high learning rate moves all tensors far from their initial values."""
    what |= {"data": str(data / "first"), "steps": 4, "shards": 1, "optimizer": {"lr": 0.05}}
    job = {"what": {**what, "model": SIZES | model}, "how": {"deadlines": {"hang": "1m"}}}
    Path("job.yaml").write_text(json.dumps(job))
    return ringleader.local("job.yaml", "run")


def embed(run: str, data: Path | str, as_of: str = "end") -> Path:
    out = Path(f"{run}-{Path(data).name}-{as_of}")
    call(f"embed {run} --data {data} --as-of {as_of} --towers-only --out {out}")
    return out / json.loads((out / "embeddings.json").read_text())["generation"]


@torch.no_grad()
def compare(model: PinnerFormer, histories: Histories, embedded: Path, atol: float = 1e-5) -> None:
    """rtol allows only for the rounding to float16."""
    users = model.embed_users(collate(list(histories)))
    for name, got in ("users", users), ("items", model.embed_items()):
        want = load_file(embedded / f"{name}.safetensors")["vectors"].float()
        torch.testing.assert_close(got, want, atol=atol, rtol=2**-11)
    table = parquet.read_table(embedded / "users-part-00000.parquet")
    assert table["user"].to_pylist() == histories.user_ids
    assert parquet.read_table(embedded / "items.parquet")["item"].to_pylist() == model.item_ids


@pytest.mark.parametrize("feature", FEATURES.split())
def test_each_feature_can_be_dropped(data: Path, feature: str) -> None:
    train(data, {"drop_features": {feature: True}}).export_pinnerformer("out", data / "first")
    compare(PinnerFormer.load("out"), Histories("out"), embed("run", data / "first"))


@pytest.mark.parametrize("item_ids", [False, True])
def test_other_data_and_times(data: Path, item_ids: bool) -> None:
    run = train(data, {"item_ids": item_ids, "action_dim": 3, "surface_dim": 5, "item_hidden": 7})
    for name in "first", "grown":
        for as_of in "end", "cut", "2023-11-20":
            run.export_pinnerformer(out := name + as_of, data / name, as_of=as_of)
            compare(PinnerFormer.load(out), Histories(out), embed("run", data / name, as_of))


def test_every_tensor_trains_and_can_be_imported(data: Path) -> None:
    run = train(data, {"item_ids": True})
    run.export_pinnerformer("out", data / "first", as_of="cut")
    model, histories = PinnerFormer.load("out").train(), Histories("out")
    batch = collate([histories[user] for user in histories.training_users])
    scores = model.embed_users(batch) @ model.embed_items().T / model.temperature
    torch.nn.functional.cross_entropy(scores, batch["item"][:, 0]).backward()
    torch.optim.Adam(model.parameters(), lr=0.1).step()
    assert [n for n, x in run.state_dict().items() if x.equal(model.state_dict()[n])] == []
    save_file(model.state_dict(), "tuned.safetensors")
    call("checkpoint import tuned.safetensors --job job.yaml --out tuned")
    compare(model.eval(), histories, embed("tuned", data / "first", "cut"))


class BothTowers(torch.nn.Module):
    def __init__(self, model: PinnerFormer) -> None:
        super().__init__()
        self.model = model

    def forward(self, batch: dict[str, torch.Tensor]) -> tuple[torch.Tensor, ...]:
        items = self.model.embed_items(batch["item"][:, 0])
        return self.model(batch), self.model.embed_users(batch), items


@pytest.mark.parametrize("runtime", ["torch", "onnx"])
def test_an_exported_graph_takes_any_batch(data: Path, runtime: str) -> None:
    if runtime == "onnx":
        onnxruntime = pytest.importorskip("onnxruntime", reason="make test-onnx installs it")
    train(data, {"item_ids": True}).export_pinnerformer("out", data / "grown")
    towers = BothTowers(PinnerFormer.load("out")).eval()
    histories = list(Histories("out"))
    example = collate(histories[:3])
    users = torch.export.Dim("users")
    actions = torch.export.Dim("actions", max=towers.model.window)
    shapes = {name: (users, actions)[: x.ndim] for name, x in example.items()}
    program = torch.export.export(towers, (example,), dynamic_shapes=(shapes,))
    if runtime == "onnx":
        torch.onnx.export(program, f="towers.onnx", input_names=list(example))
        session = onnxruntime.InferenceSession("towers.onnx")
    for some in histories, histories[:1], list(Histories("out", length=1)):
        batch = collate(some)
        if runtime == "onnx":
            outputs = session.run(None, {name: x.numpy() for name, x in batch.items()})
            got = tuple(torch.from_numpy(x) for x in outputs)
        else:
            got = program.module()(batch)
        torch.testing.assert_close(got, towers(batch), atol=1e-5, rtol=0)


def test_the_module_knows_retired_items(data: Path) -> None:
    Path("ids.txt").write_text("i3")
    call(f"data add {data}/first --retire-items ids.txt --out retired")
    train(data, {}).export_pinnerformer("out", "retired")
    model = PinnerFormer.load("out")
    row = model.item_ids.index("i3")
    assert model.retired_items == [row]
    table = parquet.read_table(embed("run", "retired") / "retired.parquet")
    assert table.to_pylist() == [{"item": "i3", "row": row}]


def test_refusals_name_their_option(data: Path) -> None:
    train(data, {}, precision="bfloat16").export_pinnerformer("out", data / "first")
    with pytest.raises(ValueError, match=r"what\.precision bfloat16"):
        PinnerFormer.load("out")
    model = PinnerFormer.load("out", as_float32=True)
    compare(model, Histories("out"), embed("run", data / "first"), atol=0.05)
    with pytest.raises(ValueError, match=r"want 1 to 9 \(what\.model\.window"):
        model(collate(list(Histories("out", length=10))))
    config = Path("out/config.json")
    config.write_text(config.read_text().replace('"heads"', '"rotary":true,"heads"'))
    with pytest.raises(ValueError, match=r"what\.model\.rotary"):
        PinnerFormer.load("out")
    with pytest.raises(FileNotFoundError, match="--dir DIR --data DATA"):
        PinnerFormer.load("out/model.safetensors")


def test_the_guide() -> None:
    """Runs its blocks like the cells of a notebook, with the default job on real purchases."""
    Path("log.parquet").symlink_to(ROOT / "examples/data/complete-journey/purchases.parquet")
    columns = "--user household_id --time unix_s --item product_id"
    call(f"data import log.parquet --out shop {columns} --where household_id<=30")
    Path("shop.yaml").write_text(call("job init --data shop"))
    ringleader.local("shop.yaml", "run", set={"what.steps": 2, "how.deadlines.hang": "1m"})
    page, names = (ROOT / "docs/guides/recommender/pytorch.md").read_text(), {}
    for cell in re.findall(r"(?s)```python\n(.*?)```", page):
        exec(cell, names)
    for line in re.findall(r"(?m)^ringleader (.*)", page):
        call(line)
    compare(PinnerFormer.load("exported"), Histories("exported"), embed("run", "shop"))
    compare(names["model"].eval(), names["histories"], embed("tuned", "shop", "cut"))


def test_the_package_alone_needs_no_pytorch() -> None:
    script = "import sys, ringleader; assert 'torch' not in sys.modules"
    subprocess.run([sys.executable, "-c", script], check=True)
