"""Computes the shards of a lane: all of a step into words, or one of them into floats."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, cast

from ..checks.nonfinite import blame_examples
from ..runtime.messages import ShardAnswer, ShardRequest, ShardsAnswer, ShardsRequest
from ..runtime.program import Program
from .words import OneByOne, Words

if TYPE_CHECKING:
    from ..torch.program import TorchProgram


class Shards:
    def __init__(self, program: Program) -> None:
        self.program = program
        self.words: Words | None = None  # None: no request has needed them yet
        self.spans: list[int] = []  # see ShardsRequest; empty before the last shard
        self.told = 0  # of the spans, by tell_sent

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
            return {"one_by_one": f"load the library for words: {error}", "always": True}
        batches = dict(zip(request["batches"], files, strict=True))
        try:
            self.words.begin(request["words"], words, tally)
            self.program.network.prepare_step()
            with self.program.network.gradient.add_to(self.words):
                results, attached = self.add_each(self.words, request, batches)
        except OneByOne as reason:
            return {"one_by_one": str(reason)}
        finally:
            self.spans = []
            for file in batches.values():
                os.close(file)
        return {"shards": results, "attached": attached + self.words.list_carries()}

    def add_each(
        self, words: Words, request: ShardsRequest, batches: dict[int, int]
    ) -> tuple[list[ShardAnswer], list[bytes]]:
        results, attached = [], []
        for place, shard in enumerate(request["shards"]):
            if words.is_stopped():
                raise OneByOne("the worker has given up the step")
            if place == len(request["shards"]) - 1:
                self.spans, self.told = request["spans"], 0
                self.program.network.gradient.tell_sent = self.tell_sent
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

    def tell_sent(self, first: int) -> None:
        """Is called during a backward pass, when a GPU's words from an element on are complete."""
        while self.told < len(self.spans) and self.spans[self.told] >= first:
            self.program.tell({"span": self.told})
            self.told += 1

    def tell_span(self, span: int) -> None:
        """Is called during a backward pass, when a span of its gradient is complete."""
        gradient = self.program.network.gradient
        if gradient.words:
            if not self.spans:
                return
            gradient.complete(self.spans[span])
        self.program.tell({"span": span})
