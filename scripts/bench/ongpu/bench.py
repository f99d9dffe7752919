"""What all measurements of one invocation share."""

import contextlib
import dataclasses
import subprocess
from collections.abc import Iterator
from pathlib import Path

from ongpu.monitor import Monitor
from ongpu.process import Failure, Process
from ongpu.results import Results


@dataclasses.dataclass
class Bench:
    parts: set[str]
    binary: Path
    data: Path
    work: Path
    device: str  # cuda or cpu
    is_small: bool
    has_peers: bool
    limit: float  # seconds of one measurement
    monitor: Monitor
    results: Results
    processes: dict[str, Process] = dataclasses.field(default_factory=dict)  # that have not ended

    @property
    def device_flag(self) -> str:
        return "--device=cuda:0" if self.device == "cuda" else "--device=cpu"

    def make_folder(self, name: str) -> Path:
        folder = self.work / name
        folder.mkdir(exist_ok=True)
        return folder

    def start_process(self, name: str, *command: object) -> Process:
        self.processes[name] = Process(self.make_folder(name), list(map(str, command)))
        return self.processes[name]

    def end_process(self, name: str) -> None:
        if process := self.processes.pop(name, None):
            process.end()
            self.results.add_log(name, process.read_logs())

    def end_processes(self) -> None:
        for name in list(self.processes):
            self.end_process(name)

    def write_job(self, name: str, *arguments: object) -> None:
        """Writes job.yaml with `ringleader job init`."""
        folder = self.make_folder(name)
        command = [str(self.binary), "job", "init", *map(str, arguments)]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"job init: {done.stderr}")
        (folder / "job.yaml").write_text(done.stdout)

    @contextlib.contextmanager
    def record_failure(self, name: str) -> Iterator[None]:
        """Lets the other measurements go on, whatever is wrong with this one."""
        try:
            yield
        except Exception as error:
            self.results.add_failure(name, str(error) if type(error) is Failure else repr(error))

    @contextlib.contextmanager
    def measure_alone(self, name: str) -> Iterator[None]:
        """Encloses a measurement with one process of that name, and ends the process."""
        with self.record_failure(name):
            yield
        self.end_process(name)


def format_settings(settings: dict[str, object]) -> list[str]:
    return [f"--set={field}={value}" for field, value in settings.items()]
