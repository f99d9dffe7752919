"""The processes of a program, and the requests that they answer."""
