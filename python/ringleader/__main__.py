"""The command `ringleader` of the wheel, and `python -m ringleader`."""

import os
import signal
import sys

from ringleader._command import find_binary
from ringleader._errors import Error


def main() -> None:
    """Replaces this process by the binary, so that signals and the exit code are the binary's."""
    # Python ignores these signals, and exec would pass that on.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        binary = find_binary()
    except Error as error:
        sys.exit(f"ringleader: {error}")
    os.execv(binary, [str(binary), *sys.argv[1:]])


if __name__ == "__main__":
    main()
