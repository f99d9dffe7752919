"""What the opening of a job reads of its stream. It runs in a copy of the process, like all reads."""

from __future__ import annotations

from typing import Any

from ..core.errors import ExampleError, Refused
from ..core.fingerprint import fingerprint
from ..core.seeds import seed_libraries
from ..core.streammessages import Spot, Surveyed, SurveyRequest
from .columns import has_rows, is_arrow
from .streams import NoExamples, Stream

SAMPLED_EXAMPLES = 16  # of a part, in the fingerprint of a stream


def survey_stream(stream: Stream, request: SurveyRequest) -> Surveyed:
    shards = range(stream.options["shards"] if request["ends"] else 0)
    parts = request["sampled"] or []
    samples = [sample_part(stream, *x) for x in zip(parts, request["seeds"] or parts, strict=True)]
    tables = {found for _, found in samples} - {None}
    answer: Surveyed = {
        "sampled": [hash_ for hash_, _ in samples],
        "tables": tables == {True},
        "hashes": [hash_spot(stream, spot) for spot in request["spots"] or ()],
        "empty": [shard for shard in shards if is_empty(stream, shard)],
        "form": stream.form,
    }
    if not stream.options["epochs"] and len(answer["empty"]) == stream.options["shards"]:
        raise stream.refuse_empty(0)
    if stream.options["columns"] and not stream.form and not request["ends"]:
        is_empty(stream, 0)  # the sampled parts were empty, and any rows tell the form
    return answer


def sample_part(stream: Stream, part: int, seed: int) -> tuple[str, bool | None]:
    """Returns the hash of a part's first examples, and whether they are tables; None: it has none."""
    seed_libraries(seed)
    first = stream.open_part(part).read_first(SAMPLED_EXAMPLES)
    if stream.options["columns"] or not first:
        return fingerprint(first), None
    return fingerprint(first), are_tables(first, stream.options["batch"])


def are_tables(examples: list[Any], batch: int) -> bool:
    """A dict of arrays counts only if it is a whole part. With batch 1, tables are meant."""
    return batch > 1 and has_rows(examples[0]) and (is_arrow(examples[0]) or len(examples) == 1)


def hash_spot(stream: Stream, spot: Spot) -> int:
    cursor = stream.open_pass(spot["part"], spot["pass"])
    return cursor.hash if cursor.skip_examples(spot["offset"]) else -1


def is_empty(stream: Stream, shard: int) -> bool:
    """Tells whether a shard gets no examples at all."""
    try:
        return not len(stream) or stream.find_examples(stream.open_turn(shard)) is None
    except NoExamples:
        return True
    except (ExampleError, Refused):  # the first step meets it, and the file may be repaired by then
        return False
