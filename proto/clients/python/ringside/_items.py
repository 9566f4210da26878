"""The ordered items of a key, either in ringside or, for unit tests, in memory."""
import base64
import builtins
import contextlib
import itertools
import re
import string
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import quote

from . import _api as api
from ._effects import Effect, post_list
from ._json import loads, to_utf8

# ringside's limits
_NAME_BYTES, _BOUND_BYTES, _KEY_AND_NAME_BYTES, _CONTENT_BYTES = 1024, 2048, 2600, 2 ** 20
_TURN_CHANGES, _TURN_BYTES = 10_000, 16 * 2 ** 20
_PAGE_ITEMS, _NAMES_PER_CALL, _NAMED_BYTES = 1000, 100, 16 * 2 ** 20
_JSON_DEPTH = 200
_TARGET_BYTES = 8000  # leaves room for the rest of a request line of 8 KiB

_PLAIN_IN_KEY = string.punctuation.replace("%", "")  # what ringside doesn't percent-encode when it stores a key

_OMITTED: Any = object()  # unlike None, which may be a cutoff that the handler failed to find

Entry = dict[str, Any]  # as the API lists an item: its "name", and its content in "json", "text" or "base64"


class Item(NamedTuple):
    name: str
    value: Any


class _Range(NamedTuple):
    prefix: str | None
    start: str | None
    end: str | None

    def check(self) -> _Range:
        for field, bound in zip(self._fields, self):
            if bound is not None and _size_of(bound, f"`{field}`") > _BOUND_BYTES:
                raise ValueError(f"`{field}` can have at most {_BOUND_BYTES} bytes")
        if self.end == "":
            raise ValueError("`end` is empty, so no name could come before it; leave it out for a range without an end")
        if self.start and self.end and self.start > self.end:
            raise ValueError(f"`start` ({self.start[:60]!r}) comes after `end` ({self.end[:60]!r}); swap them, even when reading in reverse")
        return self

    def includes(self, name: str) -> bool:
        """Python compares strings by code point, which is the same order as ringside's, by UTF-8 bytes."""
        return name.startswith(self.prefix or "") and name >= (self.start or "") and (self.end is None or name < self.end)


class Stored:
    """The items in ringside. Changes are buffered for the response, and only sent earlier if a read has to see them."""

    def __init__(self, key: str, chain: str, check_open: Callable[[], None]):
        self._key, self._chain, self._check_open = key, chain, check_open
        self.unsent: list[Effect] = []
        self._unsent_names: set[str | None] = set()  # None stands for a range
        self._lock = threading.Lock()  # the reads of one handler can run in several threads

    def change(self, effect: Effect) -> None:
        with self._lock:
            self.unsent.append(effect)
            self._unsent_names.add(effect.get("put", effect.get("delete")))

    def send_changes(self) -> None:
        """The changes stay buffered if this fails, so that the turn can't commit without them. Repeating them is harmless."""
        with self._lock:
            post_list(self._path(), self._chain, self.unsent)
            self._unsent_names = set()

    def named(self, names: list[str]) -> Iterator[Entry]:
        if None in self._unsent_names or not self._unsent_names.isdisjoint(names):
            self._reveal_changes()
        batch: list[str] = []
        size = empty_size = len(self._path())
        for name in names:
            parameter = f"name={quote(name, safe='')}"
            if len(batch) == _NAMES_PER_CALL or (batch and size + len(parameter) >= _TARGET_BYTES):
                yield from self._fetch(batch)
                batch, size = [], empty_size
            batch.append(parameter)
            size += len(parameter) + 1
        if batch:
            yield from self._fetch(batch)

    def scan(self, bounds: _Range, after: str | None, limit: int | None, reverse: bool, names_only: bool) -> list[Entry]:
        self._reveal_changes()
        entries: list[Entry] = []
        while limit is None or len(entries) < limit:
            wanted = _PAGE_ITEMS if limit is None else min(limit - len(entries), _PAGE_ITEMS)
            page = self._get(api.query(**bounds._asdict(), after=after, limit=wanted,
                                       reverse="true" if reverse else None, names_only="true" if names_only else None))
            entries += page["items"]
            if not page["next"]:
                break
            after = entries[-1]["name"]
        return entries

    def count(self, bounds: _Range) -> int:
        self._reveal_changes()
        return int(self._get(api.query(count="true", **bounds._asdict()))["count"])

    def _reveal_changes(self) -> None:
        if self.unsent:
            self._check_open()  # afterwards the changes are in the response, and a read might not see them
            self.send_changes()

    def _fetch(self, parameters: list[str]) -> list[Entry]:
        try:
            return list(self._get("?" + "&".join(parameters))["items"])
        except api.Error as error:
            if error.status != 400 or len(parameters) * _CONTENT_BYTES < _NAMED_BYTES:
                raise
        half = len(parameters) // 2  # the items may be too large for one response
        return self._fetch(parameters[:half]) + self._fetch(parameters[half:])

    def _get(self, query: str) -> Any:
        return loads(api.call("GET", self._path() + query, self._chain, retry=True).body)

    def _path(self) -> str:
        if not self._key:
            raise RuntimeError("the request has no Ringside-Key, so it has no items; use items_of(key) to read those of a key")
        return api.path("items", self._key)


