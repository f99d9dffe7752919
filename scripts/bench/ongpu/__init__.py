"""The parts of gpu.py.

Time on a GPU is expensive, and most of a short training goes into imports, loading and compiling.
So gpu.py first runs the built-in models one after the other, since they start quickly (builtin.py).
It then loads all trainings that need Python at once (trainings.py), and times them in turns, while
the others wait (waiting.py). Only the times to the first step are taken alone, at the end.
"""
