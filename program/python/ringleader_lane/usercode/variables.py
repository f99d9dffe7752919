"""Finds the environment variables that a program reads, which are among its job's inputs."""

from __future__ import annotations

import collections
import contextlib
import hashlib
import os
import re
import sys
from collections.abc import Iterable, Iterator
from typing import Any

from ..core.patching import replace_attributes
from .ownership import RELAYS, find_reader
from .stored import stored

INHERITED = dict(os.environ)  # before the program has set any
JOB_ID = "RINGLEADER_JOB_ID"  # only a worker's loader has this variable
# Each machine, login, allocation or tracker has its own values for these, or they say what to log.
OF_SESSION = re.compile(
    r"(SLURMD?|SRUN|SBATCH|PBS|LSB|LSF|SGE|_?CONDOR|KUBERNETES|K8S|POD|NOMAD|RAY|ECS"
    r"|_?CONDA|MAMBA|VIRTUAL_ENV|PYENV|UV|PIP|SSH|TMUX|TERM|XDG|LC|LD|DBUS|LMOD|GITHUB|CI|RUNNER"
    r"|JUPYTER|JPY|VSCODE|PYCHARM|COLAB|KAGGLE|SINGULARITY|APPTAINER|CUDA|NVIDIA|ROCR|HIP|NCCL|GLOO"
    r"|OMP|MKL|OPENBLAS|XLA|TORCH|PYTORCH|TORCHINDUCTOR|TRITON|TOKENIZERS|HF_HUB|HF_DATASETS"
    r"|WANDB|MLFLOW|COMET|NEPTUNE|RINGLEADER)(_\w+)?|PYTHON\w*|\w+_(CACHE|CACHE_DIR|PROXY|proxy)"
    r"|USER|USERNAME|LOGNAME|HOME|HF_HOME|SHELL|SHLVL|HOST|HOSTNAME|NODE_NAME|PATH|PWD|OLDPWD|_|TZ"
    r"|TMPDIR|TMP|LANG|LANGUAGE|COLORTERM|NO_COLOR|COLUMNS|LINES|(WAYLAND_)?DISPLAY|STY|NSLOTS"
    r"|JOB_ID|INVOCATION_ID|MASTER_(ADDR|PORT)|(LOCAL_|NODE_|GROUP_)?RANK|(LOCAL_)?WORLD_SIZE"
    r"|(\w+_)?(LOG_?LEVEL|LOG_FORMAT|VERBOSE|VERBOSITY|NUM_THREADS)|(TQDM|LOGURU)_\w+"
)
reads = collections.Counter[str]()
unchanged: set[str] = set()  # those that it has read before it has set them, as from a .env
defaults: dict[str, set[str | None]] = {}  # that the user's code has given; None: it gave none


@contextlib.contextmanager
def count_reads() -> Iterator[None]:
    """Counts how often the user's code asks for each variable."""
    plain, values = os.environ.encodekey, vars(os.environ)["_data"]

    def encode_name(name: str) -> Any:
        key = plain(name)
        if sys._getframe(1).f_code.co_name == "__getitem__":
            reader, default = find_reader()
            is_users = reader.is_users_by_path()
            if name == JOB_ID or is_users:
                reads[name] += 1
            if is_users and INHERITED.get(name) == (
                os.fsdecode(values[key]) if key in values else None
            ):
                unchanged.add(name)
            defaults.setdefault(name, set()).add(default)
        return key

    with replace_attributes(os.environ, encodekey=encode_name):
        yield


def is_place(text: str) -> bool:
    """Tells whether a text looks like a path or a URL."""
    is_word = bool(re.fullmatch(r"\S*[a-zA-Z]\S*", text[:200]))
    return text.startswith(("/", "~/")) or text in (".", "..") or (is_word and "/" in text[:200])


def describe_value(value: str) -> str:
    return "set" if is_place(value) else hashlib.sha256(os.fsencode(value)).hexdigest()[:4]


def describe_variables() -> dict[str, str]:
    """Describes the variables that the user's code has read by name: see package job/inputs."""
    described = {}
    for name in sorted(unchanged - (INHERITED.keys() - list_variables())):
        default, *others = defaults[name]
        if OF_SESSION.fullmatch(name):
            continue
        if name in INHERITED:
            described[name] = describe_value(INHERITED[name])
        elif default is None or others:
            described[name] = "unset"
        else:
            described[name] = f"unset,{describe_value(default)}"
    return described


def list_defaulted() -> list[str]:
    return sorted(n for n in INHERITED if defaults.get(n, set()) - {None} == {INHERITED[n]})


def gets_submitters_value(name: str) -> bool:
    """Tells whether the present read of a missing variable has a default that equals its value."""
    is_defaulted = stored.is_loading and name in stored.index.get("defaulted", ())
    return is_defaulted and find_reader()[1] is not None


def count_copies() -> int:
    """Returns how often the user's code has read all variables."""
    return min((reads[name] for name in INHERITED.keys() & set(os.environ)), default=0)


def list_variables() -> list[str]:
    """Returns the variables that were read by name, and not just in a copy of them all."""
    copies = count_copies()
    return sorted(name for name in INHERITED if reads[name] > copies)


def has_asked_for_job() -> bool:
    """Tells whether the loading so far may have gone another way with the job's id."""
    return reads[JOB_ID] > 0 or count_copies() > 0


def list_missing() -> set[str]:
    names = set(stored.index.get("variables", ())) - INHERITED.keys()
    return {name for name in names if not OF_SESSION.fullmatch(name)}


def list_named(names: Iterable[str]) -> list[str]:
    """Returns those names that the function spells which is listing the environment."""
    frame = sys._getframe(2)
    while frame.f_globals.get("__name__") in RELAYS and frame.f_back:
        frame = frame.f_back
    return [name for name in names if name in frame.f_code.co_consts]
