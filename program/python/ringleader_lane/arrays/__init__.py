"""Programs with NumPy or JAX."""
