"""The two towers of PinnerFormer, as recommender/model/DESIGN.md defines them."""

import json
import math
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from safetensors.torch import load_file
from torch import Tensor, nn
from torch.nn import functional

from ringleader._command import StrPath
from ringleader.pinnerformer._config import read_config
from ringleader.pinnerformer._layers import Block, FeedForward, TimeEncoding

HOUR, DAY = 3600, 86400
ABSOLUTE = [HOUR * hours for hours in (0.25, 0.5, 0.75, 1, 2, 4, 8, 16, 24, 168, 672, 8760)]
RELATIVE = [(28 * DAY) ** (k / 31) for k in range(32)]
PERIODS = {"absolute_time": ABSOLUTE, "relative_time": RELATIVE, "gap_time": RELATIVE}

# Older versions of PyTorch do not tell exporting from compiling.
_is_exporting = getattr(torch.compiler, "is_exporting", torch.compiler.is_compiling)


class PinnerFormer(nn.Module):
    """Embeds users and items. Its `state_dict` has exactly the tensors of a checkpoint's model.

    Attributes:
        item_ids: the id of each item in the imported log.
        retired_items: the indices of the items that must not be recommended.
        actions, surfaces: the name of each action type and surface, by its index.
        window: the most actions of a user that the model reads.
    """

    vectors: Tensor  # the frozen vectors of the items
    recent: Tensor | None  # their present popularity, which only the item tower reads

    def __init__(
        self, config: Mapping[str, Any], vectors: Tensor, recent: Tensor | None = None
    ) -> None:
        """Makes a model with PyTorch's initial weights. `load` returns a trained one."""
        super().__init__()
        sizes, (items, columns) = config["model"], vectors.shape
        width, dropped = sizes["width"], sizes["drop_features"]
        self.window: int = sizes["window"]
        self.item_ids: list[str] = []
        self.retired_items: list[int] = config.get("retired_items", [])
        self.actions: list[str] = config["actions"]
        self.surfaces: list[str] = config["surfaces"]
        self.reads_items = not dropped["item"]
        self.reads_durations = config["durations"] and not dropped["duration"]
        self.register_buffer("vectors", vectors, persistent=False)
        self.register_buffer("recent", recent, persistent=False)

        inputs = columns * self.reads_items + self.reads_durations
        self.embeddings, self.encodings = nn.ModuleDict(), nn.ModuleDict()
        if sizes.get("item_ids"):
            self.embeddings["item"] = nn.Embedding(items, columns)
        for name, values in ("action", self.actions), ("surface", self.surfaces):
            if values and not dropped[name]:
                self.embeddings[name] = nn.Embedding(len(values), sizes[f"{name}_dim"])
                inputs += sizes[f"{name}_dim"]
        for name, periods in PERIODS.items():
            if not dropped[name]:
                self.encodings[name] = TimeEncoding(periods)
                inputs += 2 * len(periods) + 1
        self.input = nn.Linear(inputs, width)
        self.position = None if dropped["position"] else nn.Embedding(self.window, width)
        self.dropout = nn.Dropout(sizes["dropout"])
        block = width, sizes["heads"], sizes["ffn"], sizes["dropout"]
        self.blocks = nn.Sequential(*(Block(*block) for _ in range(sizes["layers"])))
        self.norm = nn.LayerNorm(width)
        self.output = FeedForward(width, sizes["ffn"], sizes["dim"])
        self.items = FeedForward(columns, sizes["item_hidden"], sizes["dim"])
        self.log_temperature = nn.Parameter(torch.tensor([math.log(sizes["temperature"])]))

    @classmethod
    def load(cls, dir: StrPath, *, as_float32: bool = False) -> "PinnerFormer":
        """Returns the model of `ringleader checkpoint export --dir --data`, in evaluation mode.

        Args:
            as_float32: accept a job with `what.precision: bfloat16`. The module computes in
                float32, so its embeddings differ from the job's by the rounding of bfloat16.
        """
        config = read_config(dir)
        if config["precision"] != "float32" and not as_float32:
            raise ValueError(
                f"{dir} has what.precision {config['precision']}, whose rounding this module does "
                "not reproduce; want as_float32=True, which gives slightly different embeddings"
            )
        model = cls(config, **load_file(Path(dir, "items.safetensors")))
        model.load_state_dict(load_file(Path(dir, "model.safetensors")))
        model.item_ids = json.loads(Path(dir, "item_ids.json").read_bytes())
        return model.eval()

    @property
    def temperature(self) -> Tensor:
        """The learned number by which the loss divides the product of two embeddings."""
        return self.log_temperature.exp().clamp(min=0.01)

    def forward(self, batch: Mapping[str, Tensor]) -> Tensor:
        """Returns a unit vector after each action of a batch of `collate`: [users, actions, dim].

        The vectors at the padding have no meaning.
        """
        length, actions = batch["length"], batch["time_ms"].shape[1]
        # An exported graph cannot branch on the values of a tensor.
        if not _is_exporting() and (length.min() < 1 or length.max() > self.window):
            raise ValueError(
                f"the histories have {length.min()} to {length.max()} actions; "
                f"want 1 to {self.window} (what.model.window)"
            )
        x = self.input(torch.cat(self._list_features(batch), -1))
        if self.position is not None:
            recency = length[:, None] - 1 - torch.arange(actions, device=length.device)
            x = x + self.position(recency.clamp(min=0))
        return functional.normalize(self.output(self.norm(self.blocks(self.dropout(x)))), dim=-1)

    def embed_users(self, batch: Mapping[str, Tensor]) -> Tensor:
        """Returns the vector after each user's newest action: [users, dim]."""
        vectors: Tensor = self(batch)
        # torch.take_along_dim would fix the sizes of the batch in an exported graph.
        newest = (batch["length"] - 1)[:, None, None].expand(-1, 1, vectors.shape[2])
        return vectors.gather(1, newest)[:, 0]

    def embed_items(self, items: Tensor | None = None) -> Tensor:
        """Returns a unit vector for each index in `items`, by default for the whole catalogue."""
        if items is None:
            items = torch.arange(len(self.vectors), device=self.vectors.device)
        return functional.normalize(self.items(self._read_vectors(items, self.recent)), dim=-1)

    def _read_vectors(self, items: Tensor, recent: Tensor | None = None) -> Tensor:
        x = functional.embedding(items, self.vectors).to(self.input.weight.dtype)
        if recent is not None:
            x = torch.cat([x[..., : -recent.shape[1]], recent[items]], -1)
        x = x * math.sqrt(x.shape[-1])
        if "item" in self.embeddings:
            x = x + self.embeddings["item"](items)
        return x

    def _list_features(self, batch: Mapping[str, Tensor]) -> list[Tensor]:
        features = [self._read_vectors(batch["item"])] if self.reads_items else []
        features += (table(batch[n]) for n, table in self.embeddings.items() if n != "item")
        if self.reads_durations:
            duration = 0.3 * batch["duration"].clamp(min=0).log1p()
            features.append(duration[..., None].to(self.input.weight.dtype))
        time = batch["time_ms"]
        times = {
            "absolute_time": time,
            "relative_time": time.gather(1, batch["length"][:, None] - 1) - time,
            "gap_time": time.diff(dim=1, prepend=time[:, :1]),
        }
        return features + [encode(times[name]) for name, encode in self.encodings.items()]