class InMemory:
    """The items of a unit test."""

    def __init__(self, key: str, items: Mapping[str, Any]):
        self._contents: dict[str, bytes] = {}  # encoded, so that each read returns a copy
        for name, value in items.items():
            self.change(_put(key, name, value)[0])

    def change(self, effect: Effect) -> None:
        if "put" in effect:
            self._contents[effect["put"]] = to_utf8(effect)
        elif "delete" in effect:
            self._contents.pop(effect["delete"], None)
        else:
            bounds = _Range(*map(effect["delete_range"].get, _Range._fields))
            self._contents = {name: content for name, content in self._contents.items() if not bounds.includes(name)}

    def named(self, names: list[str]) -> Iterator[Entry]:
        return ({"name": name, **loads(self._contents[name])} for name in names if name in self._contents)

    def scan(self, bounds: _Range, after: str | None, limit: int | None, reverse: bool, names_only: bool) -> list[Entry]:
        names = [name for name in sorted(filter(bounds.includes, self._contents), reverse=reverse)
                 if after is None or (name < after if reverse else name > after)][:limit]
        return [{"name": name} for name in names] if names_only else list(self.named(names))

    def count(self, bounds: _Range) -> int:
        return sum(map(bounds.includes, self._contents))


class ItemReader:
    """Reads a key's items, which are ordered by the UTF-8 bytes of their names.

    A value is decoded JSON, or bytes if it was stored as bytes. An item that another program has stored as text/* is a str.
    `prefix`, `start` (inclusive) and `end` (exclusive) select a range, and can be combined.
    """

    def __init__(self, key: str, source: Stored | InMemory):
        self._key, self._source = key, source

    def get(self, name: str, default: Any = None) -> Any:
        """Returns the item's value, or `default` if there's no such item."""
        return self.get_many([name]).get(name, default)

    def get_many(self, names: Iterable[str]) -> dict[str, Any]:
        """Returns the values by name, in the order of `names`. Missing items are left out."""
        if isinstance(names, str):
            raise TypeError("get_many takes a list of names; use get for a single item")
        unique = builtins.list(dict.fromkeys(names))
        for name in unique:
            _check_item_name(self._key, name)
        found = {entry["name"]: _value_of(entry) for entry in self._source.named(unique)}
        return {name: found[name] for name in unique if name in found}

    def list(self, *, prefix: str | None = None, start: str | None = None, end: str | None = None, after: str | None = None,
             limit: int | None = None, reverse: bool = False) -> builtins.list[Item]:
        """Returns (name, value) pairs: all in the range, or the first `limit`. `after` continues after that name, in the direction of reading."""
        return [Item(entry["name"], _value_of(entry)) for entry in self._scan(_Range(prefix, start, end), after, limit, reverse, False)]

    def names(self, *, prefix: str | None = None, start: str | None = None, end: str | None = None, after: str | None = None,
              limit: int | None = None, reverse: bool = False) -> builtins.list[str]:
        """Like `list`, but doesn't transfer the values."""
        return [entry["name"] for entry in self._scan(_Range(prefix, start, end), after, limit, reverse, True)]

    def count(self, *, prefix: str | None = None, start: str | None = None, end: str | None = None) -> int:
        """Returns the number of items in the range. It takes time in proportion to that number."""
        return self._source.count(_Range(prefix, start, end).check())

    get_async = api.in_thread(get)
    get_many_async = api.in_thread(get_many)
    list_async = api.in_thread(list)
    names_async = api.in_thread(names)
    count_async = api.in_thread(count)

    def _scan(self, bounds: _Range, after: str | None, limit: int | None, reverse: bool, names_only: bool) -> builtins.list[Entry]:
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise ValueError(f"`limit` must be a whole number, 0 or more, not {limit!r}; leave it out to read all items")
        if after is not None and after != "":
            _check_name(after, "`after`")
        return self._source.scan(bounds.check(), after or None, limit, reverse, names_only)


