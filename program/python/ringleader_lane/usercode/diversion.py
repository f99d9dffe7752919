"""Keeps a replay from overwriting what the run's callbacks have written, such as a best model.

Hooks have to run in a replay, because they may change the weights. So the functions that take a
path are patched to use an Overlay. Other native code and child programs see the real files, and
Landlock refuses their writes: see program/replayfiles.go.
"""

from __future__ import annotations

import builtins
import contextlib
import functools
import io
import os
import pkgutil
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ..core.patching import identify, patch_libraries, rebind_functions, replace_attributes
from .aliases import patch_aliases
from .overlay import Overlay, Place

PATCHES = contextlib.ExitStack()  # never closed: the patches last as long as the process
MAX_DATABASE = 256 << 20  # bytes; a larger SQLite file is not copied, and can only be read

Function = Callable[..., Any]
Path = str | bytes | os.PathLike[str]
Arguments = dict[str, Any]  # of one call, by name
Rule = Callable[[Path, Arguments], Path]  # returns the path that a call uses instead

IMITATIONS: dict[int, object] = {}  # by the id of the plain function


def is_path(value: object) -> bool:
    """Is false for descriptors and open files."""
    return isinstance(value, (str, bytes, os.PathLike)) and bool(os.fspath(value))


class Builtin:
    """Like a builtin function, it never becomes a bound method. A partial does from 3.14 on."""

    def __init__(self, function: Function) -> None:
        self.function = function

    def __call__(self, /, *arguments: object, **options: object) -> object:
        return self.function(*arguments, **options)

    def __reduce__(self) -> tuple[object, ...]:
        """A data set may hold a function such as open, and be pickled."""
        return pkgutil.resolve_name, (f"{self.__module__}:{vars(self)['__name__']}",)


def imitate(plain: Function, patch: Function) -> Function:
    """Returns a patch that can stand wherever the plain function does."""
    wrapper = functools.update_wrapper(Builtin(patch), plain, updated=())
    IMITATIONS[id(plain)] = wrapper
    for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
        if plain in functions:
            functions.add(wrapper)
    return wrapper


class Entry(os.PathLike[str]):
    """An os.DirEntry of a folder in which the replay has changed something."""

    def __init__(self, folder: str, name: str) -> None:
        self.name = name
        self.path = os.path.join(folder, name)

    def __fspath__(self) -> str:
        return self.path

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return os.stat(self.path, follow_symlinks=follow_symlinks)

    def inode(self) -> int:
        return os.lstat(self.path).st_ino

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return os.path.isdir(self.path) and (follow_symlinks or not self.is_symlink())

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return os.path.isfile(self.path) and (follow_symlinks or not self.is_symlink())

    def is_symlink(self) -> bool:
        return os.path.islink(self.path)

    def is_junction(self) -> bool:
        return False


class Entries(Iterator[Entry], contextlib.ExitStack):
    """What os.scandir returns: an iterator that can be closed, or used in a with statement."""

    def __init__(self, folder: str, names: list[str]) -> None:
        super().__init__()
        self.entries = (Entry(folder, name) for name in names)

    def __next__(self) -> Entry:
        return next(self.entries)


class Suspension:
    """Surrounds each patched call, for which a generator's context would be too slow."""

    def __init__(self, patches: PathPatches) -> None:
        self.patches = patches
        self.before = patches.is_suspended

    def __enter__(self) -> None:
        self.patches.is_suspended = True

    def __exit__(self, *_: object) -> None:
        self.patches.is_suspended = self.before


