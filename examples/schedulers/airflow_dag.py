"""The daily loop with Airflow 3: a task for each step of nightly.sh. Put this file into the folder of
your DAGs and nightly.sh onto the PATH. Set JOB (a job file) and SHOP (the folder that nightly.sh
describes) in the environment of the workers. For a ranker, also set RANKER to its job file,
and to train it on the served log, ADD_FLAGS to "--served PLACE --windows click=30m,buy=7d".

A run extends the published data set up to the day before its date, so retirements and erasures
carry over. The task "train" trains from scratch if the model is a week old, and else does nothing.
The task "rank" retrains the ranker every night.

The day is the key of its job. So a retry continues from the newest checkpoint, and clearing a task
that has succeeded does nothing twice. A job outlives its task, so that a restart of Airflow costs no
training; end it with `ringleader job cancel`, or bound it with how.time_limit.

A run that a person or an asset has triggered may have no logical date, and then has no `ds`. Its date
is that of `run_after`, which stays the same for all tasks and retries.
"""

from datetime import datetime, timedelta

from airflow.providers.standard.operators.bash import BashOperator
from airflow.sdk import DAG, chain

DAY = "{{ macros.ds_add((dag_run.logical_date or dag_run.run_after) | ds, -1) }}"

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
                bash_command=f'exec nightly.sh "$JOB" {DAY} {step}',
                append_env=True,
                retries=3,
                retry_delay=timedelta(minutes=5),
                execution_timeout=timedelta(hours=20),
            )
            for step in ("add", "train", "embed", "rank", "publish")
        )
    )
