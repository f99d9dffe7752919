"""Keeps the caches that a job builds from its stored files out of the user's later runs."""

from __future__ import annotations

import contextlib
import os

from ..core.errors import Code, list_some
from .accesses import accesses
from .stored import is_below, stored

SECOND = 10**9
LONG_AGO = 315_619_200 * SECOND  # 2 January 1980; zip files cannot hold earlier times


def backdate_outputs() -> None:
    """Dates what a loading has written before the edits that it has not seen.

    A program that compares times then rebuilds its cache from those edits.
    """
    if stored.edit_times:
        date_outputs(min(stored.edit_times.values()) - SECOND)


def outdate_outputs() -> None:
    """Dates what a refused loading has written before any source, since its inputs were wrong."""
    with stored.patches.suspend_patches():
        date_outputs(LONG_AGO)


def date_outputs(time_ns: int) -> None:
    for path in list_new_outputs():
        with contextlib.suppress(OSError):
            os.utime(path, ns=(os.stat(path).st_atime_ns, time_ns))


def list_new_outputs() -> list[str]:
    """Returns the files that the loading has written, apart from the job's stored ones."""
    found = []
    for path in sorted(accesses.list_outputs()):
        with contextlib.suppress(OSError), stored.patches.suspend_patches():
            is_new = os.path.isfile(path) and os.stat(path).st_mtime_ns >= accesses.began
            if is_new and not stored.find_role(path):
                found.append(path)
    return found


def warn_of_outputs() -> None:
    """Names the new files in the user's folders. A cache that ignores times stays outdated."""
    if not stored.roles:
        return
    folders = {*map(stored.name_live, stored.list_tops()), Code.folder, accesses.directory}
    folders = {f for f in folders if f not in ("", "/") and not is_below(f, stored.name_copy(""))}
    outputs = filter(os.path.isfile, accesses.list_outputs() - stored.named)
    left = sorted(path for path in outputs if any(is_below(path, f) for f in folders))
    if left and any(map(hides_edit, stored.recorded)):
        stored.named.update(left)
        text = (
            "the job's files differ from those on disk, and the program has written "
            f"{list_some([stored.name_file(path) for path in left])} while it loaded from its "
            "stored files; remove any cache among them before you train with today's files"
        )
        stored.warnings.append({"kind": "outputs", "text": text})


def hides_edit(live: str) -> bool:
    """Tells whether the copy stands in for a file that the user has edited or removed."""
    is_usual_place = live == stored.name_live(stored.recorded[live])
    has_content = stored.find_role(live) != "marker"
    return has_content and (is_usual_place or os.path.exists(live)) and stored.needs_copy(live)
