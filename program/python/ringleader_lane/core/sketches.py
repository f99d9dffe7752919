"""Small stand-ins for large gradients, so that a note costs no copies of a large model."""

from __future__ import annotations

from typing import Any

import numpy

LARGE = 1 << 16  # elements of a gradient that is reduced, and at least those of its sample
WIDTH = 32749  # elements of a sketch; a prime, so that no matrix has rows of this length


class Sketches:
    """Reduces gradients by name. Both reductions are linear, so a gradient may come in terms."""

    def __init__(self) -> None:
        self.folded: dict[str, Any] = {}  # keep norms and distances within about 1 %
        self.samples: dict[str, Any] = {}  # the elements at equal distances

    def add(self, name: str, gradient: Any) -> None:
        """Takes a flat array, and keeps no view of it."""
        self.folded[name] = self.folded.get(name, 0) + fold_with_signs(gradient)
        self.samples[name] = self.samples.get(name, 0) + gradient[:: len(gradient) // LARGE | 1]


def fold_with_signs(x: Any) -> Any:
    """Adds the rows of WIDTH elements, each element with a random sign (a count sketch)."""
    if len(x) < LARGE:
        return x
    drawn = numpy.random.default_rng(0).integers(0, 2, WIDTH + len(x) // WIDTH, numpy.int8)
    signs = (2 * drawn - 1).astype(x.dtype)
    folded, term = numpy.zeros(WIDTH, x.dtype), numpy.empty(WIDTH, x.dtype)
    for row, at in enumerate(range(0, len(x), WIDTH)):  # einsum would walk down the columns
        n = min(WIDTH, len(x) - at)
        folded[:n] += numpy.multiply(x[at : at + n], signs[row : row + n], out=term[:n])
    return folded
