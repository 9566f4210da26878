"""The turn object, through which a handler reads and changes its key."""
import contextlib
import contextvars
import functools
import inspect
import logging
import re
import uuid
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import Any, NamedTuple, Self, Unpack
from urllib.parse import quote, unquote

from . import _api as api
from ._effects import (Effect, SendOptions, StreamOptions, Usage, apply, check_limits, closing, entries_of, frame, is_plainly_valid, known_options,
                       message, post_list, socket_id)
from ._items import InMemory, ItemReader, Items, Stored
from ._json import loads, to_ascii, to_utf8
from ._steps import Step
from ._times import checked_alarm, checked_ttl
from ._values import Cache, LargeValue

_STATE_BYTES, _EFFECTS_BYTES = 4096, 32768  # what ringside accepts in the headers of a response
_UNREAD = object()
_current: contextvars.ContextVar["Turn"] = contextvars.ContextVar("ringside.turn")
# Per context rather than per turn, because a handler may change its turn while a step runs in another task or thread.
_enclosing_step: contextvars.ContextVar[tuple["Turn", str] | None] = contextvars.ContextVar("ringside.step", default=None)


class Page(NamedTuple):
    entries: list[Any]  # oldest first; empty at the beginning of the stream
    start: str  # the offset of the first entry: pass it as `before` to get the previous page


