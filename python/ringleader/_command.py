"""Runs the binary, and turns Python's values into its flags."""

import hashlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from ringleader._errors import BY_EXIT_CODE, Error, Objection

StrPath = str | os.PathLike[str]

# A word that YAML reads as a text, also without quotes.
PLAIN_WORD = re.compile(r"(?!(true|false|null)\Z)[a-z_][\w.+-]*", re.ASCII | re.IGNORECASE)

# JSON takes these characters as they are. YAML refuses them, or reads them as line breaks.
UNPRINTABLE = re.compile(r"[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def find_binary() -> Path:
    """Returns the binary of the wheel, or that of the clone in which this package lies."""
    package = Path(__file__).resolve().parent
    places = [package / "bin/ringleader", package.parent.parent / "bin/ringleader"]
    for binary in places:
        if binary.is_file():
            return binary
    raise Error(f"find the binary: {places[0]} is missing; install the wheel, or run make")


def make_environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the command's environment, in which python3 is the Python that runs this code.

    A notebook's kernel has often not activated its environment.
    """
    path = os.path.dirname(sys.executable) + os.pathsep + os.environ.get("PATH", os.defpath)
    return {**os.environ, "PATH": path, **variables}


@contextmanager
def open_environment(variables: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Yields `make_environment`, with a link to this Python if its folder has another python3.

    For example, /usr/bin of RHEL 8 has python3.12 beside a python3 of version 3.6.
    """
    env = make_environment(variables)
    neighbour = os.path.join(os.path.dirname(sys.executable), "python3")
    is_virtual = sys.prefix != sys.base_prefix  # a link would lose the environment's packages
    real = os.path.realpath(sys.executable)
    # A server that embeds Python, such as uWSGI, names its own binary as sys.executable.
    is_python = any("python" in os.path.basename(name) for name in (sys.executable, real))
    if is_virtual or not is_python or os.path.realpath(neighbour) == real:
        yield env
        return
    with ExitStack() as cleanup:
        try:
            folder = link_python(find_cache())
        except OSError:  # for example, a container's home directory is read-only
            temporary = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ringleader-"))
            folder = link_python(Path(temporary))
        env["PATH"] = str(folder) + os.pathsep + env["PATH"]
        yield env


def find_cache() -> Path:
    """Returns this user's cache, where the binary keeps environments too."""
    caches = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    if not os.path.isabs(caches):
        raise FileNotFoundError(caches)
    return Path(caches, "ringleader")


def link_python(cache: Path) -> Path:
    """Returns a folder below `cache` in which python3 is a link to this Python.

    An environment that uv builds refers to the link, and works only as long as the link exists.
    """
    name = hashlib.sha256(os.fsencode(sys.executable)).hexdigest()[:32]
    folder = cache / "interpreters" / name
    folder.mkdir(parents=True, exist_ok=True)
    with suppress(FileExistsError):
        (folder / "python3").symlink_to(sys.executable)
    return folder


def run_command(command: str, operand: StrPath | None, env: Mapping[str, str], **flags: Any) -> str:
    """Runs `ringleader COMMAND FLAGS -- OPERAND`, and returns its standard output.

    Raises the Error for its exit code. After Ctrl-C, it waits until the command has cleaned up,
    and raises KeyboardInterrupt with the command's message.
    """
    arguments = [str(find_binary()), *command.split(), *format_flags(flags)]
    if operand is not None:
        arguments += ["--", os.fspath(operand)]
    # A file never fills up while this thread reads standard error.
    with (
        tempfile.TemporaryFile("w+", encoding="utf-8") as output,
        tempfile.NamedTemporaryFile() as error,
        open_environment({**env, "RINGLEADER_ERROR_FILE": error.name}) as environment,
    ):
        with subprocess.Popen(
            arguments,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.PIPE,
            env=environment,
            encoding="utf-8",
            errors="replace",
            # Jupyter kills a kernel's whole process group. A run outside of it sees its standard
            # error close, and stores a checkpoint.
            start_new_session=command == "local",
        ) as process:
            assert process.stderr is not None
            try:
                forward_progress(process.stderr)
            except KeyboardInterrupt:
                process.send_signal(signal.SIGINT)
                forward_progress(process.stderr)
                process.wait()
                raise KeyboardInterrupt(read_error(error.name)[0]) from None
            except BaseException:
                process.terminate()
                raise
        if code := process.returncode:
            message, objections = read_error(error.name)
            kind = BY_EXIT_CODE.get(code, Error) if message else Error  # a crash has no message
            raise kind(message or f"ringleader {command} has ended with status {code}", objections)
        output.seek(0)
        return output.read()


def forward_progress(lines: Iterable[str]) -> None:
    """Copies lines to sys.stderr, where a notebook shows them."""
    for line in lines:
        print(line, end="", file=sys.stderr, flush=True)


def read_error(file: str) -> tuple[str, list[Objection]]:
    """Returns the error that the command has written to a file, or nothing, and its objections."""
    document = json.loads(Path(file).read_bytes() or "{}")
    return document.get("error", ""), document.get("objections", [])


def format_flags(flags: Mapping[str, Any]) -> list[str]:
    """Returns --NAME=VALUE for each value. None and False give no flag, and a list repeats it."""
    words = []
    for name, given in flags.items():
        flag = "--" + name.replace("_", "-")
        for value in given if isinstance(given, list) else [given]:
            if value is True:
                words.append(flag)
            elif value is not None and value is not False:
                words.append(f"{flag}={os.fspath(value) if is_path(value) else value}")
    return words


def is_path(value: object) -> bool:
    return isinstance(value, str | os.PathLike)


def format_assignments(fields: Mapping[str, Any] | None) -> list[str]:
    """Returns the values of --set. It takes a text as it is, except in a program's config."""
    return [
        f"{field}={os.fspath(value)}"
        if is_path(value) and not field.startswith("what.program.config")
        else f"{field}={format_value(field, value)}"
        for field, value in (fields or {}).items()
    ]


def format_grid(grid: Mapping[str, Iterable[Any]]) -> list[str]:
    """Returns the values of --sweep."""
    if not grid:
        raise ValueError('grid is empty; want fields with values, as in {"what.seed": [1, 2]}')
    axes = []
    for field, values in grid.items():
        if isinstance(values, str) or not isinstance(values, Iterable):
            raise TypeError(f"{field} has the value {values!r}; want a list of values")
        axes.append(field + "=" + ",".join(format_value(field, value) for value in values))
    return axes


def format_value(field: str, value: Any) -> str:
    """Returns a value as YAML. A word gets no quotes, which would show in the key of its job."""

    def simplify(other: Any) -> Any:
        if is_path(other):
            return os.fspath(other)
        if isinstance(other, Mapping):
            return dict(other)
        if hasattr(other, "tolist"):  # numbers and arrays of NumPy and PyTorch
            return other.tolist()
        raise TypeError(f"{field} has the value {other!r}; want numbers, texts, lists or dicts")

    if isinstance(value, str) and PLAIN_WORD.fullmatch(value):
        return value
    try:
        text = json.dumps(value, default=simplify, ensure_ascii=False, allow_nan=False)
    except ValueError:
        raise ValueError(f"{field} has the value {value!r}; want finite numbers") from None
    return UNPRINTABLE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def parse_lines(output: str) -> list[Any]:
    """Returns the JSON documents of an output that has one on each line."""
    return [json.loads(line) for line in output.split("\n") if line]
