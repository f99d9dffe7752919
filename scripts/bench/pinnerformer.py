"""A typical PyTorch implementation of a PinnerFormer training step on a data set that ringleader
imported: the dense all-action loss, fused AdamW and clipping. Prints one line of JSON.

  python pinnerformer.py --data FOLDER [--batching padded|bucketed|packed] [--targets sampled|all]
                         [--compile] [--dtype float32|bfloat16] [--users 64] [--window 64] ...

padded: all users in one rectangle that is as wide as the longest; bucketed: the same, with users of
similar length; packed: tokens without padding, except in attention. sampled: some positions
predict one positive each, as published; all: each position predicts all positives of its horizon,
which is ringleader's default.
"""
import argparse, math, os


def arguments():
    p = argparse.ArgumentParser()
    p.add_argument("--data", required=True)
    p.add_argument("--batching", choices=["padded", "bucketed", "packed"], default="padded")
    p.add_argument("--targets", choices=["sampled", "all"], default="sampled")
    p.add_argument("--compile", action="store_true", help="torch.compile, for batches of any size")
    p.add_argument("--dtype", choices=["float32", "bfloat16"], default="float32")
    p.add_argument("--threads", type=int, default=2)
    p.add_argument("--steps", type=int, default=8)
    for name, value in dict(users=64, window=64, layers=2, width=128, heads=4, dim=128, item_hidden=512, action_dim=16, surface_dim=16,
                            in_batch=256, random=256, positions=32).items():
        p.add_argument("--" + name.replace("_", "-"), type=int, default=value)
    p.add_argument("--horizon-days", type=float, default=28)
    p.add_argument("--dropout", type=float, default=0.1)
    return p.parse_args()


options = arguments()
os.environ["OMP_NUM_THREADS"] = str(options.threads)  # must be set before torch is imported

import numpy as np
import torch
import torch.nn as nn
import torch.nn.functional as F

import allocator
import dataset
import measure

ABSOLUTE = np.array([900, 1800, 2700, 3600, 7200, 14400, 28800, 57600, 86400, 7 * 86400, 28 * 86400, 365 * 86400], np.float64)
RELATIVE = np.exp(np.linspace(0, math.log(28 * 86400), 32))


class TimeEncoding(nn.Module):
    def __init__(self, periods):
        super().__init__()
        self.phase = nn.Parameter(torch.zeros(2, periods))

    def forward(self, turns, log):
        return torch.cat([torch.cos(turns + self.phase[0]), torch.sin(turns + self.phase[1]), log[..., None]], -1)


class Block(nn.Module):
    def __init__(self, width, heads, dropout):
        super().__init__()
        self.heads, self.drop = heads, nn.Dropout(dropout)
        self.norm1, self.norm2 = nn.LayerNorm(width), nn.LayerNorm(width)
        self.qkv, self.output = nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.up, self.down = nn.Linear(width, 4 * width), nn.Linear(4 * width, width)

    def forward(self, x, batch):
        q, k, v = (batch.heads(y, self.heads) for y in self.qkv(self.norm1(x)).chunk(3, -1))
        # Padding follows each user's tokens, so the causal mask hides it.
        y = batch.tokens(F.scaled_dot_product_attention(q, k, v, is_causal=True))
        x = x + self.drop(self.output(y))
        return x + self.drop(self.down(self.drop(F.gelu(self.up(self.norm2(x))))))


