"""An open part of a stream, and the order of its examples."""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

from ..core.errors import Refused
from ..core.seeds import seed_libraries
from ..core.streammessages import Reading, StreamOptions

if TYPE_CHECKING:
    from .partreader import Block, PartReader


def draw_bytes(options: StreamOptions, size: int, *purpose: int | str) -> bytes:
    """Returns random bytes that no version of a library can change."""
    return hashlib.shake_128(repr((options["seed"], *purpose)).encode()).digest(size)


def draw_order(options: StreamOptions, size: int, *purpose: int) -> Sequence[int]:
    if not options["shuffled"]:
        return range(size)
    import numpy  # after the program's own imports

    keys = numpy.frombuffer(draw_bytes(options, 8 * size, "order", *purpose), "<u8")
    order = keys.argsort()
    if not numpy.diff(keys[order]).all():  # only equal keys need the slower sort
        order = keys.argsort(kind="stable")
    return cast("Sequence[int]", order)


class Cursor:
    """One reading of a part. A fork ends a reading in the order of the job that has begun it."""

    def __init__(self, part: int, size: int | None, reading: Reading, reader: PartReader) -> None:
        """size is that of the part's files now, or None if the job does not read them."""
        self.part, self.size, self.reading, self.reader = part, size, reading, reader
        self.turn = 0
        self.block: Block = []
        self.order: Sequence[int] = ()  # of the block
        self.loaded = self.offset = 0  # examples of the part that were read, and taken
        self.compared = False  # with the hash of an earlier reading
        options = reading["options"]
        # A job with another order cannot go on from this one's positions.
        order = options["seed"], options["shards"], options["shuffled"], options["block"]
        self.hash_before = self.hash_after = zlib.crc32(repr((*order, reading["digest"])).encode())

    @property
    def hash(self) -> int:
        """Covers the blocks from which examples were taken, so it follows from the offset."""
        return self.hash_after if self.offset > self.loaded - len(self.block) else self.hash_before

    def load_block(self) -> bool:
        """Reads the next block, and tells whether the part has one."""
        options = self.reading["options"]
        purpose = self.reading["pass"], self.reading["part"], self.loaded
        # Other shards of this process use the generators between two blocks.
        seed_libraries(int.from_bytes(draw_bytes(options, 8, "read", *purpose), "little") >> 1)
        self.block, self.hash_before = [], self.hash_after  # makes room
        self.block = self.reader.read_examples(options["block"])
        if options["compared"]:
            self.hash_after = self.reader.checksum_block(self.block, self.hash_before)
        self.order = draw_order(options, len(self.block), *purpose)
        self.loaded += len(self.block)
        return bool(self.block)

    def skip_examples(self, offset: int) -> bool:
        """Goes on to an offset, and tells whether the part is so long."""
        while self.loaded < offset and self.load_block():
            pass
        self.offset = min(offset, self.loaded)
        return self.offset == offset

    def seek_offset(self, offset: int, hash_: int) -> None:
        """Is skip_examples for examples that were trained, and had a hash then."""
        if not self.skip_examples(offset) or self.hash != hash_:
            raise Refused(
                f"read yields other examples of {self.reader.name_part()} than when its "
                f"first {offset} were trained; want the same parts, seed and shuffle, files that "
                "do not change, and the random numbers of torch, numpy and random instead of a "
                "generator without a seed; --start-from begins the stream anew",
                "read",
            )
        self.compared = self.reading["options"]["compared"]

    def take_places(self, wanted: int) -> Sequence[int]:
        """Returns the places in the block of the next examples, as far as it has any."""
        first = len(self.block) - (self.loaded - self.offset)
        places = self.order[first : first + wanted]
        self.offset += len(places)
        return places
