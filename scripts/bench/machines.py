"""Network namespaces that stand for machines on one switch, with limited cards. Needs root."""

import contextlib
import ctypes
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Iterator
from typing import NamedTuple

CARD = "port"  # the interface of each machine
FLOW_CLASSES = 256
CLONE_NEWNET = 0x40000000


def limit(rate: int) -> str:
    """Returns a rate for tc. A burst is what the rate carries in a millisecond."""
    return f"{rate}mbit burst {max(rate // 8, 128)}kb"


def describe_class(name: str, rate: int) -> str:
    ceiling = limit(rate).replace("burst", "cburst")
    return f"dev {CARD} parent 1:1 classid {name} htb quantum 65536 rate 100kbit ceil {ceiling}"


class Limits(NamedTuple):
    """What a machine may send, in Mbit/s: in all, and on each TCP flow. 0 is no limit."""

    card: int = 0
    flow: int = 0
    slow_flow: int = 0  # of one flow of the first machine: see slow_one_flow

    def describe(self) -> str:
        if not self.card:
            return "unlimited"
        flow = f", each flow {self.flow:,}" if self.flow else ""
        slow_flow = f", one flow {self.slow_flow}" if self.slow_flow else ""
        return f"{self.card:,}{flow}{slow_flow}"

    def list_rules(self) -> list[str]:
        """Returns the commands of tc."""
        if not self.flow:
            return [f"qdisc add dev {CARD} root tbf rate {limit(self.card)} latency 100ms"]
        # htb gives each flow a class, by bits 1 to 8 of its source port: connect() takes even ports.
        htb = f"class add dev {CARD} parent"
        u32 = f"filter add dev {CARD} parent 1: prio 1 protocol ip"
        rules = [
            f"qdisc add dev {CARD} root handle 1: htb",
            f"{htb} 1: classid 1:1 htb quantum 65536 rate {limit(self.card)} cburst {max(self.card // 8, 128)}kb",
            f"{u32} handle 2: u32 divisor {FLOW_CLASSES}",
            f"{u32} u32 match ip protocol 6 0xff hashkey mask 0x1fe0000 at 20 link 2:",
        ]
        for key in range(FLOW_CLASSES):
            name = f"1:{key + 2:x}"
            rules.append(f"class add {describe_class(name, self.flow)}")
            rules.append(f"{u32} u32 ht 2:{key:x}: match u32 0 0 flowid {name}")
        return rules


def are_possible() -> bool:
    return os.geteuid() == 0 and shutil.which("ip") is not None


def find_address(index: int) -> str:
    return f"10.7.0.{index + 1}"


@contextlib.contextmanager
def make(count: int, limits: Limits) -> Iterator[list[str]]:
    """Yields the names of new namespaces. All TCP between them uses cubic, as Ringleader does."""
    switch, *names = (f"rl{os.getpid()}-{i}" for i in range(count + 1))

    def configure(tool: str, namespace: str, commands: list[str]) -> None:
        text = "\n".join(commands) + "\n"
        subprocess.run([tool, "-n", namespace, "-batch", "-"], input=text, text=True, check=True)

    try:
        for name in (switch, *names):
            subprocess.run(["ip", "netns", "add", name], check=True)
        configure("ip", switch, ["link add br0 up type bridge"])
        for i, name in enumerate(names):
            cable = f"link add down{i} up master br0 type veth peer name {CARD} netns {name}"
            configure("ip", switch, [cable])
            address = f"addr add {find_address(i)}/24 dev {CARD} noprefixroute"
            route = f"route add 10.7.0.0/24 dev {CARD} congctl cubic"
            configure("ip", name, ["link set lo up", f"link set {CARD} up", address, route])
            if limits.card:
                configure("tc", name, limits.list_rules())
        with slow_one_flow(names[0], limits.slow_flow):
            yield names
    finally:
        for name in (switch, *names):
            subprocess.run(["ip", "netns", "del", name], stderr=subprocess.DEVNULL, check=False)


@contextlib.contextmanager
def slow_one_flow(namespace: str, rate: int) -> Iterator[None]:
    """Lowers the rate of the first flow that has sent a megabyte, unless the rate is 0."""
    ended, tc = threading.Event(), ["tc", "-n", namespace]

    def watch() -> None:
        while rate and not ended.wait(0.1):
            text = subprocess.check_output([*tc, "-s", "class", "show", "dev", CARD], text=True)
            if found := re.search(r"htb (\S+) parent.*\n Sent \d{7,}", text):
                change = describe_class(found[1], rate).split()
                subprocess.run([*tc, "class", "change", *change], check=True)
                return

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()


def wrap_command(namespace: str, *command: object) -> list[str]:
    """Returns a command that runs on a machine, which has the namespace's name."""
    rename = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', namespace]
    return ["ip", "netns", "exec", namespace, *rename, *map(str, command)]


def enter(namespace: str) -> None:
    """Moves the calling thread, and the threads that it starts later, to a machine's network."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(f"/var/run/netns/{namespace}") as file:
        if libc.setns(file.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"enter the network namespace {namespace}")
