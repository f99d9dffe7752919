"""Counts the step of torch_gpu_step.py from the plan of torch.compile, without a GPU. It takes that
script's options, and prints one line of JSON.

Inductor lowers and fuses both graphs with the rules for Triton on an H100. No code is generated or
run. This uses private parts of PyTorch 2.10.

A node of the plan is one launch, although attention's backward has several kernels and scratch
memory on a GPU. Clipping and the fused AdamW are calculated. The peak is that of live tensors,
without the allocator's cache. The tensors are the CPU's, so its rules of autocast apply.
"""

import dataclasses
import json
from importlib import import_module
from typing import Any

import torch
from torch.utils._pytree import tree_map_only

peer: Any = import_module("torch_gpu_step")


def inductor(module: str) -> Any:
    return import_module(f"torch._inductor.{module}")


@dataclasses.dataclass
class Counts:
    launches: int = 0
    bytes: int = 0
    peak_bytes: int = 0


def plan_for_h100() -> None:
    """Makes Inductor treat the CPU's tensors as it treats those of a GPU."""
    config, scheduler = inductor("config"), inductor("scheduler")
    config.cpu_backend = "triton"
    config.force_disable_caches = True
    config.compile_threads = 1
    torch.backends.mkldnn.set_flags(False)
    properties = inductor("runtime.hints").DeviceProperties
    h100 = properties(
        type="cuda",
        index=0,
        multi_processor_count=132,
        cc=90,
        major=9,
        regs_per_multiprocessor=65536,
        max_threads_per_multi_processor=2048,
        max_threads_per_block=1024,
        warp_size=32,
    )
    properties.create = lambda _: h100
    inductor("ir").is_cpu = lambda _: False
    scheduler.BaseSchedulerNode.is_cpu = lambda _: False
    scheduler.BaseSchedulerNode.is_gpu = lambda _: True

    # The rule that fuses both reductions of a normalisation's backward has a list of device types.
    can_fuse = scheduler.MixOrderReduction.can_fuse.__func__
    constants = list(can_fuse.__code__.co_consts)
    constants[constants.index(("cuda", "xpu"))] = ("cpu",)
    can_fuse.__code__ = can_fuse.__code__.replace(co_consts=tuple(constants))


class FusedDropout(torch.nn.Dropout):
    """The operator that dropout is on a GPU. On the CPU it would be three."""

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        return torch.native_dropout(x, self.p, train=True)[0]


def bytes_of(node: Any) -> int:
    """Returns the bytes that a node reads and writes. Of a view, a library reads only the view."""
    ir = inductor("ir")
    if not node.is_extern() or isinstance(node.node, ir.MultiOutput):
        return int(node.get_read_write_buffers_sizes())
    call = node.node
    results = getattr(call, "outputs", None) or [call]
    return sum(
        int(x.get_numel()) * x.get_dtype().itemsize
        for x in [*call.inputs, *results]
        if isinstance(x, ir.IRNode) and x.has_tensor_output()
    )


def count_graph(counts: Counts, module: Any, inputs: Any, is_backward: bool) -> None:
    """Runs Inductor's passes up to its scheduler, and adds the scheduled nodes to counts."""
    passes, memory, current = inductor("compile_fx"), inductor("memory"), inductor("virtualized").V
    passes.view_to_reshape(module)
    mode = passes.fake_tensor_prop(module, inputs)
    passes.record_original_output_strides(module)
    with inductor("debug").DebugContext(), current.set_fake_mode(mode):
        passes._recursive_post_grad_passes(module, is_inference=False)
        graph = inductor("graph").GraphLowering(
            module, inputs, shape_env=mode.shape_env, is_backward=is_backward
        )
        with current.set_graph_handler(graph), current.set_extern_kernel_nodes([]):
            graph.run(*inputs)
            graph.init_wrapper_code()
            graph._update_scheduler()
            nodes = graph.scheduler.nodes
            sizes = [size for size in map(bytes_of, nodes) if size]
            saved = memory.get_freeable_input_buf(nodes, graph.graph_inputs.keys())
            peak, _ = memory.estimate_peak_memory(nodes, saved, graph.get_output_names())
    counts.launches += len(sizes)
    counts.bytes += sum(sizes)
    counts.peak_bytes = max(counts.peak_bytes, int(peak))


class Uncomputed:
    """Stands for a compiled graph. Its results have memory that is never touched."""

    def __init__(self, module: Any) -> None:
        self._boxed_call = True  # the arguments come as one list
        self.results = tree_map_only(
            torch.fx.Node, lambda x: x.meta["val"], list(module.graph.output_node().args[0])
        )

    def __call__(self, _: object) -> Any:
        def allocate(x: torch.Tensor) -> torch.Tensor:
            return torch.empty_strided(x.shape, x.stride(), dtype=x.dtype)

        return tree_map_only(torch.Tensor, allocate, self.results)


def main() -> None:
    options, counts = peer.arguments(), Counts()
    plan_for_h100()
    torch.manual_seed(1)
    batch, model = peer.Batch(options, "cpu"), peer.Model(options)
    for layer in model, *model.blocks:
        layer.drop = FusedDropout(layer.drop.p)

    def count(module: Any, inputs: Any, is_backward: bool = False, **_: object) -> Uncomputed:
        result = Uncomputed(module)
        with torch.no_grad():
            count_graph(counts, module, inputs, is_backward)
        return result

    def backend(module: Any, inputs: Any) -> Any:
        return inductor("compile_fx").compile_fx(module, inputs, inner_compile=count)

    with torch.autocast("cpu", torch.bfloat16):
        loss = torch.compile(model, backend=backend, fullgraph=True)(batch)
    loss.backward()

    # The norm reads the gradient, clipping rewrites it, and AdamW reads four vectors and writes three.
    vector = 4 * sum(p.numel() for p in model.parameters())
    counts.launches += 3
    counts.bytes += (1 + 2 + 7) * vector
    counts.peak_bytes += 3 * vector  # parameters and moments
    tokens = options.users * options.window
    print(json.dumps(dataclasses.asdict(counts) | {"tokens": tokens, "version": torch.__version__}))


if __name__ == "__main__":
    main()
