"""The process that opens a program, and its copies, which compute."""

from __future__ import annotations

import ctypes
import faulthandler
import functools
import gc
import importlib
import os
import signal
import sys
from collections.abc import Callable, Mapping
from typing import NoReturn, cast

from ..core.channel import Channel
from ..core.copies import Heritage, end_with_parent, outlive_parent
from ..core.debugging import examine_error, take_terminal
from ..core.errors import (
    DO_NOT_EXIT,
    USE_LESS_MEMORY,
    ExampleError,
    NotFinite,
    Refused,
    is_away,
    is_local,
    print_trace,
)
from ..core.filemessages import ServeFilesRequest, WrittenFile
from ..core.gpu import is_gpu_broken
from ..core.loanmessages import AdoptRequest
from ..core.messages import (
    DebugRequest,
    Empty,
    Ended,
    Failure,
    LeftOpen,
    ModelRequest,
    Opened,
    OpenRequest,
    ProcessId,
)
from ..core.objections import list_objections
from ..core.replaymessages import DivertWritesRequest
from ..core.streammessages import Choice, Chosen, FindRequest, Found, Listed, ListRequest
from ..core.trainermessages import ReferenceRequest, SettleRequest
from ..data.streamparts import find_parts
from ..data.streams import Stream
from ..runtime.program import Program
from ..scripts.opening import hash_examples
from ..usercode.blame import describe_error
from ..usercode.bytecode import Compilations
from ..usercode.caches import outdate_outputs
from ..usercode.diversion import divert_writes
from ..usercode.mappings import mark_mapped
from ..usercode.modules import add_to_path
from ..usercode.stored import stored
from ..usercode.storedimports import serve_imports
from ..usercode.storedreads import may_store_data, needs_redirection, serve_reads
from ..usercode.variables import JOB_ID, has_asked_for_job
from ..usercode.world import World

Method = Callable[..., Mapping[str, object]]  # gets a request and its files, returns the answer
# These requests get all stored files. Hooks and evaluate may keep a tracked file up to date, such as
# a best score, and so read the disk.
COMPUTING = "inspect", "measure", "read", "add_shards", "gradient", "encode"


def main() -> None:
    """Answers the worker on the socket with the number in the first argument, until it has gone."""
    control, crashes = Channel(int(sys.argv[1])), int(sys.argv[2])
    faulthandler.enable(crashes, all_threads=False)
    trace_exits(crashes)
    outlive_sigterm()
    # A fork would miss a signal that comes before obey_sigterm.
    os.register_at_fork(
        before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]),
        after_in_parent=admit_sigterm,
        after_in_child=obey_sigterm,
    )
    sys.path.pop(0)  # the place of this package
    os.dup2(2, 1)  # what the program prints goes to the worker's log
    Opener(control).serve_worker()


