"""The program of inputstories_test.go. STORY describes its inputs, and plain Python is the judge.

No value counts before step 2, so the checks of the first gradient see none of them.
"""

import ctypes
import json
import os
import socket
import subprocess
import sys
import time
from typing import Any

import numpy as np

File = dict[str, Any]  # a storyFile
Arrays = dict[str, np.ndarray]

STORY = json.loads("""{}""")
STEPS = 6
HERE = os.path.dirname(os.path.abspath(__file__))


def locate(file: File) -> str:
    if file["Place"] == "beside":
        return os.path.join(HERE, file["Name"])
    return os.path.abspath(file["Name"]) if file["Place"] == "absolute" else file["Name"]


def read(file: File) -> float:
    if file["Reader"] == "native":
        os.stat(path := locate(file))
        library, buffer = ctypes.CDLL(None), ctypes.create_string_buffer(100)
        library.read(descriptor := library.open(path.encode(), os.O_RDONLY), buffer, 99)
        library.close(descriptor)
        return float(buffer.value.split()[0])
    with open(locate(file)) as text:
        return float(text.read().split()[0])


def write(file: File, value: float) -> None:
    path, text = locate(file), f"{value} {time.time_ns()}" if file["HoldsTime"] else str(value)
    if file["Writer"] == "child":
        subprocess.run(["sh", "-c", 'printf %s "$1" > "$2"', "sh", text, path], check=True)
    elif file["Writer"] == "native":
        library = ctypes.CDLL(None)
        descriptor = library.creat(path.encode(), 0o644)
        library.write(descriptor, text.encode(), len(text))
        library.close(descriptor)
    else:
        with open(path, "w") as out:
            out.write(text)


def load(file: File) -> float:
    if file["Missing"] and not os.path.exists(locate(file)):
        if file["Missing"] == "skipped":
            return 0.0
        write(file, 5)
    cache = file["Cache"]
    if not cache:
        return read(file)
    is_valid = os.path.exists(locate(cache))
    if is_valid and cache["Rule"] == "time":
        is_valid = os.path.getmtime(locate(file)) <= os.path.getmtime(locate(cache))
    if not is_valid:
        value = read(file) + 100
        write(cache, value)
        if not cache["Rereads"]:
            return value
    return read(cache)


class Examples:
    """Holds what native code has read, although no example shows it."""

    def __init__(self, native: list[float]) -> None:
        self.native = np.float32(native)

    def __len__(self) -> int:
        return 8

    def __getitem__(self, index: int) -> np.float32:
        return np.float32(1)


def dataset(config: dict[str, Any]) -> Examples:
    global VALUES  # noqa: PLW0603
    import helper

    VALUES = [*map(load, STORY["Files"]), helper.VALUE, config["shift"]]
    VALUES.append(float(os.environ.get("STORY_RATE", "0")))
    print("threads:", os.environ.get("SLURM_CPUS_PER_TASK"), file=sys.stderr)
    if STORY["Logs"]:
        with open("loading.log", "a") as log:
            log.write("loaded\n")
    if STORY["Result"] and os.path.exists(locate(STORY["Result"])):
        with open(locate(STORY["Result"])) as result:  # a kill during evaluate may have emptied it
            print("the last result:", result.read(), file=sys.stderr)
    return Examples([VALUES[i] for i, f in enumerate(STORY["Files"]) if f["Reader"] == "native"])


def init(config: dict[str, Any]) -> Arrays:
    return {"w": np.zeros(len(VALUES), np.float32)}


def gradient(params: Arrays, batch: np.ndarray, step: int) -> tuple[float, Arrays]:
    if step == 3 and "STORY_HOLD" in os.environ:
        with socket.create_connection(("127.0.0.1", int(os.environ["STORY_HOLD"]))) as test:
            test.recv(1)
    values = list(VALUES)
    for i, file in enumerate(STORY["Files"]):
        if file["Rereads"]:
            values[i] = read(file)
    return 0.0, {"w": -np.float32(values) * len(batch) * (step >= 2)}


def evaluate(params: Arrays, config: dict[str, Any]) -> dict[str, float]:
    with open("best.txt", "w") as best:
        best.write(str(params["w"]))
    if STORY["Result"]:
        write(STORY["Result"], float(params["w"].sum()))
    return {"total": float(params["w"].sum())}


if __name__ == "__main__":
    dataset({"shift": 0})
    weights = init({})["w"]
    for number in range(STEPS):
        weights -= gradient({"w": weights}, np.ones(1), number)[1]["w"]
    print(json.dumps(weights.tolist()))
