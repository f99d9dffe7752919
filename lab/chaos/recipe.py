"""The program of `ringleader chaos`: a small network with an optimizer of its own."""

import numpy as np


class RMSProp:
    def init(self, params):
        return {"steps": 0, "squares": {name: np.zeros_like(p) for name, p in params.items()}}

    def update(self, gradients, state, params):
        squares = {
            name: 0.9 * state["squares"][name] + 0.1 * g * g for name, g in gradients.items()
        }
        rate = 0.01 / (1 + state["steps"] / 20)
        updates = {
            name: -rate * g / (np.sqrt(squares[name]) + 1e-6) for name, g in gradients.items()
        }
        return updates, {"steps": state["steps"] + 1, "squares": squares}


def dataset(config):
    return np.random.normal(size=(240, 64)).astype(np.float32)


def init(config):
    shapes = {"inner": (64, 512), "outer": (512,)}
    return {
        name: np.random.normal(0, 0.1, shape).astype(np.float32) for name, shape in shapes.items()
    }


def gradient(params, batch):
    hidden = np.tanh(batch @ params["inner"]) * (np.random.random(512) < 0.9)
    error = (hidden @ params["outer"] - batch[:, 0] * batch[:, 1]).astype(np.float32)
    back = np.outer(error, params["outer"]) * (1 - hidden**2) * (hidden != 0)
    gradients = {"inner": batch.T @ back, "outer": hidden.T @ error}
    return {"loss": (error**2).sum() / 2, "absolute": abs(error).sum()}, gradients


def optimizer(config):
    return RMSProp()
