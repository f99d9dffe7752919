"""Data without a length: parts, whose examples the program's function read yields.

The parts of all passes form one sequence, of which shard s of n gets the turns s, s + n, s + 2n
and so on. A part is read in blocks, and each block is shuffled within itself. So a Position says
all about a shard: any process can go on from it, if it reads the open part again.

The order decides the bits of a job, and must never change. The Go package parts deals the parts in
the same way.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any

from ..core.errors import Refused
from ..core.messages import Position, ShardRequest
from ..core.seeds import seed_libraries
from ..core.signatures import read_signature
from ..core.streammessages import Choice, ChosenPart, PartSize, Reading, StreamOptions
from .columns import Form
from .cursor import Cursor, draw_order
from .dataset import Examples, pick_examples
from .listing import Listing
from .streamparts import StreamParts

if TYPE_CHECKING:
    from .partreader import PartReader

MIN_EMPTY = 64  # empty parts in a row that a shard accepts, also if the stream has fewer parts
ENDED = -1  # the offset of a shard that has no examples left


class NoExamples(Refused):
    """A shard gets only empty parts from its position on."""


class Stream:
    """Reads the batches of shards. It keeps a Cursor for each, so that no part is read twice."""

    def __init__(
        self,
        listing: Listing,
        read: Callable[[Any], Any],
        options: StreamOptions,
        report_example: Callable[[], None],
    ) -> None:
        self.listing, self.read, self.options = listing, read, options
        self.report_example = report_example
        self.parts = StreamParts(listing.values)
        self.inherited: dict[int, ChosenPart] = {}  # the parts that earlier jobs have trained of
        self.form: Form = {}  # of a stream of columns
        self.sampled: list[str] = []  # hashes of the first examples of some parts
        self.cursors: dict[int, Cursor] = {}  # by shard
        self.opened: list[PartSize] = []  # the parts of the last batch
        self.deal_parts = functools.lru_cache(4)(lambda p: draw_order(options, len(self), p))

    def __len__(self) -> int:
        return len(self.parts.values)

    def choose_parts(self, choice: Choice) -> None:
        """Makes some of the listed parts those of the job."""
        self.parts = StreamParts([self.listing.values[i] for i in choice["listed"]])
        self.parts.digest = choice["digest"] or self.parts.digest
        self.inherited = {chosen["part"]: chosen for chosen in choice["inherited"] or ()}
        self.form, self.sampled = choice["form"] or {}, choice["sampled"] or []
        self.deal_parts.cache_clear()

    def read_shard(self, request: ShardRequest) -> Examples:
        """Reads the batch at the request's position. Its indices are places in that batch."""
        self.opened = []
        cursor = self.seek_position(request["shard"], request["position"])
        pieces: list[Any] = []
        runs: list[tuple[int, int, Sequence[int]]] = []  # part, beginning of the block, order
        reader, going = cursor.reader, self.find_examples(cursor)
        while going and (wanted := self.options["batch"] - sum(map(len, pieces))):
            order = going.take_places(wanted)
            pieces.append(pick_examples(going.block, order))
            runs.append((going.part, going.loaded - len(going.block), order))
            # A job with epochs looks ahead, so that the position of its last batch is its end.
            if len(order) < wanted or self.options["epochs"]:
                going = self.find_examples(going)
        if not pieces:
            raise self.refuse_empty(cursor.part)
        position = self.make_end()
        if going:
            self.cursors[request["shard"]] = going
            pass_, place = divmod(going.turn, len(self))
            position = {"pass": pass_, "place": place, "offset": going.offset, "hash": going.hash}
        # collate must get the same numbers however many blocks were read.
        seed_libraries(request["seed"] ^ 1)
        values = reader.join_pieces(pieces)
        size, places = len(values), request["indices"]
        if places != list(range(size)):
            places = [i for i in places if i < size]
            values = pick_examples(values, places)

        def list_rows() -> list[tuple[int, int]]:
            origins = [(part, first + i) for part, first, order in runs for i in order]
            return [(origins[at][0], int(origins[at][1])) for at in places]

        def name_example(at: int) -> str:
            part, index = list_rows()[at]
            return f"example {index} of {self.parts.name_part(part)}"

        return Examples(values, name_example, position, list_rows)

    def make_end(self) -> Position:
        """Returns the position of a shard that has no examples left."""
        return {"pass": self.options["epochs"], "place": 0, "offset": ENDED, "hash": 0}

    def seek_position(self, shard: int, position: Position) -> Cursor:
        """Takes the cursor of a shard, and moves it. After an error the shard has none."""
        cursor, offset = self.cursors.pop(shard, None), position["offset"]
        turn = position["pass"] * len(self) + position["place"] or shard
        if cursor is None or cursor.turn != turn or cursor.offset > offset:
            cursor = self.open_turn(turn, offset)
        if offset:
            cursor.seek_offset(offset, position["hash"])
        return cursor

    def open_turn(self, turn: int, offset: int = 0) -> Cursor:
        """Without an offset, the cursor stands behind what earlier jobs have trained of the turn."""
        pass_, place = divmod(turn, len(self))
        part = int(self.deal_parts(pass_)[place])
        cursor = self.open_pass(part, pass_)
        cursor.turn = turn
        if cursor.reading["offset"] and not offset:
            cursor.seek_offset(cursor.reading["offset"], cursor.reading["hash"])
        return cursor

    def open_pass(self, part: int, pass_: int) -> Cursor:
        """Returns a cursor at the beginning of a part. It is empty if the job has no such pass."""
        reading: Reading = {
            "options": self.options,
            "digest": self.parts.digest,
            "part": part,
            "pass": pass_,
            "offset": 0,
            "hash": 0,
        }
        is_empty = 0 < self.options["epochs"] <= pass_
        if inherited := self.inherited.get(part):
            later, begun = pass_ - inherited["passes"], inherited["begun"] or []
            is_empty = is_empty or later < 0
            if not is_empty and later < len(begun):
                reading = begun[later]
        size = None if is_empty else self.parts.measure_part(part)
        return Cursor(part, size, reading, self.open_part(part, is_empty))

    def open_part(self, part: int, is_empty: bool = False) -> PartReader:
        from .partreader import PartReader  # it imports NumPy, after the program's own imports

        return PartReader(
            tuple if is_empty else functools.partial(self.read, self.parts.values[part]),
            functools.partial(self.parts.name_part, part),
            self.form if self.options["columns"] else None,
            self.report_example,
        )

    def find_examples(self, cursor: Cursor) -> Cursor | None:
        """Returns a cursor with the shard's next examples, or None at the end of its epochs."""
        epochs, empty, tries = self.options["epochs"], set[int](), 0
        while True:
            if cursor.size is not None:
                self.opened.append(
                    {"part": cursor.part, "size": cursor.size, "compared": cursor.compared}
                )
            if cursor.offset < cursor.loaded or cursor.load_block():
                return cursor
            turn, tries = cursor.turn + self.options["shards"], tries + 1
            if epochs and turn >= epochs * len(self):
                return None
            if not cursor.loaded:
                empty.add(cursor.part)
            has_seen_all = len(empty) == len(self) or not self.options["shuffled"]
            if not epochs and tries > max(len(self), MIN_EMPTY) and has_seen_all:
                raise self.refuse_empty(cursor.part)
            cursor = self.open_turn(turn)

    def refuse_empty(self, part: int) -> Refused:
        return NoExamples(
            f"read yields no examples for any part of a shard, such as {self.parts.name_part(part)}"
            "; want parts with examples",
            "read",
        )

    def hash_some(self) -> list[str]:
        """Returns hashes of the parts and of some examples, for the job's digest."""
        return [self.parts.digest, *self.sampled]

    def keep_shards(self, shards: Collection[int]) -> None:
        """Closes the open parts of all other shards."""
        self.cursors = {shard: c for shard, c in self.cursors.items() if shard in shards}


def bind_read(read: Callable[..., Any], config: Any) -> Callable[[Any], Any]:
    """Returns read as a function of the part alone."""
    others = list(read_signature(read).parameters.values())[1:]
    named = [p for p in others if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)]
    match [p.name for p in named if p.default is p.empty]:
        case []:
            return read
        case ["config"]:
            return functools.partial(read, config=config)
        case wanted:
            raise Refused(
                f"read has the parameters {', '.join(wanted)} beside the part; want read(part) or "
                "read(part, config): the examples of a part must not depend on the step",
                "read",
            )
