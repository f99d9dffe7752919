"""Data without a length: parts, whose examples the program's function read yields.

The parts of all passes form one endless row, of which shard s of n gets the turns s, s + n, s + 2n
and so on. A part is read in blocks, and each block is shuffled within itself. So a Position says
all about a shard: any process can go on from it, if it reads the open part again.

The order decides the bits of a job, and must never change.
"""

from __future__ import annotations

import functools
import hashlib
import inspect
import zlib
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any, cast

from ..runtime.errors import Refused
from ..runtime.messages import Position, ShardRequest, StreamOptions
from ..runtime.seeds import seed_libraries
from .columns import Columns, Form
from .dataset import Examples, pick_examples
from .streamparts import StreamParts

if TYPE_CHECKING:
    from .partreader import PartReader

SAMPLED_PARTS, SAMPLED_EXAMPLES = 4, 16  # of each of them, in the fingerprint of a stream
MIN_EMPTY = 64  # empty parts in a row that a shard accepts, also if the stream has fewer parts


class Stream:
    """Reads the batches of shards. It keeps a Cursor for each, so that no part is read twice."""

    def __init__(
        self,
        parts: StreamParts,
        read: Callable[[Any], Any],
        options: StreamOptions,
        report_example: Callable[[], None],
    ) -> None:
        self.parts, self.read, self.options = parts, read, options
        self.report_example = report_example
        self.form: Form = {}  # of a stream of columns
        self.cursors: dict[int, Cursor] = {}  # by shard
        self.deal_parts = functools.lru_cache(4)(lambda pass_: self.draw_order(len(self), pass_))

    def __len__(self) -> int:
        return len(self.parts.values)

    def draw_bytes(self, size: int, *purpose: int | str) -> bytes:
        """Returns random bytes that no version of a library can change."""
        return hashlib.shake_128(repr((self.options["seed"], *purpose)).encode()).digest(size)

    def draw_order(self, size: int, *purpose: int) -> Sequence[int]:
        if not self.options["shuffled"]:
            return range(size)
        import numpy  # after the program's own imports

        keys = numpy.frombuffer(self.draw_bytes(8 * size, "order", *purpose), "<u8")
        return cast("Sequence[int]", keys.argsort(kind="stable"))

    def read_shard(self, request: ShardRequest) -> Examples:
        """Reads the batch at the request's position. Its indices are places in that batch."""
        cursor = self.seek_position(request["shard"], request["position"])
        pieces: list[Any] = []
        runs: list[tuple[int, int, Sequence[int]]] = []  # part, beginning of the block, order
        while wanted := self.options["batch"] - sum(map(len, pieces)):
            if cursor.offset == cursor.loaded:
                cursor = self.find_block(cursor)
            order = cursor.take_places(wanted)
            pieces.append(pick_examples(cursor.block, order))
            runs.append((cursor.part, cursor.loaded - len(cursor.block), order))
        self.cursors[request["shard"]] = cursor
        # collate must get the same numbers however many blocks were read.
        seed_libraries(request["seed"] ^ 1)
        values, places = cursor.reader.join_pieces(pieces), request["indices"]

        def name_example(at: int) -> str:
            origins = [(part, first + i) for part, first, order in runs for i in order]
            part, index = origins[places[at]]
            return f"example {index} of {self.parts.name_part(part)}"

        return Examples(pick_examples(values, places), name_example, cursor.tell_position())

    def seek_position(self, shard: int, position: Position) -> Cursor:
        """Takes the cursor of a shard, and moves it. After an error the shard has none."""
        cursor, offset = self.cursors.pop(shard, None), position["offset"]
        turn = position["pass"] * len(self) + position["place"] if offset else shard
        if cursor is None or cursor.turn != turn or cursor.offset > offset:
            cursor = Cursor(self, turn)
        while cursor.loaded < offset and cursor.load_block():
            pass
        if offset and (cursor.loaded < offset or cursor.hash != position["hash"]):
            raise Refused(
                f"read yields other examples of {self.parts.name_part(cursor.part)} than when its "
                f"first {offset} were trained; want the same parts, seed and shuffle, files that "
                "do not change, and the random numbers of torch, numpy and random instead of a "
                "generator without a seed; --start-from begins the stream anew",
                "read",
            )
        cursor.offset = offset
        return cursor

    def find_block(self, cursor: Cursor) -> Cursor:
        """Returns a cursor with the shard's next block, which may be in a later part."""
        for _ in range(1 + max(len(self), MIN_EMPTY)):
            if cursor.load_block():
                return cursor
            empty, cursor = cursor.part, Cursor(self, cursor.turn + self.options["shards"])
        raise Refused(
            f"read yields no examples for any part of a shard, such as {self.parts.name_part(empty)}"
            "; want parts with examples",
            "read",
        )

    def open_part(self, part: int) -> PartReader:
        from .partreader import PartReader  # it imports NumPy, after the program's own imports

        return PartReader(
            functools.partial(self.read, self.parts.values[part]),
            functools.partial(self.parts.name_part, part),
            self.form if self.options["columns"] else None,
            self.report_example,
        )

    def hash_some(self) -> list[str]:
        """Returns hashes of the parts and of some examples, for the job's digest."""
        hashes = [self.parts.digest]
        for part in range(0, len(self), -(-len(self) // SAMPLED_PARTS)):
            seed_libraries(part)
            hashes.append(self.open_part(part).hash_first(SAMPLED_EXAMPLES))
        return hashes

    def keep_shards(self, shards: Collection[int]) -> None:
        """Closes the open parts of all other shards."""
        self.cursors = {shard: c for shard, c in self.cursors.items() if shard in shards}


class Cursor:
    """An open part. It loads a block only when a batch needs it, so hash follows from offset."""

    def __init__(self, stream: Stream, turn: int) -> None:
        self.stream, self.turn = stream, turn
        self.pass_, self.place = divmod(turn, len(stream))
        self.part = int(stream.deal_parts(self.pass_)[self.place])
        stream.parts.check_sizes(self.part)
        self.reader = stream.open_part(self.part)
        self.block: list[Any] | Columns = []
        self.order: Sequence[int] = ()  # of the block
        self.loaded = self.offset = 0  # examples of the part that were read, and taken
        options = stream.options
        # A job with another order cannot go on from this one's positions.
        order = options["seed"], options["shards"], options["shuffled"], options["block"]
        self.hash = zlib.crc32(repr((*order, stream.parts.digest)).encode())

    def load_block(self) -> bool:
        """Reads the next block, and tells whether the part has one."""
        stream, purpose = self.stream, (self.pass_, self.part, self.loaded)
        # Other shards of this process use the generators between two blocks.
        seed_libraries(int.from_bytes(stream.draw_bytes(8, "read", *purpose), "little") >> 1)
        self.block = []  # makes room
        self.block = self.reader.read_examples(stream.options["block"])
        if stream.options["compared"]:
            self.hash = self.reader.checksum_block(self.block, self.hash)
        self.order = stream.draw_order(len(self.block), *purpose)
        self.loaded += len(self.block)
        return bool(self.block)

    def take_places(self, wanted: int) -> Sequence[int]:
        """Returns the places in the block of the next examples, as far as it has any."""
        first = len(self.block) - (self.loaded - self.offset)
        places = self.order[first : first + wanted]
        self.offset += len(places)
        return places

    def tell_position(self) -> Position:
        return {"pass": self.pass_, "place": self.place, "offset": self.offset, "hash": self.hash}


def bind_read(read: Callable[..., Any], config: Any) -> Callable[[Any], Any]:
    """Returns read as a function of the part alone."""
    others = list(inspect.signature(read).parameters.values())[1:]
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
