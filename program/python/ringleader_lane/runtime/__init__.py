"""Opens a program, and chooses the classes that train it."""
