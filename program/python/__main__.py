"""Runs a user's program for a worker of Ringleader.

The worker starts this file once. The process opens the program and its data set, and then makes a
copy of itself (a fork) for each lane. The copies compute gradients. A copy that has died is replaced
by another fork, which opens nothing again but calls init, if the program has one.
"""

from ringleader_lane.runtime.processes import main

main()
