"""JSON that never alters data: whatever can be written is read back unchanged, and anything else raises."""
import json
import re
import uuid
from decimal import Decimal
from typing import Any


def _parse_float(digits: str) -> float | Decimal:
    number = float(digits)
    return number if repr(number) == digits or Decimal(digits) in (Decimal(repr(number)), Decimal(f"{number:.17g}")) else Decimal(digits)


_decoder = json.JSONDecoder(parse_float=_parse_float)


def loads(text: str | bytes) -> Any:
    """Like json.loads, but never rounds: a number with more digits than a float has becomes a Decimal."""
    return _decoder.decode(text if isinstance(text, str) else text.decode())


def _dumps(value: Any, ensure_ascii: bool) -> str:
    """Like json.dumps, but raises for anything that `loads` would not give back."""
    marks: dict[str, str] = {}  # json.dumps cannot write given digits, so it writes a mark that we replace

    def default(each: Any) -> str:
        if not (isinstance(each, Decimal) and each.is_finite() and isinstance(loads(str(each)), Decimal)):
            raise TypeError(f"a {type(each).__name__} would not survive as JSON; convert it to a dict, a list, a str or a number")
        marks[mark := uuid.uuid4().hex] = str(each)
        return mark

    text = json.dumps(value, separators=(",", ":"), allow_nan=False, ensure_ascii=ensure_ascii, default=default)
    if marks:
        text = re.sub(r'"([0-9a-f]{32})"', lambda match: marks.get(match[1], match[0]), text)
    if loads(text) != value:
        raise TypeError("the data would not survive as JSON; use str for the keys of a dict, and lists instead of tuples")
    return text


def to_ascii(value: Any) -> str:
    return _dumps(value, ensure_ascii=True)


def to_utf8(value: Any) -> bytes:
    """Escapes would triple the size of some texts. Only half a surrogate pair needs one."""
    return _dumps(value, ensure_ascii=False).encode(errors="backslashreplace")
