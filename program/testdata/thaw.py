# The body thaws late and gets a group of its own. One head is never used, so it does not decay.
def model(config):
    torch.manual_seed(0)
    body = nn.Linear(4, 20000).requires_grad_(False)
    return nn.ModuleDict({"body": body, "head": nn.Linear(20000, 1), "idle": nn.Linear(2, 2)})


def loss(model, batch):
    return (model.head(model.body(batch).tanh()) / 100 - batch[:, :1]).square().sum()


def optimizer(model, config):
    trained = [p for p in model.parameters() if p.requires_grad]
    return torch.optim.SGD(trained, lr=0.1, momentum=0.9, weight_decay=0.1)


def update(model, optimizer, step):
    optimizer.step()
    if step == 3:
        optimizer.add_param_group({"params": model.body.requires_grad_(True).parameters(), "lr": 0.3})
