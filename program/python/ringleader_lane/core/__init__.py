"""Errors, messages, seeds and hashes, which all other folders use."""
