"""Decides whether a path means the live file or the job's stored copy of it.

A file has up to three paths. The *recorded* one is where the submitter had it, and is its key in
the index. The *live* one is where the program looks for it on this machine. The *copy* lies below
the unpacked tree. storedimports.py and storedreads.py have the patches that ask this module.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import time
from collections.abc import Iterator

from ..core.errors import Code
from ..core.filemessages import FileWarning, Index, ServeFilesRequest
from .accesses import accesses, read_content
from .diversion import PathPatches

MAX_LINKED = 1000  # entries of a folder that link_neighbours handles
CODE_ROLES = "main", "module"
STEADY_ROLES = *CODE_ROLES, "included"  # these come from the copy after the loading too


def is_below(path: str, folder: str) -> bool:
    return path == folder or path.startswith(folder.rstrip("/") + "/")


def move_path(path: str, old: str, new: str) -> str:
    """Replaces the folder at the beginning of a path, if it is there."""
    return os.path.normpath(f"{new}/{path[len(old) :]}") if old and is_below(path, old) else path


def shorten_path(path: str, main: str) -> str:
    """Is Program.NameFile of package job."""
    return min(path, os.path.relpath(path, os.path.dirname(main)), key=len)


class StoredPatches(PathPatches):
    def may_concern(self, arguments: tuple[object, ...]) -> bool:
        """Passes over a read of a file that has none of the stored names, as in most data sets."""
        if stored.is_loading:
            return True
        if not arguments or not isinstance(path := arguments[0], str) or "/.." in path:
            return True
        folder, _, name = path.rpartition("/")
        if not name or name in stored.names:
            return True
        if len(arguments) > 1 and arguments[1] not in ("r", "rb"):
            return True
        return folder.rpartition("/")[2] in stored.names and not stored.has_folder(folder)


class StoredFiles:
    """Has no files until `load` is called, so a job without a copy sees only live ones."""

    def __init__(self) -> None:
        self.request: ServeFilesRequest
        self.index: Index = {}
        self.roles: dict[str, str] = {}  # by recorded path
        self.compared: dict[str, str] = {}  # SHA-256, by recorded path
        self.recorded: dict[str, str] = {}  # of stored and compared files, by live path
        self.children: dict[str, set[str]] = {}  # the names that lead to stored files, by folder
        self.folders: dict[str, str] = {}  # the recorded path of each of those live folders
        self.names: set[str] = set()  # of the children of all folders
        self.verdicts: dict[str, tuple[object, bool]] = {}  # of `differs`, with the file's stamp
        self.unread: set[str] = set()  # the files that may still prove to be outputs
        self.edit_times: dict[str, int] = {}  # of the live files for which a copy has been read
        self.is_loading = False
        self.is_computing = False  # examples or gradients
        self.patches = StoredPatches()
        self.warnings: list[FileWarning] = []  # that the worker has not got yet
        self.named: set[str] = set()

    def load(self, request: ServeFilesRequest) -> None:
        self.request = request
        with open(request["index"], "rb") as file:
            self.index = json.load(file)
        self.roles = self.index["roles"]
        self.compared = self.index.get("built", {}) | self.index.get("compared", {})
        for path in (*self.roles, *self.compared):
            self.add_path(path, path)
        if request["moved_to"]:
            self.mount(request["moved_from"], request["moved_to"])
        if self.runs_in_tree():
            self.link_neighbours()
            self.add_landmarks()
        if link := self.index.get("link"):
            self.mount(link, self.index["link_target"])
            self.mount(link, os.path.realpath(link))
        with contextlib.suppress(FileNotFoundError):  # the working directory has been removed
            self.mount_directory(os.getcwd())
        watched = self.recorded if request["finds_outputs"] else {}
        self.unread = {live for live in watched if not live.endswith(".py")}

    def mount(self, recorded: str, live: str) -> None:
        """Makes the files at or below a recorded path appear at a live one."""
        for path in (*self.roles, *self.compared):
            if is_below(path, recorded):
                self.add_path(move_path(path, recorded, live.rstrip("/")), path)

    def mount_directory(self, here: str) -> None:
        """Lets relative paths lead to the same files as in the submitter's working directory."""
        there = self.index.get("directory", here)
        if there == here:
            return
        relative = set(self.index.get("relative", ()))
        for path in (*self.roles, *self.compared):
            if path in relative or (is_below(path, there) and self.roles.get(path) != "marker"):
                live = os.path.join(here, os.path.relpath(path, there))
                self.add_path(os.path.normpath(live), path)

    def add_path(self, live: str, recorded: str) -> None:
        self.recorded.setdefault(live, recorded)
        if recorded not in self.roles:
            return
        folder, name = os.path.split(live)
        while name and name not in self.children.setdefault(folder, set()):
            self.children[folder].add(name)
            self.names.add(name)
            recorded = os.path.dirname(recorded)
            self.folders.setdefault(folder, recorded)
            folder, name = os.path.split(folder)

    def link_neighbours(self) -> None:
        """Lets a program that runs in the tree reach what still exists, such as ../data."""
        for folder in set(self.folders.values()):
            with contextlib.suppress(OSError):  # it is gone too
                names = os.listdir(folder)
                for name in names if len(names) <= MAX_LINKED else ():
                    path = os.path.join(folder, name)
                    if not os.path.lexists(self.name_copy(path)):
                        os.symlink(path, self.name_copy(path))

    def add_landmarks(self) -> None:
        """Makes them folders, so that they exist, but a read fails instead of finding nothing."""
        for path in self.index.get("landmarks", ()):
            with contextlib.suppress(OSError):  # the tree links to the real one
                os.mkdir(self.name_copy(path))

    def name_copy(self, recorded: str) -> str:
        return self.request["tree"] + recorded

    def name_live(self, recorded: str) -> str:
        return move_path(recorded, self.request["moved_from"], self.request["moved_to"])

    def is_own_access(self, path: str) -> bool:
        """Tells whether an audited call is Ringleader's, or goes to the copy of a stored file."""
        if self.patches.is_suspended:
            return True
        return (
            bool(self.roles) and path.startswith(self.request["tree"]) and not self.runs_in_tree()
        )

    def runs_in_tree(self) -> bool:
        return self.request["moved_to"] == self.request["tree"]

    def has_folder(self, folder: str) -> bool:
        with self.patches.suspend_patches():
            return os.path.isdir(folder)

    def is_in_project(self, live: str) -> bool:
        """Tells whether a folder with stored files is in the program's repository or packages."""
        if Code.folder and is_below(live, Code.folder):
            return True
        packages = self.index.get("packages", {}).values()
        tops = (*self.list_tops(), *(place for p in packages for place in p["places"]))
        return any(is_below(self.folders[live], top) for top in tops)

    def list_tops(self) -> list[str]:
        """Returns the recorded paths of the program's folder and of its repository."""
        marks = [path for path in self.index.get("landmarks", ()) if path.endswith("/.git")]
        return [os.path.dirname(path) for path in (self.index["main"], *marks)]

    def find_role(self, live: str) -> str:
        """Returns "" for a file that is not stored, or that this loading has replaced."""
        role = self.roles.get(self.recorded.get(live, ""), "")
        return "" if not role or self.is_output(live) else role

    def is_output(self, live: str) -> bool:
        if live in self.unread and self.is_loading:
            with self.patches.suspend_patches(), contextlib.suppress(OSError):
                if accesses.children.may_have_changed(os.stat(live)):
                    accesses.written.add(live)
        return live in accesses.written

    def serves_all(self) -> bool:
        return self.is_loading or self.is_computing or self.request["always"]

    def serves(self, live: str) -> bool:
        """Tells whether a file must have its stored content at this time."""
        role = self.find_role(live)
        return role in STEADY_ROLES or (bool(role) and self.serves_all())

    def read_file(self, live: str) -> bytes:
        """Returns the stored content of a file, or else the live one."""
        path = self.name_copy(self.recorded[live]) if self.serves(live) else live
        with self.patches.suspend_patches(), open(path, "rb", buffering=0) as file:
            return file.read()

    def differs(self, live: str) -> bool:
        """Tells whether a stored file has been edited, removed or made unreadable."""
        with self.patches.suspend_patches():
            try:
                status = os.stat(live)
            except OSError:
                return True
            if self.find_role(live) == "marker":
                return False
            stamp = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
            if live not in self.verdicts or self.verdicts[live][0] != stamp:
                content = read_content(self.name_copy(self.recorded[live])) or b""
                self.verdicts[live] = stamp, read_content(live, len(content)) != content
        return self.verdicts[live][1]

    def is_older(self, live: str) -> bool:
        """Tells whether the last change of a file precedes the submission."""
        try:
            changed = max(os.stat(live).st_ctime_ns, os.lstat(live).st_ctime_ns)
        except OSError:
            return False
        return changed < self.request["stored_ms"] * 10**6 and os.access(live, os.R_OK)

    def is_machines_own(self, live: str) -> bool:
        """Tells whether the job lets each worker have its own version, as of a list of paths."""
        is_waived = self.name_objection(self.recorded.get(live, live)) in self.request["waived"]
        return is_waived and self.request["on_cluster"] and self.is_older(live)

    def needs_copy(self, live: str) -> bool:
        if not self.serves(live) or not self.differs(live):
            return False
        return self.find_role(live) in STEADY_ROLES or not self.is_machines_own(live)

    def choose_file(self, live: str) -> str | None:
        """Returns the copy if it must be read instead of a live file. Patches are suspended."""
        if not self.needs_copy(live):
            return None
        copy = self.name_copy(self.recorded[live])
        # A cache may lie beside the submitter's file, although this worker looks elsewhere.
        for place in {live, self.name_live(self.recorded[live])} - self.edit_times.keys():
            with contextlib.suppress(OSError):  # see findTime in job/project for a missing file
                if place in self.recorded and self.differs(place):
                    self.edit_times[place] = os.stat(place).st_mtime_ns
                    now = time.time_ns()  # a cache may have been built from the edit
                    os.utime(copy, ns=(now, now))
        return copy

    def hash_package(self, name: str) -> str:
        """Returns the submitter's hash of a stored package, unless its unstored code differs."""
        package = self.index.get("packages", {}).get(name)
        if package is None:
            return ""
        for live, path in self.recorded.items() if self.compared else ():
            is_unstored = path in self.compared and path.endswith(".py")
            is_inside = is_unstored and any(is_below(path, place) for place in package["places"])
            if is_inside and self.has_other_hash(live):
                return ""
        return package["hash"]

    def has_other_hash(self, live: str) -> bool:
        content = read_content(live)
        expected = self.compared[self.recorded[live]]
        return content is not None and hashlib.sha256(content).hexdigest() != expected

    def warn_of_content(self, live: str) -> None:
        text = f"the program reads other content in {self.name_file(live)} than at its submission"
        self.warn(live, f"{text}; what.program.include gives all workers the same content")

    def warn(self, subject: str, text: str) -> None:
        """Adds a note, unless the subject has had one."""
        if subject not in self.named:
            self.named.add(subject)
            self.warnings.append({"kind": "files", "text": f"the job's files differ: {text}"})

    def name_file(self, live: str) -> str:
        return shorten_path(live, self.name_live(self.index["main"]))

    def list_names(self, live: str) -> set[str]:
        """Returns what objections call a file on this machine, and on the submitter's."""
        names = {shorten_path(live, os.path.abspath(Code.file))}
        if live in self.recorded:
            names.add(shorten_path(self.recorded[live], self.index["main"]))
        return names

    def name_objection(self, recorded: str) -> str:
        return "file:" + shorten_path(recorded, self.index["main"])

    @contextlib.contextmanager
    def serve_all(self) -> Iterator[None]:
        """Surrounds a part of the loading."""
        before = self.is_loading
        self.is_loading = True
        try:
            yield
        finally:
            self.is_loading = before


stored = StoredFiles()
