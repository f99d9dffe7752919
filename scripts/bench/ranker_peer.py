"""A ranker's training step in PyTorch, for ranker.py and gpu.py.

The network is that of recommender/model/rankernetwork.go with the default sizes and the transformer. The peer
has these advantages:

* Its batches are in memory, with match counts and ramps already computed. No sequence has padding.
* A step is one batch, not several shards.
* The last layer computes only the token whose result is read.
* On a CPU, one random number gives eight elements their dropout masks.
* Attention and AdamW are fused.
* On a GPU, it computes in bfloat16, and the compiled network runs as CUDA graphs.
"""

import dataclasses
import itertools
import math
import time
from collections.abc import Callable
from typing import NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional

# The sizes of recommender/model/ranker.go and recommender/model/rankerfeatures.go, and the defaults of a job.
PAIR, INTEREST, SURFACE, ACTION, CATEGORY = 32, 8, 4, 16, 8
WIDTH, HEADS, LAYERS, CROSS, HIDDEN = 32, 2, 2, 2, 128
PERIODS, MATCH_COUNTS = 8, 36
WIDEST_GROUP, PROJECTED = 128, 64
DROPPED_BYTES = 26  # of 256, for a dropout of 0.1
BATCHES = 16


@dataclasses.dataclass(frozen=True)
class Sizes:
    """The sizes of a data set and of a step."""

    items: int
    vector: int
    interests: int
    surfaces: int
    actions: int
    labels: int
    counters: int
    ramps: int
    categories: int
    category_rows: int
    requests: int
    shown: int  # impressions of a request
    past: int


class Batch(NamedTuple):
    """Q requests, each with R impressions and T past actions."""

    item: Tensor  # [Q, R]
    interest: Tensor  # [Q, R]
    surface: Tensor  # [Q, R]
    numbers: Tensor  # [Q, R, counters, match counts and similarity]
    ramps: Tensor  # [Q, R, ramps]
    rows: Tensor  # [Q, R, categories]
    labels: Tensor  # [Q, R, labels]
    user: Tensor  # [Q, vector]
    past_item: Tensor  # [Q, T]
    past_action: Tensor  # [Q, T]
    angles: Tensor  # [Q, T, 2 * PERIODS]: of the actions' ages, before the learned phases
    log_age: Tensor  # [Q, T, 1]


def draw_batch(s: Sizes) -> Batch:
    page = (s.requests, s.shown)
    past = (s.requests, s.past)
    return Batch(
        item=torch.randint(s.items, page),
        interest=torch.randint(s.interests, page),
        surface=torch.randint(s.surfaces, page),
        numbers=torch.rand(*page, s.counters + MATCH_COUNTS + 1),
        ramps=torch.rand(*page, s.ramps) - 0.5,
        rows=torch.randint(max(s.category_rows, 1), (*page, s.categories)),
        labels=(torch.rand(*page, s.labels) < 0.2).float(),
        user=torch.randn(s.requests, s.vector),
        past_item=torch.randint(s.items, past),
        past_action=torch.randint(s.actions, past),
        angles=2 * math.pi * torch.rand(*past, 2 * PERIODS),
        log_age=torch.rand(*past, 1),
    )


