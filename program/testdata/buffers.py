# loss changes buffers, a small and a large one, and returns named sums. Weights are tied.
class Network(nn.Module):
    def __init__(self):
        super().__init__()
        self.inner = nn.utils.parametrizations.spectral_norm(nn.Linear(4, 4))
        self.first, self.second = nn.Linear(4, 4), nn.Linear(4, 4)
        self.second.weight = self.first.weight
        self.image = nn.Conv2d(2, 2, 2).to(memory_format=torch.channels_last)
        self.register_buffer("queue", torch.zeros(100_000))
        self.phase = 0

    def get_extra_state(self):
        return {"phase": self.phase}

    def set_extra_state(self, state):
        self.phase = state["phase"]


def model(config):
    torch.manual_seed(0)
    return Network()


def loss(model, batch, step):
    if step >= 2:
        model.queue[50_000 + step] += 1
    y = model.second(model.first(model.inner(batch))) + 0.01 * model.queue.sum() + model.phase
    total = model.image(torch.stack([y, batch], 1).view(-1, 2, 2, 2)).square().sum()
    return {"loss": total, "twice": 2 * total, f"step {step % 2}": len(batch)}


def optimizer(model, config):
    return torch.optim.Adam(model.parameters(), lr=0.01, fused=True)


def update(model, optimizer, step):
    optimizer.step()
    model.phase = step // 5
