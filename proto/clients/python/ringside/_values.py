"""Values that are too large for the Ringside-State header, and so have to be fetched from the API."""
import collections
import threading

from . import _api as api

CACHE_BYTES = 32 * 2 ** 20


class Cache:
    """The latest known version of each key's value, evicted in LRU order. It holds bytes, so no handler can alter another's value."""

    def __init__(self, capacity: int):
        self._room = capacity
        self._entries: collections.OrderedDict[str, tuple[str, bytes]] = collections.OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: str, version: str) -> bytes | None:
        with self._lock:
            if key not in self._entries or self._entries[key][0] != version:
                return None
            self._entries.move_to_end(key)
            return self._entries[key][1]

    def put(self, key: str, version: str, content: bytes) -> None:
        with self._lock:
            if key in self._entries:
                self._room += _cost(key, self._entries.pop(key)[1])
            self._entries[key] = version, content
            self._room -= _cost(key, content)
            while self._room < 0 and self._entries:
                oldest, (_, evicted) = self._entries.popitem(last=False)
                self._room += _cost(oldest, evicted)


def _cost(key: str, content: bytes) -> int:
    return len(key) + len(content) + 256  # roughly what Python needs for an entry


class LargeValue:
    """One turn's access to its key's value."""

    def __init__(self, key: str, version: str, chain: str, cache: Cache):
        self._key, self._version, self._chain, self._cache = key, version, chain, cache
        self.content = cache.get(key, version)  # None until it has been fetched
        self.was_fetched = False  # ringside lets Ringside-State replace the value only if this turn has fetched it

    def read(self) -> bytes:
        """Returns the value's JSON, which is empty if the value has expired meanwhile."""
        if self.content is None:
            response = api.call("GET", api.path("state", self._key), self._chain, accepted="no_state")
            self.content, self.was_fetched = response.body, True
            if response.body and response.headers.get("etag") == f'"{self._version}"':  # it may have changed since the request was sent
                self._cache.put(self._key, self._version, response.body)
        return self.content
