"""Effects in the form of the Ringside-Effects header, and the API calls that are equivalent to them."""
import base64
import itertools
import math
import re
import time
from collections.abc import Mapping
from typing import Any, NamedTuple, TypedDict, Unpack

from . import _api as api
from ._json import to_utf8

Effect = dict[str, Any]

_HEADERS = {"name": "Ringside-Name", "delay": "Ringside-Delay", "every": "Ringside-Every", "cron": "Ringside-Cron",
            "timeout": "Ringside-Timeout", "max_attempts": "Ringside-Max-Attempts", "on_dead": "Ringside-On-Dead",
            "queue": "Ringside-Queue", "deadline": "Ringside-Job-Deadline",
            "ttl": "Stream-TTL", "expires_at": "Stream-Expires-At", "retention": "Ringside-Retention"}
_MILLISECONDS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
_CENTURY = 36_500 * _MILLISECONDS["d"]


class _Limit(NamedTuple):
    what: str
    each_bytes: int
    turn_count: float
    turn_bytes: int


# ringside's fixed limits, by the kind of effect.
_SOCKET_LIMIT = _Limit("socket message", 2 ** 20, math.inf, 8 * 2 ** 20)
_LIMITS = {"send": _Limit("job", 256 * 2 ** 10, 10_000, 32 * 2 ** 20), "append": _Limit("stream append", 2 * 2 ** 20, 1000, 8 * 2 ** 20),
           "broadcast": _SOCKET_LIMIT, "socket": _SOCKET_LIMIT}
_POST_BYTES = 24 * 2 ** 20  # of effects or item changes in one call
Usage = dict[_Limit, tuple[int, int]]  # the number of a turn's effects, and the bytes of their data


class SendOptions(TypedDict, total=False):
    name: str  # replaces the message with this name and receiver, and lets `cancel` find it
    delay: str  # "30s", or a time of RFC 3339
    every: str  # "24h"
    cron: str  # "0 2 * * * Europe/Berlin"
    timeout: str  # of each attempt: "10m"
    max_attempts: int
    on_dead: str  # a path of the sender, which gets a message if this one dies
    queue: str  # the queue that the job waits in: "export:acme"; the default is the first segment of the path
    deadline: str  # drops the job if it hasn't started this long after it was due ("10m"), or by this time of RFC 3339


class StreamOptions(TypedDict, total=False):
    """They apply only if the append creates the stream."""
    ttl: str  # deletes the stream after this long without a read or an append, such as "1h"
    expires_at: str  # RFC 3339
    retention: str  # "1MiB", "7d" or "1MiB, 7d"


