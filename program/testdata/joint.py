

# Two towers with a table, a learned temperature, and counts for logQ that joint_loss writes.
import collections

Pair = collections.namedtuple("Pair", "user item")
X = torch.cat([X, (torch.arange(12) * 5 % 7)[:, None]], 1)


class Towers(nn.Module):
    def __init__(self):
        super().__init__()
        self.user = nn.Sequential(nn.Linear(4, 6), nn.Tanh(), nn.Linear(6, 3))
        self.item = nn.Embedding(50, 3, sparse=True)
        self.scale = nn.Parameter(torch.tensor(1.0))
        self.register_buffer("seen", torch.zeros(300_000))
        self.register_buffer("queue", torch.ones(2, 3))
        self.norm = nn.BatchNorm1d(3)


def dataset(config):
    return X


def model(config):
    torch.manual_seed(0)
    return Towers()


def encode(model, batch):
    ids = batch[:, 4].long()
    user = model.user(batch[:, :4]) * model.queue[0]  # the graph saves the queue
    return {"pair": Pair(user, model.item(ids)), "more": [ids, None]}


def joint_loss(model, encoded):
    (user, item), ids = encoded["pair"], encoded["more"][0]
    model.seen.index_add_(0, ids, torch.ones(len(ids)))
    model.queue.mul_(0.9).add_(0.1 * item.detach().mean(0))
    items = torch.cat([item, model.item(torch.tensor([40, 3]))])  # rows of the joint loss itself
    log_q = nn.functional.pad((model.seen[ids] / model.seen.sum()).log(), (0, 2))
    logits = model.scale * user @ items.T - log_q
    total = nn.functional.cross_entropy(logits, torch.arange(len(ids)), reduction="sum")
    return {"loss": total, "examples": len(ids)}


def optimizer(model, config):
    return [
        torch.optim.Adagrad(model.item.parameters(), lr=0.1, initial_accumulator_value=0.01),
        torch.optim.Adam([*model.user.parameters(), *model.norm.parameters(), model.scale], 0.01),
    ]


del loss


def whole_loss(model, batch):  # for the ordinary loop, whose graph needs a queue of its own too
    queue, model.queue = model.queue, model.queue.clone()
    encoded = encode(model, batch)
    model.queue = queue
    return joint_loss(model, encoded)
