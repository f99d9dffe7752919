"""The entry points of the processes, and the requests that they answer."""
