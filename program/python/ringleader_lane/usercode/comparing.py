"""Objects to a machine that lacks a file or a variable of the submission, or has another one.

The objections are local: the worker is left out, and another one may train the job.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

from ..core.objections import Objected, Objection
from .accesses import accesses
from .caches import outdate_outputs
from .stored import stored

# The libraries read the metadata of editable packages, and each machine builds its own extensions.
UNNEEDED_FOLDERS = ".egg-info", ".dist-info"
UNNEEDED_FILES = ".py", ".so"
STORE_FILE = (
    "add it to git or to what.program.include, so that the job stores it, or give all workers "
    "the same file, or name its folder in what.program.directory; "
    "pass a credential through how.secrets"
)

pending: dict[str, Objection] = {}  # by name
# The names of the files that differ, but that the job writes. The worker judges them by the rest of
# the fingerprint: see checkpoints.Written.
rewritten: set[str] = set()


def object_to(name: str, reason: str, remedy: str) -> None:
    """Waits for the end of the loading, so that one error has all objections.

    The replay or the export of a trained model only warns, as does a job with the waiver.
    """
    if name in stored.request["waived"] or stored.request["always"]:
        stored.warn(name, f"{reason} ({name})")
        return
    pending[name] = {"name": name, "reason": reason, "remedy": remedy}
    if not stored.is_loading:
        raise_objections()


def raise_objections() -> None:
    found = [pending.pop(name) for name in sorted(pending)]
    if found:
        outdate_outputs()
        raise Objected(found, local=True)


def object_to_variable(name: str) -> None:
    reason = "the program reads this variable, which was set at its submission and is missing here"
    remedy = "set it in what.program.env, or for all workers"
    object_to(f"variable:{name}", reason, remedy)


def object_to_file(recorded: str, reason: str, is_output: bool = False) -> None:
    name = stored.name_objection(recorded)
    if stored.is_loading and (is_output or name.removeprefix("file:") in stored.request["written"]):
        rewritten.add(name.removeprefix("file:"))
    else:
        object_to(name, reason, STORE_FILE)


def object_to_content(live: str, is_output: bool = False) -> None:
    """Compares a file that the job has not stored."""
    if stored.has_other_hash(live):
        reason = "the program finds other content here than at its submission"
        object_to_file(stored.recorded[live], reason, is_output)


def compare_late_import(live: str) -> None:
    """Is compare_unstored for a module that is imported after the loading."""
    is_compared = stored.recorded.get(live) in stored.compared and live not in accesses.written
    if is_compared and not stored.is_loading:
        object_to_content(live)


def compare_unstored(imported: Iterable[str]) -> None:
    """Ends the loading."""
    outputs = accesses.list_outputs()
    used = {*accesses.read, *imported, *outputs}
    places: dict[str, list[str]] = {}
    for live, recorded in stored.recorded.items():
        if recorded in stored.compared:
            places.setdefault(recorded, []).append(live)
    with stored.patches.suspend_patches(), stored.serve_all():
        for recorded, lives in places.items():
            is_built = recorded in stored.index.get("built", ())
            for live in used.intersection(lives):
                if live not in outputs or not (is_built or stored.request["finds_outputs"]):
                    object_to_content(live, live in outputs)
            if used.isdisjoint(lives) and is_missed(recorded, lives, is_built):
                reason = "the program had this file at its submission, and lacks it here"
                if recorded in stored.index.get("made", ()):  # this loading has failed to make it
                    object_to(stored.name_objection(recorded), reason, STORE_FILE)
                else:
                    object_to_file(recorded, reason)
    raise_objections()


def is_missed(recorded: str, lives: list[str], is_built: bool) -> bool:
    """Tells whether the loading has gone without a file because it is not there.

    A file from the submitter's working directory has two places, and only one of them matters.
    """
    if recorded.endswith(UNNEEDED_FILES) or os.path.dirname(recorded).endswith(UNNEEDED_FOLDERS):
        return False
    missing = [live for live in lives if not os.path.exists(live)]
    # An output may have another name in each loading, such as the next number in its folder.
    by_listing = stored.index.get("made", {}).get(recorded, True)
    is_sought = any(was_sought(live, by_listing) for live in missing)
    return is_sought or (missing == lives and not is_built)


def was_sought(missing: str, by_listing: bool) -> bool:
    """Also counts a look for a missing folder above the file, and into the one that is there."""
    folder = os.path.dirname(missing)
    if missing in accesses.sought or (by_listing and folder in accesses.listed):
        return True
    return not os.path.exists(folder) and was_sought(folder, by_listing)
