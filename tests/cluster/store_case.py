"""Shared by the tests of a store in production: members that count, and an operator's access to their store."""
import contextlib
import itertools
import sqlite3
import unittest

from keyed import WAIT_SECONDS
from support import ClusterTest, route, wait_until
from postgres import PgBouncer, Postgres, programs
from keys.test_state import COUNTER, count

needs_postgres = unittest.skipUnless(programs(), "PostgreSQL is not installed")
needs_pgbouncer = unittest.skipUnless(PgBouncer.PROGRAM.exists(), "PgBouncer is not installed")
MOST_CONNECTIONS = 5  # of one member, with those whose statement it has abandoned


def logged(host, *parts):
    """The lines of the daemon's log that contain all parts."""
    return [line for line in host.daemon.log().splitlines() if all(part in line for part in parts)]


def pay(host, key):
    """Sends the same POST each time. Returns the status, the body and Ringside-Repeat."""
    answer = host.get(route(key), method="POST", headers={"Idempotency-Key": "payment"}, timeout=WAIT_SECONDS)
    return answer.status, answer.body, answer["Ringside-Repeat"]


def keys_of(host, number):
    return list(itertools.islice((key for key in map(str, itertools.count()) if host.owner(key) == host.name), number))


class StoreTest(ClusterTest):
    store = None  # the default of state.store

    def add(self, name, store=None, *flags, **options):
        """Adds a member. Its app counts, unless the options have an app_address."""
        app = {} if "app_address" in options else {"app_command": COUNTER}
        return self.cluster.add(name, flags=["--state-store", store or self.store, "--workers", "1", *flags], **app, **options)

    def start(self, hosts=None):
        self.cluster.start(hosts)
        self.cluster.wait_agreed()

    def start_alone(self, store=None):
        host = self.add("a", store)
        self.start()
        return host

    def launch(self, host):
        """Starts a member that need not become ready."""
        host.seeds = [other.peer for other in self.cluster.hosts]
        host.start_app()
        host.start_daemon()

    def wait(self, condition, what):
        return wait_until(condition, WAIT_SECONDS, what, [host.daemon for host in self.cluster.hosts if host.daemon and host.daemon.running()])

    def wait_logged(self, host, *parts):
        return self.wait(lambda: logged(host, *parts), f"{host.name} logs a line with {parts}")

    def count_when_served(self, host, key):
        """Adds one, and returns the number. Only a request that has not reached the app is repeated."""
        return self.wait(lambda: (result := count(host, key)) != "store_unreachable" and result, f"{key} is served")

    def role(self, server, name):
        """Creates a role that may use the tables, so that the server can tell its member from others. Returns its state.store."""
        server.sql(f"DROP ROLE IF EXISTS {name}; CREATE ROLE {name} LOGIN PASSWORD '{server.password}' IN ROLE ringside")
        passfile = self.folder / f"passfile-{name}"
        passfile.write_text(f"*:*:*:{name}:{server.password}\n", encoding="ascii")
        passfile.chmod(0o600)
        return f"postgres://{name}@127.0.0.1:{server.port}/postgres?passfile={passfile}"


class FileTest(StoreTest):
    def setUp(self):
        super().setUp()
        self.file = self.folder / "state.db"
        self.store = f"file:{self.file}"

    def connect(self, file=None):
        return contextlib.closing(sqlite3.connect(file or self.file, timeout=WAIT_SECONDS, isolation_level=None))

    def execute(self, statements):
        """Runs the statements in one transaction."""
        with self.connect() as store:
            store.executescript(f"BEGIN IMMEDIATE; {statements}; COMMIT")

    def select(self, query):
        """Returns the rows in the form of Postgres.sql()."""
        with self.connect() as store:
            return "\n".join("|".join(map(str, row)) for row in store.execute(query))

    def tables(self):
        return self.select("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY 1").split()


@needs_postgres
class ServerTest(StoreTest):
    """The tests of a class share one server. Each starts with an empty database."""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres(fsync=False))
        cls.store = cls.server.store()

    def setUp(self):
        self.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        super().setUp()

    def execute(self, statements):
        self.server.sql(statements)

    def select(self, query):
        return self.server.sql(query)

    def tables(self):
        return self.select("SELECT tablename FROM pg_tables WHERE tablename LIKE 'ringside%' ORDER BY 1").split()

    def sessions(self, condition="true"):
        """The number of members' connections for each role, as the server sees them."""
        rows = self.select(f"""SELECT usename, count(*) FROM pg_stat_activity
                               WHERE backend_type = 'client backend' AND application_name <> 'psql' AND {condition} GROUP BY 1""")
        return {role: int(number) for role, number in (row.split("|") for row in rows.splitlines())}
