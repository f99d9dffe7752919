# The optimizer keeps views of the gradient and of the parameters, as a plain loop may.
class Optimistic(torch.optim.Optimizer):
    def step(self):
        for p in self.param_groups[0]["params"]:
            state = self.state[p]
            drift = p.data - state.get("weight", p.data)
            change = 2 * p.grad - state.get("gradient", p.grad)
            state.update(gradient=p.grad, weight=p.data, kind=torch.float32)
            p.data = p.data - 0.05 * change + 0.5 * drift


def optimizer(model, config):
    return [Optimistic(model.parameters(), {})]
