"""A package whose script has a relative import."""
