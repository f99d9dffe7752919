"""A stream of numbers in parts of unlike sizes. The gradient counts how often each was trained."""

import random

import numpy as np

SIZES = [7, 0, 30, 1, 12, 9]


def dataset(config):
    return [(sum(SIZES[:i]), size) for i, size in enumerate(SIZES)]


def read(part):
    first, size = part
    for number in range(first, first + size):
        yield number, np.float32(random.random())


def collate(examples):
    numbers, noise = zip(*examples, strict=True)
    return np.array(numbers), np.array(noise) + np.random.random()


def init(config):
    return {"counts": np.zeros(sum(SIZES), np.float32), "noise": np.zeros(1, np.float32)}


def gradient(params, batch):
    numbers, noise = batch
    counts = np.bincount(numbers, minlength=sum(SIZES))
    return noise.sum(), {"counts": counts, "noise": noise.sum(keepdims=True)}


class Descent:
    def init(self, params):
        return {}

    def update(self, gradients, state, params):
        return {name: -gradient for name, gradient in gradients.items()}, state


def optimizer(config):
    return Descent()
