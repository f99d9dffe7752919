"""A program's examples: data sets, streams and batches."""
