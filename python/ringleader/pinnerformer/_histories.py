"""The users' actions in an export, and batches of them."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

import torch
from safetensors.torch import load_file
from torch import Tensor

from ringleader._command import StrPath
from ringleader.pinnerformer._config import read_config


class Histories(torch.utils.data.Dataset[dict[str, Tensor]]):
    """The users of an export, in the order of `ringleader embed`.

    Each example has a user's newest actions, oldest first: `item`, `time_ms`, `action`, `positive`,
    and, if the data set has them, `surface` and `duration` in seconds.

    Args:
        length: the most actions of an example. The default is the model's window.

    Attributes:
        user_ids: the id of each user in the imported log.
        training_users: the indices of the users who are not held out for evaluation.
    """

    def __init__(self, dir: StrPath, *, length: int | None = None) -> None:
        config = read_config(dir)
        self.length: int = config["model"]["window"] if length is None else length
        if self.length < 1:
            raise ValueError(f"length is {length}; want at least 1, or None")
        self.user_ids: list[str] = json.loads(Path(dir, "user_ids.json").read_bytes())
        self.training_users = range(config["heldout_users"], len(self))
        self._columns = load_file(Path(dir, "histories.safetensors"))
        self._offsets = self._columns.pop("offsets")
        self._positive = torch.tensor(config["positive"])

    def __len__(self) -> int:
        return len(self.user_ids)

    def __getitem__(self, index: int) -> dict[str, Tensor]:
        user = range(len(self))[index]
        first, end = self._offsets[user : user + 2].tolist()
        newest = slice(max(first, end - self.length), end)
        example = {
            name: column[newest].to(torch.float32 if name == "duration" else torch.int64, copy=True)
            for name, column in self._columns.items()
        }
        return {**example, "positive": self._positive[example["action"]]}


def collate(examples: Sequence[Mapping[str, Tensor]]) -> dict[str, Tensor]:
    """Pads histories at their ends, and adds `length`, the number of each user's actions."""
    batch = {
        name: torch.nn.utils.rnn.pad_sequence([x[name] for x in examples], batch_first=True)
        for name in examples[0]
    }
    return {**batch, "length": torch.tensor([len(x["time_ms"]) for x in examples])}
