"""Calls to ringside's API, over keep-alive connections that all threads share.

We speak HTTP/1.1 ourselves, because http.client spends more CPU on parsing a response's headers than ringside does on reading an item.
"""
import asyncio
import atexit
import collections
import contextlib
import functools
import os
import pathlib
import random
import re
import socket
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit

from ._json import loads

RETRY_SECONDS = 10
_IDLE_SECONDS = 30  # ringside closes an idle connection after 60 s, and a request must not race with that
_IDLE_CONNECTIONS = 256
_LINE_BYTES = 2 ** 20  # far more than any header, so that only a server other than ringside reaches it
# The errors that may go away within seconds. `deadlock` isn't one of them, because the caller still holds the key that the other side wants.
_TRANSIENT = {"app_down", "app_error", "circuit_open", "draining", "key_moved", "key_queue_full", "no_owner", "not_joined", "not_owner",
              "overloaded", "peer_unreachable", "state_not_stored", "state_unconfirmed", "store_unreachable"}
_OWN_HEADERS = {"connection", "content-length", "host", "ringside-call-chain", "ringside-token", "transfer-encoding"}
_STATUS_LINE = re.compile(r"HTTP/1\.[01] (?!101)([0-9]{3})")  # after a 101, the connection no longer speaks HTTP
_CONTROL_CHARACTER = re.compile(r"[\0-\x08\n-\x1f\x7f]")


class Error(Exception):
    """ringside, or the handler of another key, has responded with an error. A failed connection raises OSError instead.

    `status` is the HTTP status. `code` is one of ringside's error codes (config/guide/reference/errors.md), or empty if the response came
    from a handler. `body` is the response's decoded JSON, or its text if it isn't JSON.
    """

    def __init__(self, status: int, code: str = "", body: Any = None):
        super().__init__(status, code, body)
        self.status, self.code, self.body = status, code, body

    @property
    def detail(self) -> str:
        """What went wrong, in words."""
        return str(self.body.get("detail", self.body) if isinstance(self.body, dict) else self.body or "")

    def __str__(self) -> str:
        return f"{self.status} {self.code or 'from the app'}: {self.detail}"


class TurnAborted(Error):
    """The turn was cancelled, has timed out or has ended. The handler should stop."""


class Response(NamedTuple):
    status: int
    headers: dict[str, str]  # with names in lower case
    body: bytes


def path(api: str, key: str, name: str = "") -> str:
    return f"/v1/{api}/{quote(key, safe='')}" + (f"/{quote(name, safe='')}" if name else "")


def query(**parameters: object) -> str:
    """A query string with its question mark. Parameters that are None are left out."""
    text = "&".join(f"{name}={quote(str(value), safe='')}" for name, value in parameters.items() if value is not None)
    return text and f"?{text}"


def check_path(target: str) -> None:
    if not re.fullmatch(r'/[!"$-~]*', target):
        raise ValueError(f"the path {target!r} must begin with / and be percent-encoded")


def check_header_names(names: Iterable[str]) -> None:
    """For a handler's own headers, which must not change where a request ends or who makes it."""
    for name in names:
        if not re.fullmatch(r"[\w!#$%&'*+.^`|~-]+", name, re.ASCII):
            raise ValueError(f"{name!r} is not a valid header name")
        if name.lower() in _OWN_HEADERS:
            raise ValueError(f"the library sets the header {name}; leave it out")


@functools.cache
def _threads() -> ThreadPoolExecutor:
    return ThreadPoolExecutor(256, "ringside")  # calls wait while a key moves, and would fill asyncio's small pool


