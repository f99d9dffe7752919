"""Programs with PyTorch. Only they import these modules."""
