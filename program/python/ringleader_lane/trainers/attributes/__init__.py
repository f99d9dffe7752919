"""Finds, compares and stores the values that hooks keep in attributes."""