class PathPatches(threading.local):
    """Patches functions that take paths. The patches step aside while their thread is in a rule."""

    is_suspended: bool = False

    def suspend_patches(self) -> Suspension:
        return Suspension(self)

    def may_concern(self, _arguments: tuple[object, ...]) -> bool:
        """Lets a subclass spare most calls the cost of its rules."""
        return True

    def divert_paths(self, owner: object, name: str, /, **rules: Rule | None) -> None:
        """Patches a function. `rules` names its first parameters in order; None is for no path."""
        plain = vars(owner).get(name)
        if plain is None:  # in this version of the library
            return

        def patch(*arguments: object, **options: object) -> object:
            if self.is_suspended or not self.may_concern(arguments):
                return plain(*arguments, **options)
            positional = list(arguments)
            call: Arguments = dict(zip(rules, arguments, strict=False)) | options
            for i, (parameter, rule) in enumerate(rules.items()):
                if rule is None or not is_path(call.get(parameter)):
                    continue
                with self.suspend_patches():
                    path = rule(call[parameter], call)
                if i < len(positional):
                    positional[i] = path
                else:
                    options[parameter] = path
            return plain(*positional, **options)

        PATCHES.enter_context(replace_attributes(owner, **{name: imitate(plain, patch)}))

    def divert_imported(self, module: object, name: str, /, **rules: Rule | None) -> None:
        """Also reaches the modules that have already imported the function by its name."""
        if plain := vars(module).get(name):
            self.divert_paths(module, name, **rules)
            rebind_functions({identify(plain): vars(module)[name]})

    def divert_method(self, owner: type, name: str, /, **rules: Rule | None) -> None:
        self.divert_paths(owner, name, self=None, **rules)
        if patch := vars(owner).get(name):

            @functools.wraps(patch, updated=())
            def method(*arguments: object, **options: object) -> object:
                return patch(*arguments, **options)

            setattr(owner, name, method)  # unlike a partialmethod, it can be patched again

    def divert_savers(self, rule: Rule) -> None:
        """Patches the functions that save a model in native code, which raises no audit event."""
        divert, method = self.divert_imported, self.divert_method
        patch_libraries(
            {
                "safetensors": lambda m: divert(m, "serialize_file", data=None, filename=rule),
                "torch.serialization": lambda m: divert(m, "save", obj=None, f=rule),
                "torch.jit._script": lambda m: method(m.RecursiveScriptModule, "save", f=rule),
                "tokenizers": lambda m: method(m.Tokenizer, "save", path=rule),
            }
        )


