"""Tells an outage of the data's server, for which a job waits, from an error that ends the job."""

from __future__ import annotations

import errno
import re
import socket
from collections.abc import Iterator
from typing import Any

LOST = (errno.EIO, errno.ESTALE, errno.ENOTCONN, errno.EHOSTUNREACH, errno.ENETUNREACH)

# By package, the classes of lost connections that do not derive from Python's own. Names find them
# without an import, and in a copy of a package inside of another one.
CLASSES = {
    "http": {"IncompleteRead"},
    "requests": {"ConnectionError", "Timeout", "ChunkedEncodingError"},
    "urllib3": {"TimeoutError", "ProtocolError"},
    "httpx": {"TimeoutException", "NetworkError", "RemoteProtocolError"},
    "aiohttp": {"ClientConnectionError", "ClientPayloadError"},
    "botocore": {"ConnectionError", "HTTPClientError", "IncompleteReadError"},
    "azure": {"ServiceRequestError", "ServiceResponseError"},
    "pyarrow": {"FlightUnavailableError", "FlightTimedOutError"},
}

# The file systems of Arrow raise a plain OSError, whose text has the code of the AWS SDK.
ARROW = re.compile(
    r"AWS Error (NETWORK_CONNECTION|SLOW_DOWN|THROTTLING|SERVICE_UNAVAILABLE|INTERNAL_FAILURE"
    r"|REQUEST_TIMEOUT|\w+ \(HTTP status (408|429|5\d\d)\))"
    r"|google::cloud::Status\((UNAVAILABLE|DEADLINE_EXCEEDED|RESOURCE_EXHAUSTED)"
)


def is_outage(error: BaseException) -> bool:
    """Tells whether an exception, or one of its causes, says that a server is away for now."""
    chain = list(follow_causes(error))
    if any(type(x).__name__ == "SSLCertVerificationError" for x in chain):
        return False  # libraries call it a connection error, but it does not pass
    for cause in chain:
        if status := read_status(cause):  # the server's last word counts, not an earlier attempt
            return status in (408, 429) or status >= 500
        if isinstance(cause, FileNotFoundError):
            return False
        if is_cut(cause):
            return True
    return False


def follow_causes(error: BaseException) -> Iterator[BaseException]:
    seen: set[int] = set()
    cause: Any = error
    while isinstance(cause, BaseException) and id(cause) not in seen:
        seen.add(id(cause))
        yield cause
        reason = getattr(cause, "reason", None)  # of urllib and urllib3
        context = None if cause.__suppress_context__ else cause.__context__
        cause = reason if isinstance(reason, BaseException) else cause.__cause__ or context


def read_status(error: BaseException) -> int:
    """Returns the HTTP status of a failed request, or 0."""
    response = getattr(error, "response", None)
    found = [getattr(error, name, None) for name in ("status", "status_code", "code")]
    found.append(getattr(response, "status_code", None))
    if isinstance(response, dict):  # botocore
        found.append(response.get("ResponseMetadata", {}).get("HTTPStatusCode"))
    return next((int(x) for x in found if isinstance(x, int) and 400 <= x < 600), 0)


def is_cut(error: BaseException) -> bool:
    if isinstance(error, (ConnectionError, TimeoutError)):
        return True
    if isinstance(error, socket.gaierror):
        return error.errno == socket.EAI_AGAIN
    if isinstance(error, OSError) and (error.errno in LOST or ARROW.search(str(error))):
        return True
    return any(
        kind.__name__ in CLASSES.get(package, ())
        for kind in type(error).__mro__
        for package in kind.__module__.split(".")
    )
