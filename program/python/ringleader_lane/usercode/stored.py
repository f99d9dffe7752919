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
from collections.abc import Collection, Iterable, Iterator

from ..core.errors import Code, list_some
from ..core.filemessages import FileWarning, Index, ServeFilesRequest
from .accesses import accesses, read_content, read_stamp
from .diversion import PathPatches

MAX_LINKED = 1000  # entries of a folder that link_neighbours handles
CODE_ROLES = "main", "module"
STEADY_ROLES = *CODE_ROLES, "included"  # these come from the copy after the loading too
DIFFERS = "the job's files differ"
INCLUDE = "what.program.include gives all workers the same content"


def is_below(path: str, folder: str) -> bool:
    return path == folder or path.startswith(folder.rstrip("/") + "/")


def move_path(path: str, old: str, new: str) -> str:
    """Replaces the folder at the beginning of a path, if it is there."""
    return os.path.normpath(f"{new}/{path[len(old) :]}") if old and is_below(path, old) else path


class StoredPatches(PathPatches):
    def may_concern(self, arguments: tuple[object, ...]) -> bool:
        """Passes over a read of a file that has none of the stored names, as in most data sets."""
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
        self.first_stamps: dict[str, object] = {}  # of unread files that may prove to be outputs
        self.is_loading = False
        self.patches = StoredPatches()
        self.warnings: list[FileWarning] = []  # that the worker has not got yet
        self.named: set[str] = set()

    def load(self, request: ServeFilesRequest) -> None:
        self.request = request
        with open(request["index"], "rb") as file:
            self.index = json.load(file)
        self.roles = self.index["roles"]
        self.compared = self.index.get("compared", {})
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
        self.first_stamps = {live: read_stamp(live) for live in watched if not live.endswith(".py")}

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
        """Tells whether a folder with stored files is inside the program's folder or repository."""
        if Code.folder and is_below(live, Code.folder):
            return True
        return any(is_below(self.folders[live], top) for top in self.list_tops())

    def list_tops(self) -> list[str]:
        """Returns the recorded paths of the program's folder and of its repository."""
        marks = [path for path in self.index.get("landmarks", ()) if path.endswith("/.git")]
        return [os.path.dirname(path) for path in (self.index["main"], *marks)]

    def find_role(self, live: str) -> str:
        """Returns "" for a file that is not stored, or that this loading has replaced."""
        role = self.roles.get(self.recorded.get(live, ""), "")
        return "" if not role or self.is_output(live) else role

    def is_output(self, live: str) -> bool:
        if live in self.first_stamps:
            with self.patches.suspend_patches():
                if read_stamp(live) not in (self.first_stamps[live], None):
                    accesses.written.add(live)
        return live in accesses.written

    def serves_all(self) -> bool:
        return self.is_loading or self.request["always"]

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
        """Tells whether a file that differs does so on purpose, like a list of local paths."""
        return self.request["on_cluster"] and self.is_older(live)

    def choose_file(self, live: str) -> str | None:
        """Returns the copy if it must be read instead of a live file. Patches are suspended."""
        if not self.serves(live) or not self.differs(live):
            return None
        if self.find_role(live) not in STEADY_ROLES and self.is_machines_own(live):
            return None
        return self.name_copy(self.recorded[live])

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

    def compare_unstored(self, imported: Iterable[str]) -> None:
        """Warns of the files that the job only compares, and that differ."""
        if not self.compared:
            return
        with self.patches.suspend_patches():
            used = {*accesses.read, *imported} - accesses.written
            unstored = {live for live, path in self.recorded.items() if path in self.compared}
            self.warn_of_content(filter(self.has_other_hash, used & unstored))
            present = {self.recorded[live] for live in unstored if os.access(live, os.F_OK)}
        absent = (path for path in self.compared.keys() - present if not path.endswith(".py"))
        self.warn("this machine lacks {}, which the program read at its submission", absent)

    def compare_late_import(self, live: str) -> None:
        """Is compare_unstored for a module that is imported after the loading."""
        is_compared = self.recorded.get(live) in self.compared and live not in accesses.written
        if is_compared and not self.is_loading and self.has_other_hash(live):
            self.warn_of_content([live])

    def warn_of_outputs(self) -> None:
        """Names what a loading has left in the user's folders, perhaps made from old content."""
        if not self.roles:
            return
        folders = {*map(self.name_live, self.list_tops()), Code.folder, accesses.directory}
        folders = {f for f in folders if f not in ("", "/") and not is_below(f, self.name_copy(""))}
        with self.patches.suspend_patches():
            outputs = filter(os.path.isfile, accesses.list_outputs() - self.named)
            left = [path for path in outputs if any(is_below(path, f) for f in folders)]
            if left and any(map(self.hides_edit, self.recorded)):
                text = (
                    f"{DIFFERS} from those on disk, and the program has written "
                    f"{self.name_files(left)} while it loaded from its stored files; "
                    "remove any cache among them before you train with today's files"
                )
                self.warnings.append({"kind": "outputs", "text": text})

    def hides_edit(self, live: str) -> bool:
        """Tells whether the copy stands in for a file that the user has edited or removed."""
        is_usual_place = live == self.name_live(self.recorded[live])
        has_content = self.find_role(live) != "marker"
        return (
            has_content
            and (is_usual_place or os.path.exists(live))
            and bool(self.choose_file(live))
        )

    def warn_of_content(self, paths: Iterable[str]) -> None:
        self.warn("the program reads other content in {} than at its submission", paths)

    def warn(self, text: str, paths: Iterable[str]) -> None:
        """Adds a note whose text has {} for the paths. Each path is named once."""
        if new := set(paths) - self.named:
            text = f"{DIFFERS}: {text.format(self.name_files(new))}; {INCLUDE}"
            self.warnings.append({"kind": "files", "text": text})

    def name_files(self, paths: Collection[str]) -> str:
        self.named.update(paths)
        folder = os.path.dirname(self.name_live(self.index["main"]))
        return list_some([min(p, os.path.relpath(p, folder), key=len) for p in sorted(paths)])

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