def drop(x: Tensor) -> Tensor:
    if x.is_cuda:
        return functional.dropout(x, DROPPED_BYTES / 256)
    words = torch.randint(-(2**63), 2**63 - 1, (x.numel() // 8 + 1,))
    is_kept = words.view(torch.uint8)[: x.numel()].view(x.shape) >= DROPPED_BYTES
    return x * (is_kept * (256 / (256 - DROPPED_BYTES)))


def narrow_group(columns: int) -> tuple[nn.Module, int]:
    """Returns the projection of a group of own features, and the width of its result."""
    if columns > WIDEST_GROUP:
        return nn.Linear(columns, PROJECTED), PROJECTED
    return nn.Identity(), columns


class Block(nn.Module):
    def __init__(self, is_last: bool) -> None:
        super().__init__()
        self.is_last = is_last
        self.norm1 = nn.LayerNorm(WIDTH)
        self.qkv = nn.Linear(WIDTH, 3 * WIDTH)
        self.output = nn.Linear(WIDTH, WIDTH)
        self.norm2 = nn.LayerNorm(WIDTH)
        self.up = nn.Linear(WIDTH, 2 * WIDTH)
        self.down = nn.Linear(2 * WIDTH, WIDTH)

    def forward(self, x: Tensor) -> Tensor:
        qkv = self.qkv(self.norm1(x)).unflatten(2, (3, HEADS, -1))
        q, k, v = qkv.permute(2, 0, 3, 1, 4).unbind()
        if self.is_last:
            x = x[:, -1:]
            q = q[:, :, -1:]
        heads = functional.scaled_dot_product_attention(q, k, v)
        x = x + drop(self.output(heads.transpose(1, 2).flatten(2)))
        hidden = drop(functional.gelu(self.up(self.norm2(x))))
        return x + drop(self.down(hidden))


class Tower(nn.Module):
    def __init__(self, s: Sizes) -> None:
        super().__init__()
        self.action = nn.Embedding(s.actions, ACTION)
        self.phase = nn.Parameter(torch.zeros(2 * PERIODS))
        self.tokens = nn.Linear(s.vector + ACTION + 2 * PERIODS + 1, WIDTH)
        self.request = nn.Linear(s.vector, WIDTH)
        self.blocks = nn.Sequential(*(Block(i == LAYERS - 1) for i in range(LAYERS)))
        self.norm = nn.LayerNorm(WIDTH)
        self.read = nn.Linear(WIDTH, WIDTH)

    def forward(self, b: Batch, vectors: Tensor) -> Tensor:
        """Returns [Q, 1, WIDTH]."""
        # The frozen columns have a product of their own, so that they get no gradient.
        frozen = functional.embedding(b.past_item, vectors)
        learned = torch.cat(
            [self.action(b.past_action), (b.angles + self.phase).sin(), b.log_age], 2
        )
        of_frozen, of_learned = self.tokens.weight.split([frozen.shape[2], learned.shape[2]], 1)
        x = functional.linear(frozen, of_frozen, self.tokens.bias)
        x = x + functional.linear(learned, of_learned)
        x = torch.cat([x, self.request(b.user)[:, None]], 1)
        result: Tensor = self.read(self.norm(self.blocks(x)))
        return result


class Ranker(nn.Module):
    def __init__(self, s: Sizes) -> None:
        super().__init__()
        self.vectors = nn.Buffer(torch.randn(s.items, s.vector))
        self.interest = nn.Embedding(s.interests, INTEREST)
        self.surface = nn.Embedding(s.surfaces, SURFACE)
        self.candidate = nn.Linear(s.vector, PAIR)
        self.user = nn.Linear(s.vector, PAIR)
        self.item = nn.Linear(s.vector, PAIR)
        self.query = nn.Linear(s.vector, WIDTH)
        self.tower = Tower(s)
        self.table = nn.Embedding(s.category_rows, CATEGORY) if s.categories else None
        self.ramps, ramp_columns = narrow_group(s.ramps)
        self.embeddings, embedding_columns = narrow_group(s.categories * CATEGORY)
        columns = 4 * PAIR + INTEREST + SURFACE + s.counters + MATCH_COUNTS + 1 + 2 * WIDTH
        columns += ramp_columns + embedding_columns
        self.cross = nn.ModuleList(nn.Linear(columns, columns) for _ in range(CROSS))
        self.up = nn.Linear(columns, HIDDEN)
        self.middle = nn.Linear(HIDDEN, HIDDEN // 2)
        self.heads = nn.Linear(HIDDEN // 2, s.labels)

    def forward(self, b: Batch) -> Tensor:
        """Returns the mean loss of an impression."""
        vector = functional.embedding(b.item, self.vectors)
        v = self.item(vector)
        u = self.user(b.user)[:, None].expand_as(v)
        query = self.query(vector)
        o = self.tower(b, self.vectors).expand_as(query)
        parts = [self.candidate(vector), self.interest(b.interest), self.surface(b.surface)]
        parts += [b.numbers, u, v, u * v, o, o * query]
        if self.table is not None:
            parts += [self.ramps(b.ramps), self.embeddings(self.table(b.rows).flatten(2))]
        x = first = torch.cat(parts, 2).flatten(0, 1)
        for layer in self.cross:
            x = torch.addcmul(x, first, layer(x))
        x = drop(functional.gelu(self.up(drop(x))))
        logits = self.heads(functional.gelu(self.middle(x)))
        labels = b.labels.flatten(0, 1)
        return functional.binary_cross_entropy_with_logits(logits, labels) * labels.shape[1]


class Trainer:
    """Trains a ranker on random batches."""

    def __init__(self, sizes: Sizes, compiled: bool, device: str = "cpu") -> None:
        torch.manual_seed(1)
        ranker = Ranker(sizes).to(device)
        self.device = device
        self.parameters = list(ranker.parameters())
        self.optimizer = torch.optim.AdamW(self.parameters, lr=1e-5, fused=True)
        batches = [Batch(*(t.to(device) for t in draw_batch(sizes))) for _ in range(BATCHES)]
        self.batches = itertools.cycle(batches)
        self.compute_loss: Callable[[Batch], Tensor] = ranker
        if compiled:
            mode = "reduce-overhead" if device == "cuda" else "default"
            self.compute_loss = torch.compile(ranker, dynamic=False, mode=mode)
        self.time_steps(3)

    def count_parameters(self) -> int:
        return sum(p.numel() for p in self.parameters)

    def train_step(self) -> None:
        self.optimizer.zero_grad()
        with torch.autocast(self.device, torch.bfloat16, enabled=self.device == "cuda"):
            loss = self.compute_loss(next(self.batches))
        loss.backward()
        nn.utils.clip_grad_norm_(self.parameters, 1, foreach=True)
        self.optimizer.step()

    def time_steps(self, steps: int) -> float:
        """Returns the mean CPU seconds of a step."""
        began = time.process_time()
        for _ in range(steps):
            self.train_step()
        return (time.process_time() - began) / steps