def send(key: str, path: str, body: Any = None, **options: Unpack[SendOptions]) -> None:
    """Stores a message outside any turn, and blocks until then. Waits up to 10 seconds for a ringside that is starting."""
    deadline = time.monotonic() + api.RETRY_SECONDS
    while True:
        try:
            return apply(message(key, path, body, options), "", None)
        except (ConnectionRefusedError, FileNotFoundError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def entries_of(data: Any) -> list[Any]:
    return list(data) if isinstance(data, (list, tuple)) else [data]


def known_options(options: Mapping[str, Any], kind: type) -> dict[str, Any]:
    if unknown := options.keys() - kind.__annotations__.keys():
        raise TypeError(f"unknown options: {sorted(unknown)}")
    return {name: option for name, option in options.items() if option not in (None, "")}


def message(key: str, path: str, body: Any, options: SendOptions) -> Effect:
    api.check_path(path)
    return {"send": key, "path": path, **({} if body is None else {"json": body}), **known_options(options, SendOptions)}


def frame(data: Any, event: str) -> dict[str, Any]:
    if isinstance(data, str):
        data.encode()  # raises for half a surrogate pair, which a text frame cannot carry
    if event:
        if re.search(r"[\r\n]", event):
            raise ValueError("an event name cannot contain a line break")
        lines = re.split(r"\r\n|\r|\n", data if isinstance(data, str) else to_utf8(data).decode())
        return {"text": f"event: {event}\n" + "".join(f"data: {line}\n" for line in lines) + "\n", "type": "text/event-stream"}
    if isinstance(data, (bytes, bytearray, memoryview)):
        return {"base64": base64.b64encode(data).decode()}
    return {"text" if isinstance(data, str) else "json": data}


def socket_id(socket: str) -> str:
    if not socket or not isinstance(socket, str):  # a call of the API without an id would reach all sockets
        raise ValueError("the socket id is missing")
    return socket


def closing(code: int, reason: str) -> dict[str, Any]:
    if not isinstance(code, int) or not (1000 <= code <= 1003 or 1007 <= code <= 1014 or 3000 <= code <= 4999):
        raise ValueError(f"the close code must be 1000 to 1003, 1007 to 1014, or 3000 to 4999, not {code!r}")
    if (size := len(reason.encode())) > 123:
        raise ValueError(f"the reason has {size} bytes, but the limit is 123")
    return {"code": code, "reason": reason}


def check_limits(effect: Effect, usage: Usage) -> Usage:
    """Returns the turn's usage with the effect. Raises ValueError if ringside is sure to refuse it."""
    limit = next((limit for kind, limit in _LIMITS.items() if kind in effect), None)
    if limit is None:
        return usage
    size, (count, total) = len(_body_of(effect)), usage.get(limit, (0, 0))
    if size > limit.each_bytes:
        raise ValueError(f"a {limit.what} has {size} bytes, but the limit is {limit.each_bytes}; split it, or store the data in items")
    if count >= limit.turn_count:
        raise ValueError(f"a turn can have at most {count} {limit.what}s; leave the rest to a later turn")
    if total + size > limit.turn_bytes:
        raise ValueError(f"a turn's {limit.what}s can have at most {limit.turn_bytes} bytes in total; leave the rest to a later turn")
    return {**usage, limit: (count + 1, total + size)}


def _body_of(effect: Effect) -> bytes:
    if "json" in effect:
        return to_utf8(effect["json"])
    return str(effect["text"]).encode() if "text" in effect else base64.b64decode(effect.get("base64", ""))


def is_plainly_valid(effect: Effect) -> bool:
    """Whether ringside is sure to accept those of the effect's options that often come from a user or a model.

    It accepts much more, such as cron expressions and times, but only ringside can tell whether those are valid.
    """
    if "send" in effect:
        name = str(effect.get("name", ""))
        return ("cron" not in effect and _is_duration(effect.get("delay", "0s"), 0)
                and all(_is_duration(effect[option], 100) for option in ("every", "timeout", "deadline") if option in effect)
                and bool(re.fullmatch(r"(?!ringside:)[!-)+-~]{1,128}", str(effect.get("queue", "default"))))
                and name != "alarm" and name.isprintable() and len(name.encode()) <= 256)
    if "append" in effect:
        retention = str(effect.get("retention", "1d"))
        return ("expires_at" not in effect and _is_duration(effect.get("ttl", "1d"), 1)
                and (_is_duration(retention, 1) or bool(re.fullmatch(r"[1-9][0-9]{0,2}[KM]iB", retention))))
    return True


def _is_duration(option: object, least_milliseconds: int) -> bool:
    match = re.fullmatch(r"(0|[1-9][0-9]{0,12})(ms|s|m|h|d)", str(option))
    return match is not None and least_milliseconds <= int(match[1]) * _MILLISECONDS[match[2]] <= _CENTURY


def post_list(path: str, chain: str | None, effects: list[Effect]) -> None:
    """Posts the effects as a JSON array, or as several if they are too large for one call. Removes those that were accepted."""
    texts = [to_utf8(effect) for effect in effects]
    while texts:
        count = sum(size < _POST_BYTES for size in itertools.accumulate(len(text) + 1 for text in texts)) or 1
        api.call("POST", path, chain, b"[" + b",".join(texts[:count]) + b"]")
        del texts[:count], effects[:count]


def apply(effect: Effect, key: str, chain: str | None, *, is_live: bool = False, retry: bool = False) -> None:
    """Makes the API call that is equivalent to a job, an append or a socket message of `key`. `retry` applies to output for sockets."""
    headers = {header: str(effect[name]) for name, header in _HEADERS.items() if name in effect}
    if is_live:
        headers["Ringside-Live"] = "true"
    body = _body_of(effect)
    if "text" in effect:
        headers["Content-Type"] = effect.get("type", "text/plain")
    elif "base64" in effect:
        headers["Content-Type"] = "application/octet-stream"
    if "send" in effect:
        api.call("POST", api.path("send", effect["send"]) + effect["path"], chain, body, headers)
    elif "append" in effect:
        api.call("POST", api.path("stream", key, effect["append"]), chain, body, headers)
    elif "broadcast" in effect:
        api.call("POST", api.path("sockets", key) + api.query(**{"except": effect.get("except")}), chain, body, headers, retry=retry)
    else:
        api.call("POST", api.path("sockets", key, effect["socket"]), chain, body, headers, accepted="not_found", retry=retry)
