"""Times Gloo's all-reduce, and prints the median in the form of `ringleader bench allreduce --json`.

    python gloo.py --workers 2 --mib 16 --rounds 7 [--connections 8] [--namespaces A,B]

A round takes as long as its slowest member. Each result is compared with the true sum.
"""

import argparse
import json
import multiprocessing
import os
import statistics
import tempfile
import time

import machines
import torch
import torch.distributed as dist


def time_round(gradient: torch.Tensor, connections: int) -> float:
    total = gradient.clone()
    dist.barrier()
    began = time.perf_counter()
    # Gloo gives its connections to the all-reduces in turn, so each one needs a part of its own.
    pending = [dist.all_reduce(part, async_op=True) for part in total.chunk(connections)]
    for work in pending:
        work.wait()
    seconds = torch.tensor([time.perf_counter() - began])
    dist.barrier()  # the check would take a processor from members that are still summing
    assert torch.equal(total, gradient * dist.get_world_size()), "Gloo's sum is wrong"
    dist.all_reduce(seconds, op=dist.ReduceOp.MAX)
    return seconds.item()


def run_member(options: argparse.Namespace, rank: int, folder: str) -> None:
    interface = "lo"
    if options.namespaces:
        machines.enter(options.namespaces.split(",")[rank])
        interface = machines.CARD
    os.environ["GLOO_SOCKET_IFNAME"] = ",".join([interface] * options.connections)
    torch.set_num_threads(1)
    meeting = f"file://{folder}/meeting"
    dist.init_process_group("gloo", meeting, rank=rank, world_size=options.workers)
    # Small integers add up exactly in float32.
    gradient = torch.arange(options.mib << 18, dtype=torch.float32) % 1009 - 504
    time_round(gradient, options.connections)  # to warm up
    rounds = [time_round(gradient, options.connections) for _ in range(options.rounds)]
    if rank == 0:
        print(json.dumps({"rows": [{"median_s": statistics.median(rounds)}]}), flush=True)
    dist.destroy_process_group()


def main() -> None:
    parser = argparse.ArgumentParser()
    for name in "--workers", "--mib", "--rounds":
        parser.add_argument(name, type=int, required=True)
    parser.add_argument("--connections", type=int, default=1, help="between two members")
    parser.add_argument("--namespaces", help="the network namespace of each member")
    options = parser.parse_args()
    context = multiprocessing.get_context("fork")  # so that PyTorch is imported only once
    with tempfile.TemporaryDirectory() as folder:
        members = [
            context.Process(target=run_member, args=(options, rank, folder), daemon=True)
            for rank in range(options.workers)
        ]
        for member in members:
            member.start()
        for member in members:
            member.join()
            if member.exitcode:
                raise SystemExit("gloo.py: a member of the ring has failed")


if __name__ == "__main__":
    main()
