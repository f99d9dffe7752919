"""Tells whose code something is, and watches what the user's code imports and reads."""
