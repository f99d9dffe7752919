"""The daily loop with Airflow 3: a task for each step of nightly.sh. Put this file into the folder of
your DAGs and nightly.sh onto the PATH. Set JOB (a job file) and SHOP (the folder that nightly.sh
describes) in the environment of the workers.

A run adds the day before its date. That day is the key of the job. So a retry of the training
continues from the newest checkpoint, and clearing a task that has succeeded does nothing twice. A
training that is stopped, or that runs for too long, cancels its job.
"""

from datetime import datetime, timedelta

from airflow.providers.standard.operators.bash import BashOperator
from airflow.sdk import DAG, chain

with DAG(
    "ringleader_nightly",
    schedule="0 3 * * *",
    start_date=datetime(2026, 1, 1),
    catchup=False,
    max_active_runs=1,
):
    chain(
        *(
            BashOperator(
                task_id=step,
                bash_command='exec nightly.sh "$JOB" {{ macros.ds_add(ds, -1) }} ' + step,
                append_env=True,
                retries=3,
                retry_delay=timedelta(minutes=5),
                execution_timeout=timedelta(hours=20),
            )
            for step in ("add", "train", "terms", "embed", "publish")
        )
    )
