"""Outages, as real clients report them about a server on the loopback interface."""

from __future__ import annotations

import http.server
import threading
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from ringleader_lane.core.outages import is_outage


class Server(http.server.BaseHTTPRequestHandler):
    """The last word of the path is a status, or says how the connection ends."""

    def do_GET(self) -> None:
        how = self.path.rpartition("/")[2]
        if how == "half":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc")
        elif how != "cut":
            self.send_error(int(how))

    do_HEAD = do_GET  # noqa: N815


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with http.server.HTTPServer(("127.0.0.1", 0), Server) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def with_urllib(address: str, how: str) -> None:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.open(f"http://{address}/{how}").read()


def with_requests(address: str, how: str) -> None:
    session = pytest.importorskip("pip._vendor.requests").Session()
    session.trust_env = False
    session.get(f"http://{address}/{how}").raise_for_status()


def with_arrow(address: str, how: str) -> None:
    fs = pytest.importorskip("pyarrow.fs")
    options: dict[str, Any] = {"access_key": "a", "secret_key": "b", "region": "us-east-1"}
    options["retry_strategy"] = fs.AwsStandardS3RetryStrategy(max_attempts=1)
    s3 = fs.S3FileSystem(endpoint_override=address, scheme="http", **options)
    s3.open_input_file(f"bucket/{how}").read()


def wrapped(address: str, how: str) -> None:
    try:
        with_urllib(address, how)
    except Exception as error:
        raise RuntimeError("the download has failed") from error


@pytest.mark.parametrize("client", [with_urllib, with_requests, with_arrow, wrapped])
@pytest.mark.parametrize("how", ["cut", "408", "429", "500", "503", "403", "404"])
def test_outages(
    address: str, client: Callable[[str, str], None], how: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with pytest.raises(Exception) as raised:
        client(address, how)
    assert is_outage(raised.value) == (how not in ("403", "404")), raised.value


def test_half_of_an_answer(address: str) -> None:
    with pytest.raises(Exception) as raised:
        with_urllib(address, "half")
    assert is_outage(raised.value)
    assert not is_outage(ValueError("bad row"))
