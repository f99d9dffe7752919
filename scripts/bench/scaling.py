"""Calculates the steps of 2 to 64 GPUs, and writes docs/internals/gpu-speed.md. It uses no GPU.

That page explains the model. TestTrafficOfAStep in program/ checks scaling-counts.json.
"""

import json
from dataclasses import dataclass
from pathlib import Path

import page

HERE = Path(__file__).parent
COUNTS: dict[str, dict[str, float]] = json.loads((HERE / "scaling-counts.json").read_text())
# A built-in model crosses the host as a program on the device does, and has fused kernels.
FUSED_UPDATE = 10
COUNTS["built-in"] = {**COUNTS["device"], "touched": FUSED_UPDATE}

# Assumed bandwidths in bytes per second, and latencies in seconds.
PCIE, HOST_MEMORY, GPU_MEMORY, NVLINK, NETWORK = 25e9, 200e9, 1500e9, 200e9, 0.95 * 100e9 / 8
NEAR_HOP, FAR_HOP, NCCL_HOP = 15e-6, 40e-6, 10e-6
# Measured for one core, in seconds per byte and per piece.
SEAL, OPEN, READ, PIECE = 1.1e-9, 0.65e-9, 0.13e-9, 36e-6

GPUS_PER_MACHINE = CORES_PER_GPU = 8
# A backward pass hands over its gradient in parts: see DeviceSender in the package of programs.
FEWEST_PARTS, MOST_PARTS, FINE_PART = 6, 24, 4 << 24  # the last in bytes
# The seconds of each part of a program: in Python, as parts.py measures, and assumed for CUDA's calls.
PART_IN_PYTHON, PART_IN_CUDA = 0.6e-3, 0.2e-3
MIB = 1 << 20


