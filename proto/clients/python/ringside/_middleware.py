"""ASGI and WSGI middleware, which makes a turn from a request's headers and adds the turn's changes to the response."""
import contextlib
from collections.abc import Iterator, Sized
from typing import Any

from ._api import TurnAborted, in_thread
from ._turn import Turn, begin
from ._values import CACHE_BYTES, Cache

_HELD_BYTES = 16 * 2 ** 20  # the most output that a response may buffer while it is held back
_INSTALLED = "ringside.installed"  # marks a request's scope or environ, because an app and one mounted in it may both have the middleware


class _Held:
    """The output of a 2xx response to a job, an alarm or a socket event.

    ringside takes that response as the acknowledgement, but frameworks run more of the handler after it, such as a
    dependency that commits after its `yield`. So it is held back until the app has finished, and dropped if the app raises
    or changes the turn after the head.
    """

    def __init__(self) -> None:
        self.parts: list[Any] = []
        self.size = 0

    def add(self, part: Any, size: int) -> None:
        self.size += size
        if self.size > _HELD_BYTES:
            raise RuntimeError(f"the response to a job, an alarm or a socket event exceeds {_HELD_BYTES} bytes")
        self.parts.append(part)


class ASGI:
    """Middleware that gives each HTTP request a turn. `cache_bytes` limits its cache of large values."""

    def __init__(self, app: Any, *, cache_bytes: int = CACHE_BYTES):
        self.app, self._cache = app, Cache(cache_bytes)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http" or _INSTALLED in scope:
            await self.app(scope, receive, send)
            return
        fields = {name.decode("latin-1").lower(): text.decode("latin-1") for name, text in scope["headers"]}
        turn = begin(fields, self._cache)
        if turn._large and turn._large.content is None:  # `turn.value` can't be awaited, so a fetch on first use would block the event loop
            await in_thread(turn._large.read)()
        held: _Held | None = None
        has_started = False

        async def send_with_changes(event: Any) -> None:
            nonlocal held, has_started
            if event["type"] == "http.response.start" and not turn._has_left:
                headers, calls = turn._finish(event["status"])
                for call in calls:
                    await in_thread(call)()
                event = {**event, "headers": [*event.get("headers", []), *((name.lower().encode(), text.encode()) for name, text in headers)]}
                held = _Held() if turn._is_event and 200 <= event["status"] < 300 else None
                has_started = held is None
            elif event["type"] == "http.response.start" and not has_started:
                # The turn could not be stored, or the handler failed after its held response. Neither may look like a success.
                event, held, has_started = {**event, "status": max(event["status"], 500)}, None, True
            if held:
                held.add(event, len(event.get("body", b"")))
            else:
                await send(event)

        scope[_INSTALLED] = True
        try:
            with turn:
                await self.app(scope, receive, send_with_changes)
        except TurnAborted:  # a stop is no fault of the app, so the server should log none
            if has_started:
                raise
            await send({"type": "http.response.start", "status": 500})
            await send({"type": "http.response.body"})
        else:
            if held and any(event["type"] != "http.response.start" and not event.get("more_body") for event in held.parts):
                turn._verify()
                for event in held.parts:  # an incomplete response is never sent, and the server reports that with a 500
                    await send(event)
        finally:
            scope.pop(_INSTALLED, None)
            turn._report_late_change()


class WSGI:
    """Middleware that gives each request a turn. `cache_bytes` limits its cache of large values."""

    def __init__(self, app: Any, *, cache_bytes: int = CACHE_BYTES):
        self.app, self._cache = app, Cache(cache_bytes)

    def __call__(self, environ: Any, start_response: Any) -> Any:
        if _INSTALLED in environ:
            return self.app(environ, start_response)
        turn = begin({name[5:].lower().replace("_", "-"): text for name, text in environ.items() if name.startswith("HTTP_RINGSIDE_")}, self._cache)
        held, head = _Held(), list[Any]()

        def start_with_changes(status: str, own: list[tuple[str, str]], exc_info: Any = None) -> Any:
            if exc_info and turn._has_left:
                # An error page replaces a response that has begun. The turn's calls are made, and only a 5xx discards them.
                if int(status[:3]) < 500 and (turn._is_event or turn._has_changes()):
                    raise exc_info[1].with_traceback(exc_info[2])
                head.clear()
                held.parts.clear()
                return start_response(status, own, exc_info)
            headers, calls = turn._finish(int(status[:3]))
            for call in calls:
                call()
            if not (turn._is_event and status.startswith("2")):
                return start_response(status, [*own, *headers], exc_info)
            head[:] = status, [*own, *headers]
            return lambda data: held.add(data, len(data))

        environ[_INSTALLED] = True
        try:
            with turn:
                body = self.app(environ, start_with_changes)
        finally:
            environ.pop(_INSTALLED, None)
        if turn._is_event and (head or not turn._has_left):
            with contextlib.closing(_Body(body, turn)) as parts:
                for part in parts:
                    held.add(part, len(part))
            if head:
                turn._verify()
                start_response(*head)
            return held.parts
        # The server recognizes a file by its type, and then uses sendfile. It also takes the Content-Length from a list of one part.
        file_wrapper = environ.get("wsgi.file_wrapper")
        if isinstance(body, file_wrapper) if isinstance(file_wrapper, type) else hasattr(body, "fileno"):
            return body
        return _SizedBody(body, turn) if isinstance(body, Sized) else _Body(body, turn)


class _Body:
    """A WSGI body that runs with its turn current, and checks the turn at its end. A generator would miss a `close` before its first part."""

    def __init__(self, body: Any, turn: Turn):
        self.body, self.turn = body, turn

    def __iter__(self) -> Iterator[bytes]:
        with self.turn:
            parts = iter(self.body)
        while True:
            with self.turn:
                try:
                    part = next(parts)
                except StopIteration:
                    return
            yield part

    def close(self) -> None:
        if hasattr(self.body, "close"):
            with self.turn:
                self.body.close()
        self.turn._report_late_change()


class _SizedBody(_Body):
    def __len__(self) -> int:
        return len(self.body)
