"""Checks that a program can repeat its results, and notes about what a job does otherwise."""
