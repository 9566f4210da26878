"""The recorded results of a job's steps, which outlive a failed attempt."""
import hashlib
from typing import Any
from urllib.parse import quote

from . import _api as api
from ._json import loads, to_utf8

_NAME_BYTES, _RESULT_BYTES = 256, 2 ** 20  # ringside's limits


class Step:
    """One step of a job. In a unit test, `chain` is None and the result is kept in `records`."""

    def __init__(self, key: str, message_id: str, name: str, chain: str | None, records: dict[str, Any]):
        if not message_id:
            raise RuntimeError("only a job can have steps; move this work to a job with turn.send, or give a test's Turn a message_id")
        if not isinstance(name, str) or not 0 < len(name.encode()) <= _NAME_BYTES:
            raise ValueError(f"a step's name must be a str of 1 to {_NAME_BYTES} bytes, not {name!r:.60}")
        self._name, self._chain, self._records = name, chain, records
        self._path = f"{api.path('steps', key, message_id)}/{quote(name, safe='')}"
        # A hash fits any service's rules for idempotency keys, whatever the name contains.
        self.idempotency_key = hashlib.sha256(f"{message_id}/{name}".encode()).hexdigest()

    def recorded(self) -> bytes:
        """Returns the result as JSON, or nothing if no attempt has recorded one."""
        if self._chain is None:
            return to_utf8(self._records[self._name]) if self._name in self._records else b""
        return api.call("GET", self._path, self._chain, accepted="not_found", retry=True).body

    def record(self, result: Any) -> bytes:
        """Returns the result as JSON once it's stored."""
        content = to_utf8(result)
        if len(content) > _RESULT_BYTES:
            raise ValueError(f"the result of the step {self._name!r} has {len(content)} bytes, but the limit is {_RESULT_BYTES}; "
                             "store the data elsewhere, and return a reference to it")
        if self._chain is None:
            self._records[self._name] = loads(content)
        else:
            api.call("PUT", self._path, self._chain, content, retry=True)
        return content