class Turn:
    """What one request reads and changes. A turn that a test makes needs no daemon, and `with turn:` makes it current."""

    # A misspelt field raises AttributeError, because it would store nothing.
    __slots__ = ("key", "sender", "message_id", "attempt", "scheduled_at", "ttl", "alarm", "effects", "followed", "followed_from",
                 "socket", "event", "attachment", "socket_ttl", "close_code",
                 "streams", "presence", "steps", "live_effects", "other_values", "other_items", "on_call",
                 "_value", "_large", "_items", "_step_names", "_chain", "_is_event", "_stored", "_attached", "_sent",
                 "_has_joined", "_failure", "_has_left", "_lacks_turn", "_token", "_usage")

    def __init__(self, key: str, value: Any = None, *, items: Mapping[str, Any] | None = None,
                 sender: str = "", message_id: str = "", attempt: int = 0, scheduled_at: datetime | None = None,
                 steps: Mapping[str, Any] | None = None, socket: str = "", event: str = "", attachment: Any = None, close_code: int = 0):
        self._has_left = self._is_event = self._lacks_turn = False
        self.key, self.sender, self.message_id, self.attempt = key, sender, message_id, attempt
        self.scheduled_at = scheduled_at  # in a job: the time that it was scheduled for, which is the same in every attempt
        self.ttl = ""  # the lifetime of the value: "30m". Assigning a mistyped `ttl`, `alarm` or `socket_ttl` raises ValueError
        self.alarm = ""  # "30s", a time of RFC 3339, or "off"
        self.effects: list[Effect] = []  # as in Ringside-Effects, but without the changes to items
        self.followed: str | None = None  # the argument of `follow`
        self.followed_from: dict[str, str | int] = {}  # its `offset` or `last`
        self.event = event  # of a socket: "open", "message", "close" or "resume"; empty in other requests
        self.socket = socket  # its id; empty in "resume"
        self.attachment = attachment  # that socket's own value: up to 1 KiB as JSON, which "open" and "message" can change
        self.socket_ttl = ""  # in "open" and "message": closes that socket after this time, such as "15m"
        self.close_code = close_code  # in "close"

        # Only in tests, where they stand in for ringside.
        self.streams: dict[str, list[Any]] = {}  # by "KEY/NAME": what `read`, `read_page` and `append_live` use
        self.presence: dict[str, Any] = {}  # what `sockets` returns
        self.steps = dict(steps or {})  # the recorded results, by name
        self.live_effects: list[Effect] = []  # what `broadcast_live` and `emit_live` have sent, each with its "key"
        self.other_values: dict[str, Any] = {}  # by key: what `get` returns
        self.other_items: dict[str, dict[str, Any]] = {}  # by key and name: what `items_of` reads
        self.on_call: Callable[[str, str, Any], Any] | None = None  # responds to `call`, given its key, path and body

        self._value = value  # _UNREAD until the handler uses a large value
        self._large: LargeValue | None = None
        self._items = Items(key, InMemory(key, items), self._check_effect) if items else None
        self._step_names: set[str] = set()
        self._usage: Usage = {}
        self._chain: str | None = None  # None in tests
        self._stored = self._attached = "null"  # the JSON of the value and the attachment at the start
        self._sent: tuple[str | None, str] | None = None  # `_changes()` when the head left, unless the turn has failed
        self._has_joined = False  # whether an effect has been sent as an API call
        self._failure: Exception | None = None  # why an effect may be missing from the turn, which then must not commit

    def __setattr__(self, name: str, value: Any) -> None:
        if not name.startswith("_"):
            self._check_change()
        if name in ("ttl", "socket_ttl"):
            value = checked_ttl(name, value)
        elif name == "alarm":
            value = checked_alarm(value)
        super().__setattr__(name, value)

    def __enter__(self) -> Self:
        self._token = _current.set(self)
        return self

    def __exit__(self, *_: object) -> None:
        _current.reset(self._token)

    @property
    def value(self) -> Any:
        """The key's state: anything that JSON can hold, or None if it has none. A large one is loaded on first use."""
        self._load()
        return self._value

    @value.setter
    def value(self, value: Any) -> None:
        self._load()  # so that an equal value writes nothing, and one that isn't JSON is never replaced
        self._value = value

    @property
    def items(self) -> Items:
        """The key's items."""
        if self._items is None:
            source = InMemory(self.key, {}) if self._chain is None else Stored(self.key, self._chain, self._check_open)
            self._items = Items(self.key, source, self._check_effect)
        return self._items

    def items_of(self, key: str) -> ItemReader:
        """Reads the committed items of another key. To change them, send that key a job."""
        if _checked_key(key) == self.key:
            return self.items
        return ItemReader(key, InMemory(key, self.other_items.get(key, {})) if self._chain is None else Stored(key, self._chain, self._check_open))

    def send(self, key: str, path: str, body: Any = None, **options: Unpack[SendOptions]) -> None:
        """Sends a message if the turn is stored. `path` is percent-encoded, and `body` becomes JSON.

        Raises Error if ringside refuses an option, such as a mistyped `cron` or `delay`. The turn can go on without the message.
        """
        self._add(message(key, path, body, options))

    def cancel(self, name: str, *, receiver: str = "", if_exists: bool = True) -> None:
        """Cancels this key's messages with that name or id, and aborts their delivery. Without `if_exists`, a missing one fails the turn."""
        self._add({"cancel": name, "if_exists": if_exists, **({"receiver": receiver} if receiver else {})})

    def append(self, stream: str, data: Any, **options: Unpack[StreamOptions]) -> None:
        """Appends to a JSON stream of this key if the turn is stored. A list is several entries. Raises Error for a mistyped option."""
        if entries_of(data):
            self._add({"append": stream, "json": list(data) if isinstance(data, tuple) else data, **known_options(options, StreamOptions)})

    def close(self, stream: str) -> None:
        """Ends a stream of this key if the turn is stored."""
        self._add({"close": stream})

    def follow(self, stream: str, *, offset: str = "", last: int | None = None) -> None:
        """Lets ringside serve a stream of this key to the socket that is opening, or in place of the body of a GET's 200 or 204.

        The client starts at `offset`, which may be "now", or with the `last` entries. One that reconnects resumes where it was.
        """
        if offset and last is not None:
            raise ValueError("follow takes either `offset` or `last`, not both")
        if not re.fullmatch(r"[\w.~-]*", offset, re.ASCII):
            raise ValueError(f'`offset` must be "now" or an offset that ringside has returned, not {offset!r}')
        if last is not None:
            _check_last(last, 0)
        self.followed = stream
        self.followed_from = {"last": last} if last else {"offset": offset or "now"} if offset or last == 0 else {}

    def broadcast(self, data: Any, *, except_: str = "", event: str = "") -> None:
        """Sends to all sockets of this key, or all but one, if the turn is stored. A str is text, bytes are binary, and the rest becomes JSON.

        `event` makes it a server-sent event with that name, for an EventSource.
        """
        self._add(_broadcast(data, except_, event))

    def emit(self, socket: str, data: Any, *, event: str = "") -> None:
        """Like `broadcast`, but to one socket. One that is gone is no error."""
        self._add({"socket": socket_id(socket), **frame(data, event)})

    def disconnect(self, socket: str, code: int = 1000, reason: str = "") -> None:
        """Closes a socket of this key if the turn is stored. Raises ValueError for a bad code or reason.

        An app's own codes are 4000 to 4999. `reason` has up to 123 bytes.
        """
        self._add({"disconnect": socket_id(socket), **closing(code, reason)})

    def disconnect_all(self, code: int = 1000, reason: str = "", *, except_: str = "") -> None:
        """Like `disconnect`, but closes all sockets of this key, or all but one."""
        self._add({"disconnect": True, **closing(code, reason), **({"except": except_} if except_ else {})})

    def sockets(self) -> dict[str, Any]:
        """The stored attachments of this key's sockets, by id. A socket is not listed in its own "open" and "close"."""
        if self._chain is None:
            return dict(self.presence)
        if not self.key:  # the call would list the sockets of all keys
            return {}
        found: dict[str, Any] = {}
        path = api.path("sockets", self.key)
        while path:
            page = loads(api.call("GET", path, self._chain, retry=True).body)
            found |= {each["id"]: loads(each["state"] or "null") for each in page["sockets"]}
            path = page.get("next")
        return found

    def append_live(self, stream: str, data: Any, *, key: str = "", **options: Unpack[StreamOptions]) -> None:
        """Appends at once, to a stream of any key. Raises TurnAborted once the turn has ended."""
        effect = {"append": stream, "json": list(data) if isinstance(data, tuple) else data, **known_options(options, StreamOptions)}
        check_limits(effect, {})
        if self._chain is None:
            self.streams.setdefault(f"{key or self.key}/{stream}", []).extend(loads(to_ascii(entries_of(data))))
        elif entries_of(data):
            apply(effect, key or self.key, self._chain, is_live=True)

    def broadcast_live(self, data: Any, *, key: str = "", except_: str = "", event: str = "") -> None:
        """Like `broadcast`, but sends at once, to the sockets of any key, whether or not the turn is stored. Raises TurnAborted once it has ended."""
        self._send_live(key, _broadcast(data, except_, event))

    def emit_live(self, socket: str, data: Any, *, key: str = "", event: str = "") -> None:
        """Like `broadcast_live`, but to one socket. One that is gone is no error."""
        self._send_live(key, {"socket": socket_id(socket), **frame(data, event)})

    def read(self, stream: str, *, key: str = "", last: int = 0) -> list[Any]:
        """The stored entries of a JSON stream of any key: all, or the last ones. A missing stream is empty."""
        if self._chain is None:
            return self.streams.get(f"{key or self.key}/{stream}", [])[-last:]
        query = f"?last={last}" if last else "?offset=-1"
        return list(loads(api.call("GET", api.path("stream", key or self.key, stream) + query, self._chain, accepted="no_stream", retry=True).body or "[]"))

    def read_page(self, stream: str, *, last: int, before: str = "", key: str = "") -> Page:
        """Pages backwards through a JSON stream of any key: returns its `last` entries, or the last ones `before` an earlier page's start."""
        _check_last(last, 1)
        if self._chain is None:
            entries = self.streams.get(f"{key or self.key}/{stream}", [])[:int(before) if before else None]
            return Page(entries[-last:], str(max(len(entries) - last, 0)))
        target = api.path("stream", key or self.key, stream) + api.query(last=last, before=before or None)
        response = api.call("GET", target, self._chain, accepted="no_stream", retry=True)
        entries = loads(response.body or "[]")
        return Page(entries, response.headers["stream-start-offset"] if entries else before)

    def get(self, key: str) -> Any:
        """Returns the committed value of another key, or None if it has none, without running its handler. The turn's own key gives `value`."""
        if _checked_key(key) == self.key:
            return self.value
        if self._chain is None:
            return loads(to_ascii(self.other_values.get(key)))
        return loads(api.call("GET", api.path("state", key), self._chain, accepted="no_state", retry=True).body or "null")

    def call(self, key: str, path: str, body: Any = None, *, method: str = "POST", headers: Mapping[str, str] | None = None,
             timeout: str = "", idempotency_key: str | bool = False) -> Any:
        """Sends a request to another key's handler, and returns its decoded JSON response, or None for an empty one.

        `path` is percent-encoded, `body` becomes JSON, and `timeout` limits each attempt: "2s". A status other than 2xx raises Error.
        The other key commits on its own, even if this turn fails later.

        Transient failures are retried with backoff for up to 10 seconds. A request that may already have run is only retried if it's a
        GET or HEAD, or if it has an `idempotency_key`. Pass True to have one generated.
        """
        api.check_path(path)
        if not re.fullmatch("[A-Z]+", method := method.upper()):
            raise ValueError(f"{method!r} is not an HTTP method")
        if method in ("GET", "HEAD") and body is not None:
            raise ValueError(f"a {method} request cannot have a body; pass None")
        if idempotency_key == "":
            raise ValueError("`idempotency_key` cannot be empty; pass True to generate one")
        api.check_header_names(headers or {})
        target, content = api.path("route", _checked_key(key)) + path, b"" if body is None else to_utf8(body)
        if self._chain is None:
            if self.on_call is None:
                raise RuntimeError(f"the handler calls {path} of the key {key!r}; set turn.on_call to a function that returns the response")
            return loads(to_ascii(self.on_call(key, path, loads(content or "null"))))
        fields = {"Ringside-Timeout": timeout, "Idempotency-Key": str(uuid.uuid4()) if idempotency_key is True else idempotency_key or "",
                  **{name.title(): text for name, text in (headers or {}).items()}}  # in our spelling, so that none is sent twice
        response = api.call(method, target, self._chain, content, fields, retry=True)
        try:
            return loads(response.body or "null")
        except ValueError:
            raise ValueError(f"{path} of the key {key!r} has run, but its response must be JSON or empty, not {response.body[:60]!r}") from None

    def step(self, name: str, function: Callable[[str], Any]) -> Any:
        """Runs `function(idempotency_key)` and records its result, unless an earlier attempt of this job has. Returns the result.

        The result must be JSON of up to 1 MiB. A step that is interrupted before it's recorded runs again, with the same idempotency key.
        A name can be used once per attempt, unless its step has failed. A change to the turn inside `function` raises RuntimeError.
        """
        with self._claim_step(name) as step:
            if recorded := step.recorded():
                return loads(recorded)
            result = function(step.idempotency_key)
            if inspect.iscoroutine(result):
                result.close()
                raise TypeError(f"the step {name!r} is an async function; use `await turn.step_async(...)`")
            return loads(step.record(result))

    async def step_async(self, name: str, function: Callable[[str], Any]) -> Any:
        """`step` for `async def`. It awaits what `function` returns, if that's awaitable."""
        with self._claim_step(name) as step:
            if recorded := await api.in_thread(step.recorded)():
                return loads(recorded)
            result = function(step.idempotency_key)
            return loads(await api.in_thread(step.record)(await result if inspect.isawaitable(result) else result))

    append_live_async = api.in_thread(append_live)
    broadcast_live_async = api.in_thread(broadcast_live)
    call_async = api.in_thread(call)
    emit_live_async = api.in_thread(emit_live)
    get_async = api.in_thread(get)
    read_async = api.in_thread(read)
    read_page_async = api.in_thread(read_page)
    sockets_async = api.in_thread(sockets)

    @contextlib.contextmanager
    def _claim_step(self, name: str) -> Iterator[Step]:
        step = Step(self.key, self.message_id, name, self._chain, self.steps)
        if name in self._step_names:
            raise ValueError(f"the step {name!r} has already run in this attempt; give each step its own name, for example with a counter")
        self._step_names.add(name)
        token = _enclosing_step.set((self, name))
        try:
            yield step
        except BaseException:  # including a cancellation, as by asyncio.timeout
            self._step_names.remove(name)  # so that the handler can retry it
            raise
        finally:
            _enclosing_step.reset(token)

    def _send_live(self, key: str, effect: Effect) -> None:
        key = _checked_key(key or self.key)
        check_limits(effect, {})
        if self._chain is None:
            self.live_effects.append({"key": key, **loads(to_ascii(effect))})
        else:
            chain = self._chain if self.key and not self._lacks_turn else ""  # lets ringside refuse the output of a turn that has ended
            apply(effect, key, chain, is_live=bool(chain), retry=True)

    def _load(self) -> None:
        if self._large and self._value is _UNREAD:
            self._set_stored(self._large.read())

    def _set_stored(self, state: str | bytes) -> None:
        value = loads(state or "null")
        self._stored = to_ascii(value)  # another writer's spelling of the same value is no change
        self._value = value

    def _changes(self) -> tuple[str | None, str]:
        """The JSON of the value (None if it's unchanged) and of the attachment."""
        state = self._stored if self._value is _UNREAD else to_ascii(self._value)
        return None if state == self._stored else state, to_ascii(self.attachment)

    def _check_open(self) -> None:
        if self._has_left:
            raise RuntimeError("the response headers have been sent, so the turn can no longer be changed")

    def _check_change(self) -> None:
        self._check_open()
        if (step := _enclosing_step.get()) and step[0] is self:
            raise RuntimeError(f"the turn cannot be changed inside the step {step[1]!r}, because a retry skips the step and would lose "
                               "the change; return the data from the step, and make the change afterwards")

    def _check_effect(self) -> None:
        """Without a turn, an effect that went through the API would be committed at once, even if the handler then failed."""
        self._check_change()
        if self._lacks_turn:
            raise RuntimeError("this request runs without a turn, so it cannot have effects or change items; use turn.call or ringside.send")

    def _has_late_change(self) -> bool:
        """An assignment raises, but only a comparison finds a change in place."""
        try:
            return self._sent is not None and self._sent != self._changes()
        except (TypeError, ValueError):  # it was JSON when the head left
            return True

    def _verify(self) -> None:
        """Raises if a held response would acknowledge a change that is lost."""
        if self._has_late_change():
            raise RuntimeError(f"the key {self.key!r} was changed after the response headers were sent; change it before responding")

    def _report_late_change(self) -> None:
        if self._has_late_change():
            logging.getLogger("ringside").error("the key %r was changed after the response headers were sent; the change is not stored", self.key)

    def _has_changes(self) -> bool:
        return bool(self._sent not in (None, (None, self._attached)) or self.effects or self.ttl or self.alarm
                    or self._has_joined or (self._items and self._items._changes))

    def _add(self, effect: Effect) -> None:
        self._check_effect()
        effect = loads(to_ascii(effect))  # a copy, because the handler may change the data later
        usage = check_limits(effect, self._usage)
        if self._chain and self.key and not is_plainly_valid(effect):
            self._join(effect)
        else:
            self.effects.append(effect)
        self._usage = usage

    def _join(self, effect: Effect) -> None:
        """Makes the effect's API call now, so that the handler can catch a refusal. The call joins the turn."""
        self._has_joined = True
        try:
            post_list("/v1/effects", self._chain, self.effects)  # ringside applies the header after the calls, so these must go first
        except Exception as error:
            self._failure = error
            raise
        try:
            apply(effect, self.key, self._chain)
        except (OSError, api.Error) as error:
            if isinstance(error, OSError) or error.status >= 500:  # we can't tell whether the call has joined
                self._failure = error
            raise

    def _finish(self, status: int) -> tuple[list[tuple[str, str]], list[Callable[[], object]]]:
        """The headers of the response, and the calls that must precede it."""
        self._has_left = True
        if status >= 500:
            return [], []
        if self._failure:
            raise self._failure
        headers = {name: text for name, text in (("Ringside-State-TTL", self.ttl), ("Ringside-Alarm", self.alarm),
                                                 ("Ringside-Socket-TTL", self.socket_ttl)) if text}
        calls: list[Callable[[], object]] = []
        state, attached = self._sent = self._changes()
        if (attached != self._attached or self.socket_ttl) and self.event not in ("open", "message"):
            raise RuntimeError("a socket's attachment and TTL can only be changed in an open or message event")
        if attached != self._attached:
            headers["Ringside-Socket-State"] = "" if self.attachment is None else attached
        if state is not None:
            self._write_value(state, headers, calls)
        self._write_effects(headers, calls)
        if self.followed is not None:
            position = "".join(f"; {name}={where}" for name, where in self.followed_from.items())
            headers["Ringside-Stream"] = (quote(self.followed, safe="") or "/") + position
        if (headers or calls) and not self.key:
            raise RuntimeError("the request has no Ringside-Key, so it cannot change a key")
        return list(headers.items()), calls

    def _write_value(self, state: str, headers: dict[str, str], calls: list[Callable[[], object]]) -> None:
        if len(state) <= _STATE_BYTES and (self._large is None or self._large.was_fetched):
            headers["Ringside-State"] = "" if self._value is None else state
        elif self._value is None:
            calls.append(functools.partial(api.call, "DELETE", api.path("state", self.key), self._chain, accepted="no_state"))
        else:
            lifetime = {"Ringside-State-TTL": headers.pop("Ringside-State-TTL", "")}
            calls.append(functools.partial(api.call, "PUT", api.path("state", self.key), self._chain, to_utf8(self._value), lifetime))

    def _write_effects(self, headers: dict[str, str], calls: list[Callable[[], object]]) -> None:
        texts = _texts_if_they_fit(self.effects, _EFFECTS_BYTES - 1)
        if self.effects and not texts:
            calls.append(functools.partial(post_list, "/v1/effects", self._chain, list(self.effects)))
        # Changes to items don't interact with other effects, so they can go separately.
        if self._items and isinstance(stored := self._items._source, Stored):
            changes = _texts_if_they_fit(stored.unsent, _EFFECTS_BYTES - 1 - sum(len(text) + 1 for text in texts))
            if stored.unsent and not changes:
                calls.append(stored.send_changes)
            texts += changes
        if texts:
            headers["Ringside-Effects"] = f"[{','.join(texts)}]"