def in_thread[**P, T](function: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Returns an async version of a function that blocks."""
    @functools.wraps(function)
    async def run(*arguments: P.args, **options: P.kwargs) -> T:
        return await asyncio.wrap_future(_threads().submit(function, *arguments, **options))

    return run


def call(method: str, target: str, chain: str | None, body: bytes = b"", headers: Mapping[str, str] | None = None, *,
         accepted: str | None = None, retry: bool = False) -> Response:
    """Makes a call, and raises Error unless the status is 2xx. The error code `accepted` gives an empty body instead.

    With `retry`, transient failures are retried for up to RETRY_SECONDS, as long as that can't apply a change twice.
    There's no timeout, because ringside limits the time of each call.
    """
    fields = {"Ringside-Call-Chain": chain, "Ringside-Token": _token(), "Content-Type": "application/json" if body else "", **(headers or {})}
    request = _serialize(method, target, fields, body)
    is_repeatable = method in ("GET", "HEAD") or bool(fields.get("Idempotency-Key")) or target.startswith("/v1/steps/")
    deadline, backoff = time.monotonic() + RETRY_SECONDS, 0.05
    while True:
        failure: Exception
        pause = backoff * random.uniform(1, 1.25)
        try:
            response = _exchange(request, has_body=method != "HEAD")
        except OSError as error:
            failure, may_retry = error, is_repeatable or isinstance(error, (ConnectionRefusedError, FileNotFoundError))
        else:
            code = response.headers.get("ringside-error", "")
            if response.status < 300 or code == accepted:
                return response._replace(body=b"") if code == accepted else response
            failure = (TurnAborted if code == "turn_aborted" else Error)(response.status, code, _error_body(response.body))
            may_retry = code in _TRANSIENT and (is_repeatable or response.headers.get("ringside-executed") == "no")
            if (seconds := response.headers.get("retry-after", "")).isdecimal():
                pause = max(pause, int(seconds))
        if not (retry and may_retry) or time.monotonic() + pause > deadline:
            raise failure
        time.sleep(pause)
        backoff = min(2 * backoff, 1)


def _error_body(body: bytes) -> Any:
    try:
        return loads(body)
    except ValueError:
        return body.decode(errors="replace")


def _token() -> str:
    if not (file := os.environ.get("RINGSIDE_API_TOKEN_FILE")):
        return ""
    status = os.stat(file)
    return _read_token(file, (status.st_ino, status.st_mtime_ns, status.st_size))


@functools.lru_cache(1)
def _read_token(file: str, _version: object) -> str:
    """`_version` is only part of the cache's key, so that a rotated token is read again."""
    token = re.search(r"^(?:app[ \t]+)?([^#\s]\S*)\s*$", pathlib.Path(file).read_text(), re.MULTILINE)
    return token[1] if token else ""


def _serialize(method: str, target: str, fields: Mapping[str, str | None], body: bytes) -> tuple[bytes, bytes]:
    """Returns the request line, and everything that follows the Host header."""
    lines = [f"{name}: {text}" for name, text in fields.items() if text]
    for line in lines:
        if _CONTROL_CHARACTER.search(line):
            raise ValueError(f"the header {line.partition(':')[0]!r} cannot contain a line break or another control character")
    if body or method not in ("GET", "HEAD"):
        lines.append(f"Content-Length: {len(body)}")
    return f"{method} {target} HTTP/1.1\r\n".encode(), "\r\n".join([*lines, "\r\n"]).encode() + body


class _Connection:
    def __init__(self, address: str):
        scheme, _, place = address.partition("://")
        if scheme == "http":
            url = urlsplit(address)
            self.socket = socket.create_connection((url.hostname, url.port or 80), timeout=None)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        elif scheme == "unix":
            self.socket = socket.socket(socket.AF_UNIX)
            try:
                self.socket.setblocking(True)
                self.socket.connect(place)
            except OSError:
                self.socket.close()
                raise
        else:
            raise RuntimeError("RINGSIDE_ADDR must be http://HOST:PORT or unix://PATH")
        self.address, self.reader, self.used = address, self.socket.makefile("rb"), time.monotonic()
        self.host = f"Host: {place.rstrip('/') if scheme == 'http' else 'localhost'}\r\n".encode()

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def is_usable(self) -> bool:
        """An idle connection has nothing to read, unless ringside has closed it, for example to restart."""
        if time.monotonic() - self.used > _IDLE_SECONDS:
            return False
        self.socket.setblocking(False)
        try:
            self.socket.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        finally:
            self.socket.setblocking(True)
        return False

    def read_response(self, has_body: bool) -> tuple[Response, bool]:
        """Also returns whether the connection can be used again."""
        status = 100
        while status < 200:
            status_line = self._read_line()
            if not (match := _STATUS_LINE.match(status_line)):
                raise ConnectionError(f"{self.address} did not respond in HTTP; set RINGSIDE_ADDR to the address of ringside's API")
            status, headers = int(match[1]), self._read_headers()
        stays_open = status_line.startswith("HTTP/1.1") and "close" not in headers.get("connection", "").lower()
        if not has_body or status in (204, 304):
            body = b""
        elif "transfer-encoding" in headers:
            body = self._read_chunks()
        elif "content-length" in headers:
            body = self._read(_parse_size(headers["content-length"], 10))
        else:
            body, stays_open = self.reader.read(), False
        return Response(status, headers, body), stays_open

    def _read_headers(self) -> dict[str, str]:
        headers = {}
        while line := self._read_line():
            name, _, text = line.partition(":")
            headers[name.lower()] = text.strip()
        return headers

    def _read_chunks(self) -> bytes:
        chunks = []
        while size := _parse_size(self._read_line().partition(";")[0].rstrip(), 16):
            chunks.append(self._read(size))
            if self._read_line():
                raise ConnectionError("the response has a malformed length")
        self._read_headers()  # the trailers
        return b"".join(chunks)

    def _read_line(self) -> str:
        if not (line := self.reader.readline(_LINE_BYTES)).endswith(b"\n"):
            if len(line) == _LINE_BYTES:
                raise ConnectionError(f"the response has a line of more than {_LINE_BYTES} bytes")
            raise ConnectionResetError("ringside closed the connection before its response was complete")
        return line.rstrip(b"\r\n").decode("latin-1")

    def _read(self, size: int) -> bytes:
        if len(data := self.reader.read(size)) < size:
            raise ConnectionResetError("ringside closed the connection before its response was complete")
        return data


def _parse_size(text: str, base: int) -> int:
    if not re.fullmatch("[0-9]{1,15}" if base == 10 else "[0-9a-fA-F]{1,16}", text):  # `int` would accept a sign
        raise ConnectionError("the response has a malformed length")
    return int(text, base)


_idle: collections.deque[_Connection] = collections.deque()  # needs no lock, because `pop` and `append` are atomic


def _connect() -> _Connection:
    address = os.environ.get("RINGSIDE_ADDR", "")
    with contextlib.suppress(IndexError):
        while (connection := _idle.pop()).address != address or not connection.is_usable():
            connection.close()
        return connection
    return _Connection(address)


def _exchange(request: tuple[bytes, bytes], has_body: bool) -> Response:
    connection, stays_open = _connect(), False
    try:
        # ringside may refuse a large body without reading it. Its response then says more than the failed write.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.socket.sendall(connection.host.join(request))
        response, stays_open = connection.read_response(has_body)
        return response
    finally:
        if stays_open and len(_idle) < _IDLE_CONNECTIONS:
            connection.used = time.monotonic()
            _idle.append(connection)
        else:
            connection.close()


@atexit.register
def _close_idle() -> None:
    with contextlib.suppress(IndexError):
        while True:
            _idle.pop().close()


if hasattr(os, "register_at_fork"):
    # A child must not read its parent's responses, or wait for threads that only exist in the parent.
    os.register_at_fork(after_in_child=_threads.cache_clear)
    os.register_at_fork(after_in_child=_close_idle)