class Opener:
    """Opens the program, and forks a copy of this process for each lane. Methods are requests."""

    def __init__(self, control: Channel) -> None:
        self.control = control
        self.worker = os.getppid()
        self.program: Program
        self.file = ""
        self.lanes: set[int] = set()
        self.compilations = Compilations()

    def divert_writes(self, request: DivertWritesRequest) -> Empty:
        divert_writes(request["folder"], request["writable"], request["caches"])
        return {}

    def serve_files(self, request: ServeFilesRequest) -> Empty:
        """May also come at the gate."""
        with stored.patches.suspend_patches():  # these reads are not the program's
            stored.load(request)
            if "module" in stored.roles.values():
                serve_imports()
            if needs_redirection():
                serve_reads()
        return {}

    def describe_processor(self, _: Empty) -> Mapping[str, object]:
        from ..core.processor import describe_processor  # most jobs need none of its imports

        return describe_processor()

    def debug(self, request: DebugRequest) -> Empty:
        take_terminal(request["breakpoints"], request["on_error"])
        return {}

    def open(self, request: OpenRequest, *files: int) -> Opened:
        self.file = request["file"]
        # serve notices the end of the worker, but not before the program is open.
        end_with_parent(self.worker)
        wait = None
        # A head start gets its copy later, but a library keeps the open that it imports. And a
        # submitter must see the files of which the program only asks the time.
        is_watched = request.get("gated") or request.get("stores_files")
        if is_watched and may_store_data(self.file, request["project"]):
            serve_reads()
        if request.get("gated"):  # until its turn, this process only saves time
            wait = functools.partial(await_turn, self, prefer_in_shortage())
        self.program = Program(request, files, wait)
        program, is_script = self.program, self.program.functions.is_script
        sampled = hash_examples(program.functions.owner) if is_script else ""
        return {
            "examples": len(program.data),
            "joint": program.is_joint,
            "recipe": program.has_recipe,
            "trainer": program.functions.has_trainer(),
            "sampled": sampled,
        }

    def reference(self, request: ReferenceRequest, *files: int) -> Empty:
        """Trains with the program's own trainer instead of opening it."""
        self.file = request["file"]
        end_with_parent(self.worker)
        add_to_path(self.file, request["project"])
        from ..checks.ranks import write_references  # it imports PyTorch

        write_references(request, files)
        return {}

    def model(self, request: ModelRequest) -> LeftOpen:
        self.program.open_network(request)
        mark_mapped()
        importlib.import_module(".lane", __package__)  # once for all copies
        self.heritage = Heritage(self.control.socket.fileno())
        outlive_parent()
        left = self.heritage
        return {
            "threads": left.threads,
            "native": left.native,
            "sockets": left.sockets,
            "uncompiled": self.compilations.count_unstored(),
        }

    def list_parts(self, request: ListRequest) -> Listed:
        return cast(Stream, self.program.data).listing.describe(request["folders"])

    def find_parts(self, request: FindRequest) -> Found:
        listing = cast(Stream, self.program.data).listing
        return {"listed": find_parts(listing, request["count"], request["digest"])}

    def choose_parts(self, request: Choice) -> Chosen:
        stream = cast(Stream, self.program.data)
        stream.choose_parts(request)
        sizes = "" if request["digest"] else stream.parts.list_sizes()
        return {"digest": stream.parts.digest, "sizes": sizes}

    def settle(self, request: SettleRequest) -> Empty:
        World.settled.update(request["stacks"])
        return {}

    def outdate(self, _: Empty) -> Empty:
        outdate_outputs()
        return {}

    def forget(self, _: Empty) -> Empty:
        self.program.network.forget_parameters()
        return {}

    def fork(self, _: Empty, socket: int, crashes: int) -> ProcessId:
        parent = os.getpid()
        sys.stdout.flush()
        gc.freeze()  # a lane need not look for garbage in what it shares with this process
        pid = os.fork()
        if pid == 0:
            self.control.close()
            run_lane(self.program, self.heritage, socket, crashes, parent)
        os.close(socket)
        os.close(crashes)
        self.lanes.add(pid)
        return {"pid": pid}

    def adopt(self, request: AdoptRequest, output: int) -> Empty:
        """Is the first request of a worker that has borrowed this process."""
        for stream in (1, 2):
            os.dup2(output, stream)
        os.close(output)
        os.environ[JOB_ID] = request["job"]
        return {}

    def wait(self, request: ProcessId) -> Ended:
        """Says how a lane has ended."""
        _, status = os.waitpid(request["pid"], 0)
        self.lanes.discard(request["pid"])
        code = os.waitstatus_to_exitcode(status)
        if code >= 0:
            return {"how": f"exit status {code}; {DO_NOT_EXIT}", "signal": 0}
        how = f"signal {-code}: {signal.strsignal(-code)}"
        if code == -signal.SIGKILL:  # the kernel has sent it if no memory is left
            how += f"; if the machine had no memory left, {USE_LESS_MEMORY}"
        return {"how": how, "signal": -code}

    def serve_worker(self) -> None:
        """Answers requests until the worker has gone, and then ends the lanes with their groups."""
        serve(self.control, functools.partial(getattr, self), lambda: self.file)
        for pid in self.lanes:
            os.killpg(pid, signal.SIGKILL)


def await_turn(opener: Opener, usual_preference: str) -> OpenRequest:
    """Answers requests at the gate, and returns the one that continues the opening."""
    opener.control.send({"waits": not has_asked_for_job()})
    while True:
        request, files = opener.control.receive()
        if request is None:
            os._exit(0)
        if request["op"] == "open":
            prefer_in_shortage(usual_preference)
            return cast(OpenRequest, request)
        opener.control.send(getattr(opener, request["op"])(request, *files))


