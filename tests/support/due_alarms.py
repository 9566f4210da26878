"""Writes alarms straight into the file of a store: requests could not set so many for the same second."""
import contextlib
import sqlite3
import time

from ringpop import fingerprint32

FIRST_VERSION = 1 << 24


def slice_of(key):
    return fingerprint32(key.encode()) >> 20


def write_alarms(file, keys, after):
    """New keys, whose alarms are spread over one second that begins in `after` seconds. Returns that time, as time.time()."""
    slices = [slice_of(key) for key in keys]  # slow for many keys, so it must not count towards `after`
    first = int((time.time() + after) * 1000)
    with contextlib.closing(sqlite3.connect(file, timeout=20)) as store, store:
        store.executemany("INSERT INTO ringside_state (key, version, was, type, expires, changed, alarm, slice) "
                          "VALUES (?, ?, 0, '', 0, 0, ?, ?)",
                          ((key, FIRST_VERSION, first + number * 1000 // len(keys), slices[number]) for number, key in enumerate(keys)))
    return first / 1000
