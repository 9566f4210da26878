"""Writes alarms straight into the file of a store: requests could not set so many for the same second."""
import contextlib
import sqlite3
import time

FIRST_VERSION = 1 << 24


def write_alarms(file, keys, after):
    """New keys, whose alarms are spread over one second that begins in `after` seconds. Returns that time, as time.time()."""
    first = int((time.time() + after) * 1000)
    with contextlib.closing(sqlite3.connect(file, timeout=20)) as store, store:
        store.executemany("INSERT INTO ringside_state (key, version, was, type, expires, changed, alarm) VALUES (?, ?, 0, '', 0, 0, ?)",
                          ((key, FIRST_VERSION, first + number * 1000 // len(keys)) for number, key in enumerate(keys)))
    return first / 1000