class Model(nn.Module):
    def __init__(self, data):
        super().__init__()
        o, meta = options, data.meta
        self.register_buffer("vectors", torch.from_numpy(data.vectors) * math.sqrt(data.vectors.shape[1]))
        self.action = nn.Embedding(len(meta["actions_vocabulary"]), o.action_dim)
        surfaces = len(meta["surfaces_vocabulary"] or [])
        self.surface = nn.Embedding(surfaces, o.surface_dim) if surfaces else None
        self.absolute, self.relative, self.gap = TimeEncoding(len(ABSOLUTE)), TimeEncoding(len(RELATIVE)), TimeEncoding(len(RELATIVE))
        inputs = data.vectors.shape[1] + o.action_dim + (o.surface_dim if surfaces else 0) + bool(meta["durations"])
        self.input = nn.Linear(inputs + 2 * len(ABSOLUTE) + 4 * len(RELATIVE) + 3, o.width)
        self.position, self.drop = nn.Embedding(o.window, o.width), nn.Dropout(o.dropout)
        self.blocks = nn.ModuleList(Block(o.width, o.heads, o.dropout) for _ in range(o.layers))
        self.norm = nn.LayerNorm(o.width)
        self.user = nn.Sequential(nn.Linear(o.width, 4 * o.width), nn.GELU(), nn.Linear(4 * o.width, o.dim))
        self.item = nn.Sequential(nn.Linear(data.vectors.shape[1], o.item_hidden), nn.GELU(), nn.Linear(o.item_hidden, o.dim))
        self.log_temperature = nn.Parameter(torch.tensor(math.log(0.1)))

    def items(self, index):
        return F.normalize(self.item(self.vectors[index]), dim=-1)

    def forward(self, batch):
        parts = [self.vectors[batch.item], self.action(batch.action)]
        if self.surface is not None:
            parts.append(self.surface(batch.surface))
        if batch.duration is not None:
            parts.append(batch.duration[..., None])
        parts += [self.absolute(*batch.absolute), self.relative(*batch.relative), self.gap(*batch.gap)]
        x = self.drop(self.input(torch.cat(parts, -1)) + self.position(batch.recency))
        for block in self.blocks:
            x = block(x, batch)
        return x

    def users(self, x: torch.Tensor) -> torch.Tensor:
        return F.normalize(self.user(self.norm(x)), dim=-1)

    def sampled_loss(self, batch: "Batch") -> torch.Tensor:
        u, v = self.users(self(batch).flatten(0, -2).index_select(0, batch.target_at)), self.items(batch.scored)
        inverse = torch.exp(-self.log_temperature).clamp(max=100)
        targets, pool = batch.target, batch.negative
        positive = (u * F.embedding(targets, v)).sum(-1).float() * inverse - batch.log_q[targets]
        scores = (u @ F.embedding(pool, v).T).float() * inverse - batch.log_q[pool]
        # a positive that was also drawn as a negative
        scores = scores.masked_fill(targets[:, None] == pool, -torch.inf)
        return (batch.weight * F.softplus(torch.logsumexp(scores, 1) - positive)).sum()

    def exact_loss(self, batch: "Batch") -> torch.Tensor:
        u, v = batch.heads(self.users(self(batch)), 1)[:, 0], self.items(batch.scored)  # users x positions x dim
        inverse = torch.exp(-self.log_temperature).clamp(max=100)
        targets, pool = batch.target, batch.negative
        positive = (u @ F.embedding(targets, v).mT).float() * inverse - batch.log_q[targets][:, None]
        scores = (u @ F.embedding(pool, v).T).float() * inverse - batch.log_q[pool].masked_fill(batch.own, torch.inf)[:, None]
        column = torch.arange(targets.shape[1])
        weight = batch.weight[..., None] * ((batch.lo[..., None] <= column) & (column < batch.hi[..., None]))
        return (weight * F.softplus(torch.logsumexp(scores, 2, keepdim=True) - positive)).sum()


class Batch:
    """The input of a step. Tokens are rows of a matrix (packed), or cells of a rectangle of users and
    positions with padding after each user."""

    def __init__(self, draw, windows, log_q):
        d, packed = draw.data, options.batching == "packed"
        lengths = np.array([end - first for first, end, _ in windows])
        longest = int(lengths.max())
        column = np.concatenate([np.arange(n) for n in lengths])
        row = np.repeat(np.arange(len(windows)), lengths)
        source = np.concatenate([np.arange(first, end) for first, end, _ in windows])
        self.shape, self.cells = (len(windows), longest), torch.from_numpy(row * longest + column)
        self.packed, self.count = packed, len(source)

        def place(values):
            if packed:
                return torch.from_numpy(values)
            full = np.zeros((len(windows), longest) + values.shape[1:], values.dtype)
            full[row, column] = values
            return torch.from_numpy(full)

        times, newest = d.time[source], np.repeat([d.time[end - 1] for _, end, _ in windows], lengths)
        gap = np.where(column > 0, times - d.time[source - 1], 0)
        self.item, self.action = place(d.item[source]), place(d.action[source])
        self.surface = place(d.surface[source]) if d.surface is not None else None
        self.duration = place((0.3 * np.log1p(d.duration[source])).astype(np.float32)) if d.duration is not None else None
        self.recency = place(np.repeat(lengths, lengths) - 1 - column)
        self.absolute, self.relative, self.gap = ([place(x) for x in encode(t, p)] for t, p in ((times, ABSOLUTE), (newest - times, RELATIVE), (gap, RELATIVE)))
        negatives = draw.negatives(windows, options.in_batch, options.random)
        if options.targets == "sampled":
            window, at, chosen = draw.targets(windows, options.positions)
            starts = np.cumsum(lengths) - lengths if packed else np.arange(len(windows)) * longest
            self.target_at, targets = torch.from_numpy(starts[window] + at), d.item[chosen]
            weight = 1 / np.bincount(window)[window]
        else:
            targets, lo, hi = draw.bands(windows)
            self.lo, self.hi = torch.from_numpy(lo), torch.from_numpy(hi)
            self.own = torch.from_numpy(np.stack([np.isin(negatives, items, kind="table") for items in targets]))
            weight = (hi > lo) / np.maximum((hi - lo) * (hi > lo).sum(1, keepdims=True), 1)
        self.weight = torch.from_numpy((weight / len(windows)).astype(np.float32))
        # Each item is encoded once. Targets and negatives are indices into `scored`.
        scored, index = np.unique(np.append(targets, negatives), return_inverse=True)
        self.scored, self.log_q = torch.from_numpy(scored), log_q[scored]
        self.target, self.negative = torch.from_numpy(index[: targets.size].reshape(targets.shape)), torch.from_numpy(index[targets.size :])

    def heads(self, x, heads):
        """Returns a projection as a rectangle: users x heads x positions x width of a head."""
        if self.packed:
            x = x.new_zeros(self.shape[0] * self.shape[1], x.shape[-1]).index_copy(0, self.cells, x)
        return x.view(*self.shape, heads, -1).transpose(1, 2)

    def tokens(self, y):
        y = y.transpose(1, 2).flatten(2)
        return y.flatten(0, 1)[self.cells] if self.packed else y