def current() -> Turn:
    """The turn of the running request. It is also a dependency for FastAPI."""
    if turn := _current.get(None):
        return turn
    raise RuntimeError("there is no turn; wrap the app in ringside.ASGI or ringside.WSGI")


def begin(fields: Mapping[str, str], cache: Cache) -> Turn:
    """Returns the turn of a request, given its headers with names in lower case."""
    key, sender = (unquote(fields.get(name, ""), errors="strict") for name in ("ringside-key", "ringside-sender"))
    turn = Turn(key, sender=sender, message_id=fields.get("ringside-message-id", ""), attempt=int(fields.get("ringside-attempt", 0)))
    if scheduled_at := fields.get("ringside-scheduled-at"):
        turn.scheduled_at = datetime.fromisoformat(scheduled_at)
    turn._chain = fields.get("ringside-call-chain", "")
    turn._lacks_turn = fields.get("ringside-turn") == "none"
    turn._is_event = any(name in fields for name in ("ringside-message-id", "ringside-alarm", "ringside-socket-event"))
    if "ringside-state-length" in fields:
        turn._value, turn._large = _UNREAD, LargeValue(key, fields.get("ringside-state-version", ""), turn._chain, cache)
    else:
        turn._set_stored(fields.get("ringside-state", ""))
    turn.socket, turn.event = fields.get("ringside-socket", ""), fields.get("ringside-socket-event", "")
    turn.close_code = int(fields.get("ringside-socket-code", 0))
    turn.attachment = loads(fields.get("ringside-socket-state") or "null")
    turn._attached = to_ascii(turn.attachment)
    return turn


def _texts_if_they_fit(effects: list[Effect], room: int) -> list[str]:
    """Returns the JSON of each effect, or nothing unless they all fit into `room` bytes, each with a separator."""
    texts: list[str] = []
    for effect in effects:
        texts.append(to_ascii(effect))
        if (room := room - len(texts[-1]) - 1) < 0:
            return []
    return texts


def _broadcast(data: Any, except_: str, event: str) -> Effect:
    return {"broadcast": True, **frame(data, event), **({"except": except_} if except_ else {})}


def _checked_key(key: str) -> str:
    if not key or not isinstance(key, str):  # without a key, an API call would list all keys
        raise ValueError(f"the key must be a str that isn't empty, not {key!r}")
    return key


def _check_last(last: int, least: int) -> None:
    if type(last) is not int or last < least:
        raise ValueError(f"`last` must be a whole number, {least} or more, not {last!r}")