class Items(ItemReader):
    """The items of the turn's own key. Changes are committed with the turn, and its own reads see them at once.

    A change that breaks one of ringside's limits raises ValueError, and the turn can go on without it.
    """

    def __init__(self, key: str, source: Stored | InMemory, check_change: Callable[[], None]):
        super().__init__(key, source)
        self._check_change = check_change
        self._changes = self._bytes = 0

    def put(self, name: str, value: Any) -> None:
        """Creates or replaces an item. `name` has up to 1,024 bytes. `value` has up to 1 MiB, and is stored as JSON unless it's bytes."""
        self._change(*_put(self._key, name, value))

    def delete(self, name: str) -> None:
        """Deletes an item. A missing one is no error."""
        self._change({"delete": name}, _check_item_name(self._key, name))

    def delete_range(self, *, prefix: str = _OMITTED, start: str = _OMITTED, end: str = _OMITTED) -> None:
        """Deletes all items in a range, which counts as one change.

        A range without bounds raises ValueError, and so does a bound that is None, because either could delete too much by accident.
        """
        given = {field: bound for field, bound in zip(_Range._fields, (prefix, start, end)) if bound is not _OMITTED}
        _Range(*map(given.get, _Range._fields)).check()
        bounds = {field: bound for field, bound in given.items() if bound}
        if not bounds:
            raise ValueError("delete_range needs a `prefix`, `start` or `end` that isn't empty; use delete_all to delete all items")
        for field, bound in given.items():
            if bound is None:
                raise ValueError(f"`{field}` is None; leave it out if you mean to delete a range without that bound")
        self._change({"delete_range": bounds}, sum(len(bound.encode()) for bound in bounds.values()))

    def delete_all(self) -> None:
        """Deletes all of the key's items."""
        self._change({"delete_range": {"prefix": ""}}, 0)

    def _change(self, effect: Effect, size: int) -> None:
        self._check_change()
        if self._changes == _TURN_CHANGES or self._bytes + size > _TURN_BYTES:
            raise ValueError(f"a turn can make at most {_TURN_CHANGES} item changes of {_TURN_BYTES} bytes in total; leave the rest to a job")
        self._changes += 1
        self._bytes += size
        self._source.change(effect)


def _size_of(name: object, what: str) -> int:
    if not isinstance(name, str):
        raise TypeError(f"{what} must be a str, not {type(name).__name__}; pad numbers with zeros so that they sort, as in f'{{n:010}}'")
    try:
        return len(name.encode())
    except UnicodeEncodeError:
        raise ValueError(f"{what} must be valid Unicode, but {name[:60]!r} has half a surrogate pair") from None


def _check_name(name: str, what: str) -> int:
    """Returns the size in bytes."""
    if not 0 < (size := _size_of(name, what)) <= _NAME_BYTES:
        raise ValueError(f"{what} must have 1 to {_NAME_BYTES} bytes, but {name[:60]!r} has {size}")
    if "\0" in name:
        raise ValueError(f"{what} cannot contain NUL, but {name[:60]!r} does")
    return size


def _check_item_name(key: str, name: str) -> int:
    size = _check_name(name, "an item's name")
    if size + len(quote(key, safe=_PLAIN_IN_KEY)) > _KEY_AND_NAME_BYTES:
        raise ValueError(f"the item name {name[:60]!r} and the percent-encoded key exceed {_KEY_AND_NAME_BYTES} bytes together; shorten one of them")
    return size


def _put(key: str, name: str, value: Any) -> tuple[Effect, int]:
    """Returns the effect, with a copy of the value, and the bytes that count towards the turn's limit."""
    size, is_binary = _check_item_name(key, name), isinstance(value, (bytes, bytearray, memoryview))
    content = bytes(value) if is_binary else to_utf8(value)
    if len(content) > _CONTENT_BYTES:
        raise ValueError(f"the item {name[:60]!r} has {len(content)} bytes, but the limit is {_CONTENT_BYTES}; split it into several items")
    if not is_binary and _is_too_deep(content):
        raise ValueError(f"the item {name[:60]!r} is nested more than {_JSON_DEPTH} levels deep; flatten it, or store it as bytes")
    return {"put": name, **({"base64": base64.b64encode(content).decode()} if is_binary else {"json": loads(content)})}, size + len(content)


def _is_too_deep(json: bytes) -> bool:
    if json.count(b"[") + json.count(b"{") <= _JSON_DEPTH:
        return False
    brackets = re.sub(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[^][{}"]+', b"", json)
    return max(itertools.accumulate(1 if each in b"[{" else -1 for each in brackets), default=0) > _JSON_DEPTH


def _value_of(entry: Entry) -> Any:
    if "base64" not in entry:
        return entry["text" if "text" in entry else "json"]
    content = base64.b64decode(entry["base64"])
    if entry.get("type", "").lower().startswith("text/"):  # ringside lists text as base64 if it has control characters
        with contextlib.suppress(UnicodeDecodeError):
            return content.decode()
    return content
