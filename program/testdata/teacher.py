# A large frozen teacher is copied from time to time, and an average follows in each step.
def model(config):
    torch.manual_seed(0)
    student = nn.Sequential(nn.Linear(4, 300), nn.Linear(300, 300), nn.Linear(300, 1))
    frozen = {name: copy.deepcopy(student).requires_grad_(False) for name in ("target", "average", "base")}
    frozen["base"].append(nn.Dropout(0.5)).eval()
    return nn.ModuleDict({"student": student, **frozen})


def loss(model, batch):
    wanted = batch[:, :1] + 0.5 * model.target(batch) + model.base(batch)
    return (model.student(batch) - wanted).square().sum()


def optimizer(model, config):
    return torch.optim.SGD(model.student.parameters(), lr=0.002, momentum=0.5)


def update(model, optimizer, step):
    nn.utils.clip_grad_norm_(model.parameters(), 1)
    optimizer.step()
    for slow, fast in zip(model.average.parameters(), model.student.parameters()):
        slow.data = 0.5 * slow.data + 0.5 * fast.data
    if step % 3 == 2:
        model.target = copy.deepcopy(model.student).requires_grad_(False)
