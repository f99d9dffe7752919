# Counts the bytes that PyTorch copies between the device, for which "cpu:0" stands, and the host.
import os

from torch.utils._python_dispatch import TorchDispatchMode


def is_shared(t):
    with open("/proc/self/maps") as maps:
        ranges = [line.split()[0].split("-") for line in maps if "/memfd:" in line]
    return any(int(first, 16) <= t.data_ptr() < int(end, 16) for first, end in ranges)


class Bus(TorchDispatchMode):
    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        way = None
        if func is torch.ops.aten.copy_.default:
            way = "down" if is_shared(args[0]) else "up" if is_shared(args[1]) else None
        if way:
            self.count(way, args[0])
        return func(*args, **(kwargs or {}))

    def count(self, way, t):
        with open(os.path.join(self.folder, way), "a") as file:
            print(t.nbytes, file=file)


def model(config):
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(4, 1000), nn.Tanh(), nn.Linear(1000, 1000), nn.Linear(1000, 1))


def optimizer(model, config):
    bus, plain = Bus(), torch.Tensor.to
    bus.folder = config["folder"]

    def to(t, *args, **keywords):
        # A tensor on "cpu:0" says that it is on "cpu", so only the worker's memory goes up.
        if args and isinstance(args[0], torch.device) and (args[0].index is None or is_shared(t)):
            bus.count("down" if args[0].index is None else "up", t)
        return plain(t, *args, **keywords)

    torch.Tensor.to = to
    bus.__enter__()
    return [torch.optim.SGD(model.parameters(), lr=1e-4)]