def encode(milliseconds, periods):
    """Returns the phases within each period as angles, reduced in float64, and the logarithm."""
    seconds = milliseconds / 1000
    turns = np.mod(seconds[:, None], periods) / periods
    return (2 * math.pi * turns).astype(np.float32), (0.1 * np.log1p(np.maximum(seconds, 0))).astype(np.float32)


def expected(draw):
    """Returns the log of the expected count of each item in a pool of negatives."""
    d = draw.data
    counts = np.bincount(d.item[np.concatenate([wanted for _, _, wanted in draw.users])], minlength=d.meta["items"])
    q = options.in_batch * counts / counts.sum() + options.random / d.meta["items"]
    return torch.from_numpy(np.log(np.maximum(q, 1e-9)).astype(np.float32))


def main():
    allocator.keep_freed_memory()
    torch.set_num_threads(options.threads)
    torch.manual_seed(1)
    data = dataset.Dataset(options.data)
    draw = dataset.Windows(data, options.window, options.horizon_days)
    model, log_q, ready = Model(data), expected(draw), []
    decay = [m.weight for m in model.modules() if isinstance(m, nn.Linear)]
    rest = [p for p in model.parameters() if all(p is not q for q in decay)]
    optimizer = torch.optim.AdamW([dict(params=decay, weight_decay=0.01), dict(params=rest, weight_decay=0)], lr=1e-3, betas=(0.9, 0.98), fused=True)
    compute_loss = model.sampled_loss if options.targets == "sampled" else model.exact_loss
    if options.compile:
        compute_loss = torch.compile(compute_loss, dynamic=True, fullgraph=True)

    def step():
        if options.batching == "bucketed":
            ready.extend([] if ready else draw.draw_alike(options.users))
            windows = ready.pop()
        else:
            windows = draw.draw(options.users)
        batch = Batch(draw, windows, log_q)
        with torch.autocast("cpu", torch.bfloat16, enabled=options.dtype == "bfloat16"):
            loss = compute_loss(batch)
        optimizer.zero_grad(set_to_none=True)
        loss.backward()
        nn.utils.clip_grad_norm_(model.parameters(), 1.0)
        optimizer.step()
        assert math.isfinite(loss.item())
        return batch.count

    # Measured steps begin with a new group of buckets, so that a multiple of dataset.BUCKETS steps
    # has each length equally often.
    for _ in range(dataset.BUCKETS if options.compile else measure.WARM_UP):
        step()
    ready.clear()
    if options.compile:  # the compiler's time must not count as that of a step
        torch.compiler.set_stance("fail_on_recompile")
    wall, cpu, tokens = measure.steps(step, options.steps, warm_up=0)
    measure.report(wall, cpu, users=options.users, tokens=sum(tokens) / len(tokens), parameters=sum(p.numel() for p in model.parameters()))


if __name__ == "__main__":
    main()