class Diversion(PathPatches):
    """Makes the patches of a replay."""

    def __init__(self, overlay: Overlay) -> None:
        self.overlay = overlay

    def find_place(self, path: Path, folder: int | None, follow: bool) -> Place:
        start = "" if folder is None else os.readlink(f"/proc/self/fd/{folder}")
        return self.overlay.find_place(os.path.join(start, os.fsdecode(path)), follow)

    def for_reading(self, path: Path, call: Arguments) -> Path:
        if not self.overlay.has_changes():
            return path
        follow = call.get("follow_symlinks", True)
        current = self.find_place(path, call.get("dir_fd"), follow).find_current()
        # The program's own spelling shows in errors, and in the name of an open file.
        return path if current == os.path.realpath(os.fsdecode(path)) else current

    def for_reading_link(self, path: Path, call: Arguments) -> Path:
        return self.for_reading(path, {**call, "follow_symlinks": False})

    def for_replacing(self, path: Path, call: Arguments) -> Path:
        return self.overlay.find_target(self.find_place(path, call.get("dir_fd"), True), keep=False)

    def for_changing(self, path: Path, call: Arguments) -> Path:
        place = self.find_place(path, call.get("dir_fd"), call.get("follow_symlinks", True))
        return self.overlay.find_target(place, keep=True)

    def for_creating(self, path: Path, call: Arguments) -> Path:
        return self.overlay.find_new(self.find_place(path, call.get("dir_fd"), False))

    def for_mode(self, path: Path, call: Arguments) -> Path:
        if call.get("opener"):  # it calls os.open
            return path
        mode = call.get("mode", "r")
        if "x" in mode:
            return self.for_creating(path, call)
        if "w" in mode:
            return self.for_replacing(path, call)
        if "a" in mode or "+" in mode:
            return self.for_changing(path, call)
        return self.for_reading(path, call)

    def for_flags(self, path: Path, call: Arguments) -> Path:
        flags = call.get("flags", 0)
        if flags & os.O_CREAT and flags & os.O_EXCL:
            return self.for_creating(path, call)
        if flags & (os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC):
            return self.for_changing(path, call)
        return self.for_reading(path, call)

    def for_database(self, path: Path, call: Arguments) -> Path:
        name = os.fsdecode(path)
        is_large = os.path.isfile(name) and os.path.getsize(name) > MAX_DATABASE
        if is_large or name.startswith((":memory:", "file:")):
            return path
        place = self.overlay.find_place(name)
        if place.find_current() == place.original:  # its log may hold the newest rows
            self.for_changing(place.original + "-wal", call)
        return self.for_changing(path, call)

    def wrap_remove(self, plain: Function, remove_place: Callable[[Place], None]) -> Function:
        def remove(path: Path, *, dir_fd: int | None = None) -> None:
            if self.is_suspended or not is_path(path):
                plain(path, dir_fd=dir_fd)
                return
            with self.suspend_patches():
                remove_place(self.find_place(path, dir_fd, False))

        return imitate(plain, remove)

    def wrap_rmtree(self, plain: Function) -> Function:
        def rmtree(
            path: Path, *arguments: object, dir_fd: int | None = None, **options: object
        ) -> None:
            if not self.is_suspended and is_path(path):
                with self.suspend_patches():
                    place = self.find_place(path, dir_fd, False)
                    if os.path.isdir(place.find_current()):
                        self.overlay.remove_tree(place)
                        return
            if dir_fd is not None:  # Python 3.10 lacks this parameter
                options["dir_fd"] = dir_fd
            plain(path, *arguments, **options)

        return functools.update_wrapper(functools.partial(rmtree), plain)

    def wrap_rename(self, plain: Function) -> Function:
        def rename(src: Path, dst: Path, **folders: int | None) -> None:
            if self.is_suspended:
                plain(src, dst, **folders)
                return
            with self.suspend_patches():
                source = self.find_place(src, folders.get("src_dir_fd"), False)
                target = self.find_place(dst, folders.get("dst_dir_fd"), False)
                self.overlay.rename_tree(source, target)

        return imitate(plain, rename)

    def wrap_listing(
        self, plain: Function, present: Callable[[str, list[str]], object]
    ) -> Function:
        def list_folder(path: Path | int | None = ".") -> object:
            if self.is_suspended or not isinstance(path, (str, os.PathLike)) or not path:
                return plain(path)
            with self.suspend_patches():
                place = self.find_place(path, None, True)
                if self.for_reading(path, {}) is path and not os.path.isdir(place.copy):
                    return plain(path)
                return present(os.fspath(path), place.list_names())

        return imitate(plain, list_folder)

    def patch_python(self) -> None:
        for module in (builtins, io):
            self.divert_paths(module, "open", file=self.for_mode, mode=None)
        self.divert_paths(os, "open", path=self.for_flags, flags=None)
        for name in ("stat", "statx", "statvfs", "access", "chdir", "listxattr", "getxattr"):
            self.divert_paths(os, name, path=self.for_reading)
        for name in ("lstat", "readlink"):
            self.divert_paths(os, name, path=self.for_reading_link)
        for name in ("chmod", "chown", "utime", "truncate", "setxattr", "removexattr"):
            self.divert_paths(os, name, path=self.for_changing)
        self.divert_paths(os, "mkdir", path=self.for_creating)
        self.divert_paths(os, "symlink", src=None, dst=self.for_creating)
        self.divert_paths(os, "link", src=self.for_changing, dst=self.for_creating)
        replacements = {
            "remove": self.wrap_remove(os.remove, self.overlay.remove_file),
            "unlink": self.wrap_remove(os.unlink, self.overlay.remove_file),
            "rmdir": self.wrap_remove(os.rmdir, self.overlay.remove_folder),
            "rename": self.wrap_rename(os.rename),
            "replace": self.wrap_rename(os.replace),
            "listdir": self.wrap_listing(os.listdir, lambda _, names: names),
            "scandir": self.wrap_listing(os.scandir, Entries),
        }
        PATCHES.enter_context(replace_attributes(os, **replacements))
        PATCHES.enter_context(replace_attributes(shutil, rmtree=self.wrap_rmtree(shutil.rmtree)))
        patch_aliases(IMITATIONS)

    def patch_libraries(self) -> None:
        """Patches functions that open their files in native code."""
        divert, read = self.divert_paths, self.for_reading
        self.divert_savers(self.for_replacing)
        patch_libraries(
            {
                "safetensors": lambda m: divert(m, "safe_open", filename=read),
                "tokenizers": lambda m: divert(m.Tokenizer, "from_file", path=read),
                "pyarrow": lambda m: divert(m, "memory_map", path=self.for_mode, mode=None),
                "sqlite3.dbapi2": lambda m: divert(m, "connect", database=self.for_database),
            }
        )


def divert_writes(folder: str, writable: Iterable[str], caches: Iterable[str]) -> None:
    """Patches this process and its forks. The folder must be new."""
    diversion = Diversion(Overlay(folder, writable, caches))
    diversion.patch_python()
    diversion.patch_libraries()
