"""Computes the shards of a lane: all of a step into words, or one of them into floats."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, cast

from ..core.messages import ShardAnswer, ShardRequest, ShardsAnswer, ShardsRequest
from ..data.batches import map_batch
from ..runtime.program import Program
from ..step.words import OneByOne, Range, Words
from .nonfinite import blame_examples

if TYPE_CHECKING:
    from ..torch.program import TorchProgram
    from ..torch.staging import Staging


class Shards:
    def __init__(self, program: Program) -> None:
        self.program = program
        self.words: Words | None = None  # None: no request has needed them yet
        self.staging: Staging | None = None

    def compute(
        self, request: ShardRequest, file: int | None, following: int | None = None
    ) -> ShardAnswer:
        """Hands over the gradient of a shard.

        file has its batch if a reader has written that, and following the batch after it.
        """
        staging = self.open_staging()
        batch = self.program.load_batch(request, file, staging.take_batch if staging else map_batch)
        if staging and following is not None:
            staging.expect_batch(following)
        answer = self.program.add_gradient(request, batch)
        blame_examples(self.program, request, answer)
        return answer

    def open_staging(self) -> Staging | None:
        """Returns None unless the program computes with PyTorch on a GPU."""
        program = self.program
        if not self.staging and program.device == "cuda" and not program.functions.has_arrays():
            from ..torch.staging import Staging

            self.staging = Staging()
        return self.staging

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
            # A GPU copies early even if the worker does not ask for it.
            copies = gradient.device_sum and not gradient.device_sum.stays
            if place == len(request["shards"]) - 1 and (request["early"] or copies):
                gradient.tell_complete = self.tell_complete
            shard["attached"] = request["attached"][place : place + 1]
            result = self.compute(shard, batches.pop(place, None), batches.get(place + 1))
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