def run_lane(
    program: Program, heritage: Heritage, socket: int, crashes: int, parent: int
) -> NoReturn:
    """Computes for the worker in a copy of the process that has opened the program."""
    outlive_sigterm()
    os.setsid()  # a group for the processes that the program starts
    end_with_parent(parent)
    faulthandler.enable(crashes, all_threads=False)
    trace_exits(crashes)
    prefer_in_shortage()
    keep_memory()
    from .lane import Lane  # it imports NumPy, which must come after the program's own imports

    channel, lane = Channel(socket), Lane(program)

    def record_written(files: list[WrittenFile]) -> None:
        channel.send({"written": files})
        channel.receive()

    program.tell, program.record_written = channel.send, record_written
    take_over = functools.cache(heritage.take_over)  # its error is the answer to the first request

    def find_method(op: str) -> Method:
        take_over()
        method: Method = getattr(lane, op)
        return method

    try:
        serve(channel, find_method, lambda: program.file, has_gpu=program.device != "cpu")
    finally:
        os._exit(0)


def trace_exits(crashes: int) -> None:
    """Makes os._exit in this process write where it was called, as a crash does."""
    plain_exit, lane = os._exit, os.getpid()

    def trace_and_exit(status: int) -> NoReturn:
        if os.getpid() == lane:
            faulthandler.dump_traceback(crashes, all_threads=False)
        plain_exit(status)

    os._exit = trace_and_exit


def pass_signal(*_: object) -> None:
    """Does nothing. Unlike SIG_IGN, a handler does not reach the commands that a program starts."""


def outlive_sigterm() -> None:
    """Slurm and systemd signal all processes, and the worker needs this one to store the state."""
    signal.signal(signal.SIGTERM, pass_signal)
    signal.siginterrupt(signal.SIGTERM, False)


def obey_sigterm() -> None:
    """Ends the effect of outlive_sigterm in a fork: multiprocessing ends its processes so."""
    if signal.getsignal(signal.SIGTERM) is pass_signal:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    admit_sigterm()


def admit_sigterm() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


def prefer_in_shortage(preference: str = "1000") -> str:
    """Makes the kernel end this process first if the machine has no memory left.

    It returns the preference that the process had before.
    """
    with open("/proc/self/oom_score_adj", "rb+", buffering=0) as file:
        before = file.read().decode()
        file.seek(0)
        file.write(preference.encode())
    return before


def keep_memory() -> None:
    """Makes the C library keep freed memory for the next shard.

    It would give large blocks back to the kernel, which then fills them with zeros again and again:
    a sixth of a step's time in a small network.
    """
    trim_threshold, mmap_threshold = -1, -3
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):  # not in every C library
        # Older versions refuse more than 32 MiB.
        _ = mallopt(mmap_threshold, 1 << 30) or mallopt(mmap_threshold, 32 << 20)
        mallopt(trim_threshold, (1 << 31) - 1)


def serve(
    channel: Channel,
    find_method: Callable[[str], Method],
    file: Callable[[], str],
    has_gpu: bool = False,
) -> None:
    """Answers each request. A request that fails has an error as its answer."""
    own = os.getpid()
    while True:
        request, files = channel.receive()
        if request is None:
            return
        broken = False
        stored.is_computing = request["op"] in COMPUTING
        try:
            reply = find_method(request["op"])(request, *files)
        except BaseException as error:  # SystemExit too
            if os.getpid() != own:
                end_copy(error, file())
            computes = has_gpu and request["op"] not in ("read", "survey")
            broken = computes and is_gpu_broken()
            is_certain = isinstance(error, (Refused, ExampleError)) and type(error) is not NotFinite
            shown = examine_error(error, file())
            reply = Failure(
                error=describe_error(shown, file(), may_be_late=broken),
                local=broken or is_local(shown),
                away=is_away(shown, request["op"]),
                doubted=broken or (computes and not is_certain),
                objections=list_objections(shown),
            )
        if os.getpid() != own:
            os._exit(0)  # a copy that the program has made of itself must not answer
        while stored.warnings:
            channel.send({"warning": stored.warnings.pop(0)})
        channel.send(reply)
        if broken:
            return


def end_copy(error: BaseException, file: str) -> NoReturn:
    """Ends a copy that the program has made of its process, as an exception ends Python."""
    if isinstance(error, SystemExit) and isinstance(error.code, int | None):
        os._exit(error.code or 0)
    print_trace(error, file)
    os._exit(1)
