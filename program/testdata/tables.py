

# Tables of each kind: of two layers, of functional.embedding from step 2 on, and one that is thawed.
IDS = (torch.arange(36).reshape(12, 3) * 7) % 10 * 31
X = torch.cat([IDS, IDS[:, :1] % 3], 1)


class Tables(nn.Module):
    def __init__(self):
        super().__init__()
        self.users = nn.Embedding(300, 4, sparse=True, padding_idx=0)
        self.bags = nn.EmbeddingBag(20_000, 4, sparse=True)
        self.plain = nn.Parameter(torch.randn(300, 4))
        self.late = nn.Embedding(300, 4, sparse=True).requires_grad_(False)
        self.top = nn.Linear(4, 1)


def dataset(config):
    return X


def model(config):
    torch.manual_seed(0)
    return Tables()


def loss(model, batch, step):
    y = model.users(batch[:, 0]) * model.bags(batch[:, :3]) + model.late(batch[:, 1])
    if step >= 2:
        y = y + nn.functional.embedding(batch[:, 2], model.plain, sparse=True)
    return (model.top(y)[:, 0] - batch[:, 3]).square().sum()


def optimizer(model, config):
    return [
        torch.optim.SparseAdam([model.users.weight, model.plain], lr=0.01),
        torch.optim.Adagrad(model.bags.parameters(), lr=0.05, initial_accumulator_value=0.01),
        torch.optim.SGD([model.late.weight, *model.top.parameters()], lr=0.02, momentum=0.5),
    ]


def update(model, parts, step):
    for part in parts:
        part.step()
    model.late.requires_grad_(step >= 3)
    if step % 4 == 0:
        model.bags.weight.data.mul_(0.9)  # writes rows without a gradient
