"""A JAX model with nested parameters and an optimizer of Optax."""

from typing import Any

import jax
import numpy as np
import optax

Array = np.typing.NDArray[np.float32]


def dataset(config: dict[str, int]) -> list[Array]:
    return [np.array([i % 7, i % 4], np.float32) / 4 for i in range(40)]


def init(config: dict[str, int]) -> dict[str, Any]:
    return {"layers": [jax.numpy.full(2, 0.5)], "height": jax.numpy.zeros(())}


def gradient(params: dict[str, Any], batch: Array) -> Any:
    def loss(p: dict[str, Any]) -> Any:
        return jax.numpy.square(batch @ p["layers"][0] + p["height"] - 1).sum()

    return jax.value_and_grad(loss)(params)


def optimizer(config: dict[str, int]) -> Any:
    return optax.adam(optax.cosine_decay_schedule(0.05, 30))