@dataclass(frozen=True)
class Job:
    name: str
    way: str  # a key of COUNTS
    size: float  # bytes of the gradient
    kernels: float  # seconds for one shard

    def count_useful(self) -> float:
        """Returns the seconds of a step in a plain loop."""
        return self.kernels + FUSED_UPDATE * self.size / GPU_MEMORY

    def count_parts(self) -> int:
        return min(max(int(self.size // FINE_PART), FEWEST_PARTS), MOST_PARTS)

    def count_exposed(self, all_reduce: float, lag: int = 0) -> float:
        """Returns how long an all-reduce outlasts the backward pass. Parts leave lag parts late."""
        parts = self.count_parts()
        part = self.kernels * 2 / 3 / parts
        return max(n * all_reduce / parts - max(n - 1 - lag, 0) * part for n in range(1, parts + 1))


def split_gang(gpus: int) -> tuple[int, int]:
    local = min(gpus, GPUS_PER_MACHINE)
    return gpus // local, local


def time_between_machines(bucket: float, gpus: int, sent: float) -> float:
    """Returns the seconds of a bucket in the rings between machines, which send a share of it."""
    machines, local = split_gang(gpus)
    segment = bucket / gpus
    piece = min(segment / 2, max(segment / 2 / CORES_PER_GPU, MIB / 8)) * sent
    sender, receiver = PIECE + piece * SEAL, PIECE + piece * OPEN + segment / 2 * READ
    hop = max(segment * sent * local / NETWORK, FAR_HOP + sender + receiver, 2 * sender)
    return 2 * (machines - 1) * hop


def time_all_reduce(job: Job, gpus: int, sent: float) -> float:
    """Buckets pass through a pipeline, whose slowest stage sets the pace."""
    counts, (machines, local) = COUNTS[job.way], split_gang(gpus)
    bucket = max(4 * MIB, gpus * MIB / 2)
    of_each = sum(counts[name] for name in ("down", "totals", "add", "copy"))
    of_each += 0 if counts["update"] else counts["up"]
    of_machine = local * of_each + 1 + 8 * sent * (machines - 1) / machines
    adding = max(bucket * READ / 4, (local + 1) * bucket / HOST_MEMORY)
    in_turn = 2 * (local - 1) * NEAR_HOP + adding + counts["copy"] * bucket * READ
    in_turn += time_between_machines(bucket, gpus, sent)
    return job.size * max(1 / PCIE, of_machine / HOST_MEMORY, in_turn / bucket)


def time_step(job: Job, gpus: int, sent: float) -> tuple[float, float]:
    """Returns the seconds in which the GPU computes, and those in which it waits."""
    counts, (machines, local) = COUNTS[job.way], split_gang(gpus)
    is_program = job.way != "built-in"
    touched = counts["touched"] + (FUSED_UPDATE if job.way == "program" else 0)
    waits = job.count_exposed(time_all_reduce(job, gpus, sent), lag=int(is_program))
    if counts["update"]:
        pace = max(local / HOST_MEMORY, READ / CORES_PER_GPU)
        waits += job.size * ((counts["mean"] + counts["update"]) * pace + counts["up"] / PCIE)
    elif is_program:  # uploads begin in gradient hooks, so those of the last three parts are late
        waits = max(waits, 3 / job.count_parts() * job.size / PCIE)
    if is_program:
        waits += job.count_parts() * (PART_IN_PYTHON + PART_IN_CUDA)
    far = FAR_HOP + 2 * PIECE
    exponents = 2 * (local - 1) * NEAR_HOP + 2 * (machines - 1) * far
    trailer = 2 * (gpus - machines) * NEAR_HOP + 2 * (machines - 1) * far
    waits += exponents + trailer + 2 * max(4 * MIB, gpus * MIB / 2) / PCIE
    return job.kernels + touched * job.size / GPU_MEMORY, waits


def share_of_nccl(job: Job, gpus: int) -> float:
    machines, local = split_gang(gpus)
    pace = 2 * max((1 - 1 / local) / NVLINK, (1 - 1 / machines) / NETWORK)
    waits = job.count_exposed(job.size * pace) + 2 * machines * NCCL_HOP
    return job.count_useful() / (job.count_useful() + waits)


def format_table(head: list[str], rows: list[list[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in [head, ["---"] * len(head), *rows])


LARGE, RESNET = "10⁹ parameters, 650 ms", "ResNet-50, 120 ms"
JOBS = [
    Job("PinnerFormer, 22 ms", "built-in", 187e6, 0.022),
    Job(f"{RESNET}, update on the host", "host", 102e6, 0.12),
    Job(f"{RESNET}, update on the device", "device", 102e6, 0.12),
    Job(f"{LARGE}, update on the host", "host", 4e9, 0.65),
    Job(f"{LARGE}, update on the device", "device", 4e9, 0.65),
    Job(f"{LARGE}, custom optimizer", "program", 4e9, 0.65),
]
GANGS = [(2, 1.0), (8, 1.0), (16, 1.0), (64, 1.0), (64, 0.75)]
TRAFFIC = {
    "down": "the GPU writes its integers",
    "totals": "the host takes their totals",
    "add": "the workers add them",
    "copy": "the host copies the sum",
    "mean": "the host computes the mean",
    "update": "the host applies AdamW and hashes the result",
    "up": "the GPU reads the sum or the new parameters",
}


def describe_counts() -> str:
    ways = [COUNTS[way] for way in ("host", "device", "program")]
    rows = [[text, *(f"{way[name]:g}" for way in ways)] for name, text in TRAFFIC.items()]
    totals = (sum(way[name] for name in TRAFFIC) + 1 / GPUS_PER_MACHINE for way in ways)
    rows.append(["**host memory in all**, with an eighth of the machine's sum"])
    rows[-1] += [f"**{total:.1f}**" for total in totals]
    rows.append(["GPU memory, by Ringleader's kernels", *(f"{way['touched']:g}" for way in ways)])
    return format_table(
        ["", "`how.update: host`", "`how.update: device`", "custom optimizer"], rows
    )


def describe_speed(job: Job, gpus: int, sent: float) -> str:
    step = sum(time_step(job, gpus, sent))
    return f"{job.count_useful() / share_of_nccl(job, gpus) / step:.2f}"


def main() -> None:
    file = HERE.parent.parent / "docs/internals/gpu-speed.md"
    page.write(page.ROOT / "worker/device/COUNTS.md", "counts", describe_counts())
    head = ["job, and the kernels of a shard"]
    head += [f"{gpus} GPUs" + (", `exact24`" if sent < 1 else "") for gpus, sent in GANGS]
    rows = [[job.name, *(describe_speed(job, *gang) for gang in GANGS)] for job in JOBS]
    page.write(file, "speed", format_table(head, rows))


if __name__ == "__main__":
    main()
