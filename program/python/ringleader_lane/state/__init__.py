"""The state of a program with its own optimizer, whatever its library."""
