"""A network of Flax with dropout, and a chain of Optax. It needs flax, optax and scikit-learn."""

import jax
import numpy as np
import optax
from flax import linen as nn
from sklearn.datasets import load_digits

HELD_OUT = 300


class Network(nn.Module):
    @nn.compact
    def __call__(self, x, train):
        x = nn.Dropout(0.1, deterministic=not train)(nn.gelu(nn.Dense(128)(x)))
        return nn.Dense(10)(x)


def load():
    digits = load_digits()
    return (digits.data / 16).astype(np.float32), digits.target


def dataset(config):
    x, y = load()
    return list(zip(x[HELD_OUT:], y[HELD_OUT:], strict=True))


def init(config, key):
    return Network().init(key, np.zeros((1, 64), np.float32), train=False)


@jax.jit
@jax.value_and_grad
def gradient(params, batch, key):  # each shard of each step has its own key
    x, y = batch
    scores = Network().apply(params, x, train=True, rngs={"dropout": key})
    return optax.softmax_cross_entropy_with_integer_labels(scores, y).sum()


def optimizer(config, steps):
    rate = optax.warmup_cosine_decay_schedule(0, config["lr"], steps // 10, steps)
    return optax.chain(optax.clip_by_global_norm(1), optax.adamw(rate))


def evaluate(params, config):
    x, y = load()
    return {"accuracy": (Network().apply(params, x[:HELD_OUT], train=False).argmax(1) == y[:HELD_OUT]).mean()}
