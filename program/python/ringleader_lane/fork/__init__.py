"""What a forked job takes from its source."""
