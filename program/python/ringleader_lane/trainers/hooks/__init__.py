"""Carries the state of hooks between shards, updates and checkpoints."""
