"""The stores of the tests of state: a file, or a PostgreSQL server. With RINGSIDE_TEST_STORE=citus, a Citus cluster replaces both
(`scripts/dev nightly citus`). A test of the file itself names its file, and is not affected."""
import contextlib
import functools
import os
import sqlite3
import sys
import time
import unittest

from support import ROOT
from citus import MISSING, Citus, installation
from postgres import Postgres

sys.path.insert(0, str(ROOT / "tests" / "support"))
import due_alarms  # noqa: E402
from due_alarms import slice_of  # noqa: E402

ON_CITUS = os.environ.get("RINGSIDE_TEST_STORE") == "citus"
# Those with slices.
TABLES = ("ringside_state", "ringside_answers", "ringside_messages", "ringside_streams", "ringside_chunks", "ringside_sockets",
          "ringside_items", "ringside_deleted_ranges", "ringside_steps", "ringside_enqueued", "ringside_spill_lists")


def drop_tables(server):
    server.sql("DROP VIEW IF EXISTS ringside_key_items")
    server.sql(f"DROP TABLE IF EXISTS ringside_store, ringside_members, {', '.join(TABLES)}")


def new_server(fsync=True):
    """A server that the test may stop or alter."""
    if not ON_CITUS:
        return Postgres(fsync)
    if not installation():
        raise unittest.SkipTest(MISSING)
    return Citus(fsync=fsync, settings={"citus.enable_unsafe_triggers": "on"})


def log_of(server):
    return "".join(node.process.log() for node in (server.nodes if ON_CITUS else [server]))


@functools.cache
def citus_of_module():
    unittest.addModuleCleanup(citus_of_module.cache_clear)
    return unittest.enterModuleContext(new_server(fsync=False))


@functools.cache
def store_of(folder):
    """The value of state.store for the test that has this folder. The store is empty at the first call."""
    if not ON_CITUS:
        return f"file:{folder}/state.db"
    drop_tables(citus_of_module())
    return citus_of_module().store()


def sql(folder, statement):
    """Runs one statement in store_of(folder). Returns the rows, each on a line with `|` between its columns. Bytes are shown as text."""
    if ON_CITUS:
        return citus_of_module().sql(f"SET bytea_output = escape; {statement}" if statement.startswith("SELECT") else statement)
    with contextlib.closing(sqlite3.connect(folder / "state.db", timeout=20)) as file, file:
        rows = file.execute(statement).fetchall()
    return "\n".join("|".join(each.decode("latin-1") if isinstance(each, bytes) else "" if each is None else str(each) for each in row)
                     for row in rows)


def write_alarms(folder, keys, after):
    """due_alarms.write_alarms for store_of(folder)."""
    if not ON_CITUS:
        due_alarms.write_alarms(folder / "state.db", keys, after)
        return
    first = int((time.time() + after) * 1000)
    sql(folder, "INSERT INTO ringside_state (key, version, was, type, expires, changed, alarm, slice) VALUES " + ", ".join(
        f"('{key}', {due_alarms.FIRST_VERSION}, 0, '', 0, 0, {first + number * 1000 // len(keys)}, {slice_of(key)})"
        for number, key in enumerate(keys)))
