"""A JAX program whose parameters are a pytree of several kinds, with an optimizer like Optax's."""

import dataclasses
from typing import Any, NamedTuple

import jax
import jax.numpy as jnp
import numpy as np


@jax.tree_util.register_dataclass
@dataclasses.dataclass
class Layer:
    weight: Any
    order: Any  # integers, which are not trained


class Momentum(NamedTuple):
    @jax.jit
    def init(self, params):
        return {"trace": jax.tree.map(jnp.zeros_like, params), "key": jax.random.key(1), "count": 0}

    @jax.jit
    def update(self, gradients, state, params):
        key, used = jax.random.split(state["key"])
        trace = jax.tree.map(lambda t, g: 0.5 * t + g, state["trace"], gradients)
        rate = 0.1 + 0.01 * jax.random.uniform(used)
        after = {"trace": trace, "key": key, "count": state["count"] + 1}
        return jax.tree.map(lambda t: -rate * t, trace), after


def dataset(config):
    return np.sin(np.arange(48, dtype=np.float32)).reshape(12, 4)


def init(config):
    return [Layer(np.eye(4, dtype="f") * 2, np.arange(4)[::-1]), (np.zeros(4, np.float32),)]


@jax.jit
def measure(params, batch):
    layer, (bias,) = params
    return jnp.square((batch @ layer.weight)[:, layer.order] + bias - batch).sum()


@jax.jit
def gradient(params, batch, key):
    noisy = batch + 0.01 * jax.random.normal(key, batch.shape)
    total, gradients = jax.value_and_grad(measure, allow_int=True)(params, noisy)
    return (total, {"noise": jnp.square(noisy - batch).sum()}), gradients


def optimizer(config):
    return Momentum()


def evaluate(params, config):
    return {"error": measure(params, dataset(config))}
