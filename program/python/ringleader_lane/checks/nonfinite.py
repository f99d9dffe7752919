"""Finds the examples for which a loss is NaN or infinite."""

from __future__ import annotations

import contextlib
import math
import struct

from ..core.errors import Refused, list_some
from ..core.functions import read_number
from ..core.messages import ShardAnswer, ShardRequest
from ..data.dataset import pick_examples
from ..runtime.program import Program


def blame_examples(program: Program, request: ShardRequest, answer: ShardAnswer) -> None:
    """Refuses a loss that is not finite because of some examples.

    If the model is to blame, the worker refuses the step, and names the tensor.
    """
    (loss,) = struct.unpack("<d", struct.pack("<Q", answer["loss"]))
    if math.isfinite(loss):
        return
    function = program.network.function
    program.begin_call(request["step"], request["seed"] ^ 1)
    examples = program.data.read_shard(request)

    def is_finite(places: range) -> bool:
        batch = program.collate(pick_examples(examples.values, places))
        try:
            total = program.call_batch(request, batch)[0].total
        finally:
            program.network.abandon_shard()
        return math.isfinite(read_number(total, "the loss", function))

    suspects, has_good = range(len(examples.values)), False
    with contextlib.suppress(Exception):  # the program may need larger batches
        while len(suspects) > 1:
            halves = suspects[: len(suspects) // 2], suspects[len(suspects) // 2 :]
            bad = [half for half in halves if not is_finite(half)]
            if not bad:
                break
            suspects, has_good = bad[0], has_good or len(bad) == 1
    names = list_some([examples.name(i) for i in suspects[:9]])
    if not has_good:
        print(f"step {request['step'] + 1}: {function} returns {loss} for {names}")
        return
    raise Refused(
        f"{function} returns {'NaN' if math.isnan(loss) else 'infinity'} for {names}, and a finite "
        "number for other examples; mend or leave out the example, or, if it is sound, lower the "
        "learning rate",
        function,
    )
