"""Ringleader from Python: train a job on this machine or on a cluster, and read its results.

    import ringleader

    job = ringleader.Cluster().submit("job.yaml", key="first", set={"what.optimizer.lr": 0.01})
    job.wait()
    model.load_state_dict(job.state_dict())

Each call runs the command `ringleader`, and its arguments are named after that command's flags.
Progress and notes go to sys.stderr. A failure raises an `Error` with the command's message.
"""

from ringleader._cluster import Cluster, Job, Sweep
from ringleader._documents import JobInfo, LogLine, Output, RankedJob
from ringleader._errors import Error, Failed, InputError, Objection, Unreachable, UsageError
from ringleader._run import Run, local

__all__ = [
    "Cluster",
    "Error",
    "Failed",
    "InputError",
    "Job",
    "JobInfo",
    "LogLine",
    "Objection",
    "Output",
    "RankedJob",
    "Run",
    "Sweep",
    "Unreachable",
    "UsageError",
    "local",
]
