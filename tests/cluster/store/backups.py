"""Shared by the tests of backups: several stores of one engine, and SQL in each of them."""
import contextlib
import itertools
import sqlite3

from keyed import WAIT_SECONDS
from store_case import needs_postgres
from support import run
from postgres import Postgres

NUMBERS = itertools.count()


class Stores:
    """`self.store` is an empty store. A backup is always a file."""

    def setUp(self):
        super().setUp()
        self.store = self.new_store()

    def new_file(self):
        return f"file:{self.folder}/{next(NUMBERS)}/state.db"

    def command(self, *words, code=0, timeout=WAIT_SECONDS):
        """Returns all that the command has printed."""
        ended, out, said = run(*words, timeout=timeout)
        self.assertEqual(ended, code, out + said)
        return out + said

    def copy(self, *words, **options):
        return self.command("state", "copy", *words, **options)

    def back_up(self):
        self.copy(self.store, backup := self.new_file())
        return backup

    def query(self, store, statement):
        """Returns the rows in the form of Postgres.sql()."""
        if not store.startswith("file:"):
            return self.server.sql(statement, database=store.partition("?")[0].rpartition("/")[2])
        with contextlib.closing(sqlite3.connect(store.removeprefix("file:"), timeout=WAIT_SECONDS)) as file, file:
            rows = file.execute(statement).fetchall()
        return "\n".join("|".join("\\x" + each.hex() if isinstance(each, bytes) else "" if each is None else str(each) for each in row)
                         for row in rows)


class Files(Stores):
    def new_store(self):
        return self.new_file()


@needs_postgres
class Databases(Stores):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres(fsync=False))

    def new_store(self):
        self.server.sql(f"CREATE DATABASE {(name := f'store{next(NUMBERS)}')}")
        return self.server.store(database=name)
