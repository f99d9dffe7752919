"""Computes the shards of a lane: all of a step into words, or one of them into floats."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, cast

from ..core.messages import ShardAnswer, ShardRequest, ShardsAnswer, ShardsRequest
from ..runtime.program import Program
from ..step.words import OneByOne, Range, Words
from .nonfinite import blame_examples

if TYPE_CHECKING:
    from ..torch.program import TorchProgram


class Shards:
    def __init__(self, program: Program) -> None:
        self.program = program
        self.words: Words | None = None  # None: no request has needed them yet

    def compute(self, request: ShardRequest, batch: int | None) -> ShardAnswer:
        """Hands over the gradient of a shard. batch is the file from a reader, if there is one."""
        answer = self.program.add_gradient(request, self.program.load_batch(request, batch))
        blame_examples(self.program, request, answer)
        return answer

    def add_to_words(
        self, request: ShardsRequest, words: int, tally: int, *files: int
    ) -> ShardsAnswer:
        """Adds the gradients of all shards to the worker's words. Closes the files."""
        try:
            self.words = self.words or Words()
        except OSError as error:
            for file in (words, tally, *files):
                os.close(file)
            return {"one_by_one": f"load the C library for sums: {error}", "always": True}
        batches = dict(zip(request["batches"], files, strict=True))
        try:
            self.words.begin(request["words"], words, tally)
            self.program.network.prepare_step()
            with self.program.network.gradient.add_to(self.words):
                results, attached = self.add_each(self.words, request, batches)
        except OneByOne as reason:
            return {"one_by_one": str(reason)}
        finally:
            for file in batches.values():
                os.close(file)
        return {"shards": results, "attached": attached + self.words.list_carries()}

    def add_each(
        self, words: Words, request: ShardsRequest, batches: dict[int, int]
    ) -> tuple[list[ShardAnswer], list[bytes]]:
        results, attached, gradient = [], [], self.program.network.gradient
        for place, shard in enumerate(request["shards"]):
            if words.is_stopped():
                raise OneByOne("the worker has given up the step")
            # A GPU copies early for a worker that is alone too.
            if place == len(request["shards"]) - 1 and (request["early"] or gradient.device_sum):
                gradient.tell_complete = self.tell_complete
            shard["attached"] = request["attached"][place : place + 1]
            result = self.compute(shard, batches.pop(place, None))
            attached += [result.pop("attached", [b""])[0], self.read_statistics()]
            results.append(cast(ShardAnswer, result | words.finish_shard()))
        return results, attached

    def read_statistics(self) -> bytes:
        """Returns the float32 of the running statistics that a built-in optimizer averages."""
        if not getattr(self.program.network, "statistics", None):
            return b""
        values = cast("TorchProgram", self.program.network).read_statistics()
        return values.numpy().tobytes()

    def tell_complete(self, ranges: list[Range]) -> None:
        """Is called during the last backward pass, when ranges of the words are complete."""
        self.program.tell({"complete": ranges})

    def tell_span(self, span: int) -> None:
        """Is called during a backward pass, when a span of its gradient is complete."""
        if not self.program.network.gradient.words:
            self.program.tell({"span": span})
