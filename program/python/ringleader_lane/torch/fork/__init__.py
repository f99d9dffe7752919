"""What a forked job with PyTorch takes from its source."""
