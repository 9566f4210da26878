"""Checks TTLs and alarms, so that a typo raises at the assignment rather than failing the turn after the response.

The patterns follow ringside's parser, and must accept everything that it does.
"""
import calendar
import re

_NUMBER, _ZERO, _BELOW_60 = r"(\d+(\.\d*)?|\.\d+)", r"(0+(\.0*)?|\.0+)", r"0*[0-5]?\d"
_TERMS = rf"({_NUMBER}([eE][+-]?\d{{1,3}})?([num]?s|[mhdwy]))+"  # 1h30m
_CLOCK = rf"({_NUMBER} days?, )?{_NUMBER}:{_BELOW_60}\.?:({_BELOW_60}(\.\d*)?|\.\d+)"  # 1 day, 2:03:04
_PERIOD = rf"P(-?{_ZERO}Y)?(-?{_ZERO}M)?(-?{_NUMBER}W)?(-?{_NUMBER}D)?(T(-?{_NUMBER}H)?(-?{_NUMBER}M)?(-?{_NUMBER}S)?)?(?<![PT])"  # P1DT2H
_DURATION = re.compile(rf"[+-]?(0|{_TERMS}|{_CLOCK}|{_PERIOD})", re.ASCII)
_TIME = re.compile(r"(\d{4})-(0[1-9]|1[0-2])-(\d\d)[Tt ]([01]\d|2[0-3]):[0-5]\d:([0-5]\d|60)(\.\d+)?([Zz]|[+-]([01]\d|2[0-3]):[0-5]\d)", re.ASCII)


def checked_ttl(name: str, value: object) -> str:
    """Returns the text for the header, which is empty for None. Raises ValueError unless it's a duration."""
    if (text := _text_of(value)) and not _DURATION.fullmatch(text):
        raise ValueError(f"{name} must be a duration such as 30s, 15m or 7d, not {value!r:.60}")
    return text


def checked_alarm(value: object) -> str:
    """Like `checked_ttl`, but also accepts an RFC 3339 time and "off"."""
    if (text := _text_of(value)) not in ("", "off") and not _DURATION.fullmatch(text) and not _is_time(text):
        raise ValueError(f"alarm must be a duration such as 30s, a time with a zone such as 2030-01-02T03:04:05Z, or off, not {value!r:.60}")
    return text


def _text_of(value: object) -> str:
    """Not every server can send surrounding spaces or a micro sign in a header."""
    return "" if value is None else re.sub("[\u00b5\u03bc]", "u", str(value).strip(" \t"))


def _is_time(text: str) -> bool:
    match = _TIME.fullmatch(text)
    return match is not None and 1 <= int(match[3]) <= calendar.monthrange(int(match[1]), int(match[2]))[1]
