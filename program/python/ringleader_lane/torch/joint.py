"""The lanes of a program with encode and joint_loss. training.Encoder describes the three parts.

This is the gradient cache of Gao et al. (arXiv 2101.06983). A lane keeps the graphs of its shards
until the joint loss has been computed. So no call may write a buffer that another graph has saved:
each call gets copies, and the model's own buffers stay as they are until the update.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from ..core.errors import NotFinite, Refused
from ..core.fingerprint import checksum
from ..core.functions import Gathered, Loss
from ..core.messages import ShardExtra, ShardRequest
from ..core.seeds import seed_libraries
from ..core.tensorfile import pack_tensors, unpack_tensors
from .bulk import CPU
from .encoded import Joined, explain_unfit, join_encoded, pack_encoded
from .moving import move_batch
from .recipe import TorchRecipe, is_like
from .tensors import Tensors, hash_tensors, load_tensor, store_tensor
from .watch import Watch

LARGE_BUFFER = 1 << 20  # bytes from which on encode reads a buffer without a copy of its own


class Graph(NamedTuple):
    """An encoded shard that waits for its gradient."""

    packed: bytes
    roots: Tensors  # the encoded tensors that require a gradient
    buffers: Tensors  # its copies


class JointGraph(NamedTuple):
    joined: Joined
    buffers: Tensors


class TorchJoint(TorchRecipe):
    function = "encode"  # or joint_loss: the one that runs
    shards: int  # of the job
    request: ShardRequest  # that is answered
    examples = 0  # of the last joint loss
    attached: list[bytes]  # of the last gradient, beside its rows

    def list_written(self) -> set[str]:
        return set()

    def prepare_model(self) -> Watch:
        watch = super().prepare_model()
        names = {id(t): name for name, t in watch.tensors.items() if name in self.first}
        self.places: dict[str, list[tuple[dict[str, Any], str]]] = {}  # a buffer may have several
        for layer in self.network.modules():
            for key, t in layer._buffers.items():
                if id(t) in names:
                    self.places.setdefault(names[id(t)], []).append((layer._buffers, key))
        self.buffers = {name: watch.tensors[name] for name in self.places}
        return watch

    def begin_shard(self, request: ShardRequest) -> None:
        self.request = request
        super().begin_shard(request)

    def install_buffers(self, buffers: Tensors) -> None:
        for name, t in buffers.items():
            for holder, key in self.places[name]:
                holder[key] = t

    @contextmanager
    def lend_buffers(self, copies: Tensors) -> Iterator[None]:
        """Gives the model copies for a while. A tensor that replaces one then replaces it there."""
        self.install_buffers(copies)
        try:
            with self.make_tensors():
                yield
            for name in copies:
                now, *others = (holder.get(key) for holder, key in self.places[name])
                if (
                    now is None
                    or not is_like(now, copies[name])
                    or any(t is not now for t in others)
                ):
                    raise Refused(super().explain_change(name), self.function)
                copies[name] = now
        finally:
            self.install_buffers({name: self.buffers[name] for name in copies})

    def find_written(self, copies: Tensors) -> Tensors:
        """Returns the copies that differ from the model's buffers."""
        now = hash_tensors(copies.values(), self.device)
        before = hash_tensors((self.buffers[name] for name in copies), self.device)
        return {n: t for (n, t), a, b in zip(copies.items(), now, before, strict=True) if a != b}

    def call(self, batch: Any) -> tuple[Loss, Any]:
        """Takes the encoded values of all shards, a shard's batch, or a graph that was kept."""
        if isinstance(batch, Gathered):
            return self.call_joint(batch)
        self.function = "encode"
        return Loss(0.0, 0, None), batch if isinstance(batch, Graph) else self.encode(batch)

    def encode(self, batch: Any) -> Graph:
        if self.device != CPU:
            batch = move_batch(batch, self.device)
        copies = {name: t.clone() for name, t in self.buffers.items() if t.nbytes < LARGE_BUFFER}
        with self.lend_buffers(copies):
            value = self.call_function("encode", batch)
        examples = len(self.request["indices"])
        return Graph(*pack_encoded(value, examples, self.shards, self.doubts), copies)

    def call_joint(self, encoded: Gathered) -> tuple[Loss, JointGraph]:
        self.function = "joint_loss"
        joined = join_encoded(encoded.parts, self.device)
        copies = {name: t.clone() for name, t in self.buffers.items()}
        with self.lend_buffers(copies):
            loss = self.check_loss(self.call_function("joint_loss", joined.value))
        if not loss.total.isfinite():
            text = f"joint_loss returned {loss.total.item()}; {explain_unfit(joined)}"
            raise NotFinite(text, "joint_loss")
        self.examples = joined.examples
        return loss, JointGraph(joined, copies)

    def propagate(self, loss: Loss, graph: Graph | JointGraph, early: bool) -> None:
        seed_libraries(self.functions.seed ^ 2)  # the same whether or not the graph was kept
        with self.lend_buffers(graph.buffers):
            if isinstance(graph, JointGraph):
                self.run_backward(loss.total, early)
                return
            (packed,) = self.request["attached"]
            slices = {path: load_tensor(t) for path, t in unpack_tensors(packed)[0].items()}
            if slices.keys() - graph.roots.keys():
                raise Refused("encode returns other tensors when it is called again", "encode")
            gradients = [t.to(self.device) for t in slices.values()]
            self.run_graph([graph.roots[path] for path in slices], gradients, early)

    def add_gradient(
        self, loss: Loss, graph: Graph | JointGraph, early: bool, again: Callable[[], Any]
    ) -> ShardExtra:
        """The checksum in the answer lets members compare what the worker does not read."""
        extra = super().add_gradient(loss, graph, early, again)
        written = self.find_written(graph.buffers)
        if isinstance(graph, Graph):
            extra["buffers"].update(self.pack_buffers(written, self.buffers))
            self.attached = []
            return {**extra, "checksum": checksum(graph.packed)}
        self.attached = [pack_tensors({name: store_tensor(t) for name, t in written.items()})]
        for shard in range(self.shards):
            leaves = graph.joined.parts.get(shard, {}).items()
            slices = {path: store_tensor(t.grad) for path, t in leaves if t.grad is not None}
            self.attached.append(pack_tensors(slices))
        return {**extra, "checksum": checksum(self.attached)}

    def take_attached(self) -> list[bytes]:
        """After the rows of the joint loss come the buffers that it wrote, and each shard's slice."""
        return [*(super().take_attached() or [b""]), *self.attached]

    def explain_change(self, name: str) -> str:
        if name in self.buffers and self.function == "encode":
            return (
                f"encode changes {name}, which has {LARGE_BUFFER} bytes or more; want that in "
                "joint_loss, which sees all examples"
            )
        return super().explain_change(name)
