"""Shared by the tests of items: a client of /v1/items, turns that a test holds open, and members on each store."""
import base64
import json
import unittest
from urllib.parse import quote, urlencode

from keyed import WAIT_SECONDS
from senders import PATIENT, Hold, OwnMembers, append, call, respond
from store_case import needs_postgres
from stores import ON_CITUS, drop_tables, new_server, store_of
from support import route

MIB = 2**20
TURN_CHANGES = 10_000  # the most changes in one turn or one call
COMMIT_DELETES = 1000  # the most rows that a commit deletes for its ranges. A tombstone hides the rest
not_on_citus = unittest.skipIf(ON_CITUS, "Citus is the store of this run")


def put(name, text="x"):
    return {"put": name, "text": text}


def delete_range(**bounds):
    return {"delete_range": bounds}


def numbered(count, prefix="n"):
    return [f"{prefix}{number:07}" for number in range(count)]


def content_of(entry):
    """Returns the text of a page's entry, or its bytes if it isn't text."""
    return entry["text"] if "text" in entry else base64.b64decode(entry["base64"])


def erase(host, key):
    return call(host, "POST", f"/v1/state/{quote(key, safe='')}?erase=true")


class Items:
    """The items of one key, through one member. With a turn's `chain`, the calls join that turn.

    one() and all() return the response, whatever its status. The other methods fail the test unless the call succeeds."""

    def __init__(self, host, key, chain=None):
        self.host, self.key, self.chain, self.path = host, key, chain or {}, f"/v1/items/{quote(key, safe='')}"

    def one(self, method, name, body=None, **headers):
        return call(self.host, method, f"{self.path}/{quote(name)}", body, **headers, **self.chain)

    def all(self, method="GET", body=None, **query):
        query = urlencode({name: "true" if value is True else value for name, value in query.items()}, doseq=True, quote_via=quote)
        return call(self.host, method, self.path + (query and f"?{query}"), body, **self.chain)

    def change(self, *effects):
        answer = self.all("POST", json.dumps(effects))
        assert answer.status == (202 if self.chain else 204), (answer.status, answer.body)

    def fill(self, names, text="x"):
        for first in range(0, len(names), TURN_CHANGES):
            self.change(*(put(name, text) for name in names[first:first + TURN_CHANGES]))

    def read(self, **query):
        answer = self.all(**query)
        assert answer.status == 200, (answer.status, answer.body)
        return answer.json()

    def get(self, name):
        """Returns the item's bytes, or None if it doesn't exist."""
        answer = self.one("GET", name)
        assert (answer.status, answer["Ringside-Error"]) in ((200, None), (404, "not_found")), (answer.status, answer.body)
        return answer.body if answer.status == 200 else None

    def pages(self, **query):
        """Follows `next` to the end, and returns the entries of each page."""
        pages = [self.read(**query)]
        while pages[-1]["next"]:
            assert pages[-1]["items"], "a page with `next` is empty"
            answer = call(self.host, "GET", pages[-1]["next"], **self.chain)
            assert answer.status == 200, (answer.status, answer.body)
            pages.append(answer.json())
        return [page["items"] for page in pages]

    def names(self, **query):
        return [entry["name"] for page in self.pages(**{"limit": 1000, "names_only": True} | query) for entry in page]

    def contents(self, **query):
        return {entry["name"]: content_of(entry) for page in self.pages(**{"limit": 1000} | query) for entry in page}

    def count(self, **query):
        return self.read(count=True, **query)["count"]


class OpenTurn:
    """A request that stays at the app until the test responds. `items` makes calls in its turn."""

    def __init__(self, test, key, method="POST"):
        former, self.hold = test.apps.handlers.get(key, append), Hold(test)
        test.apps.handlers[key] = self.hold
        self.response = test.in_background(call, test.a, method, route(key))
        self.request = self.hold.arrived()
        test.apps.handlers[key] = former
        self.items = Items(self.request.host, key, self.request.chain)

    def respond(self, *effects, **options):
        self.hold.after = respond(*effects, **options)
        self.hold.release()

    def end(self, *effects, **options):
        """Responds, and returns the response that the client gets."""
        self.respond(*effects, **options)
        return self.response.result(WAIT_SECONDS)


class ItemSteps:
    """For a test case with the methods of senders.Steps."""

    def new_items(self, names=(), text="x"):
        """Returns the items of a new key."""
        items = Items(self.a, self.key())
        items.fill(names, text)
        return items

    def rows(self, key):
        """Returns how many item rows and range tombstones the store has for the key."""
        return tuple(int(self.sql(f"SELECT count(*) FROM {table} WHERE key = '{key}'")) for table in ("ringside_items", "ringside_deleted_ranges"))

    def assert_refused(self, answer, status, code, *words):
        self.assertEqual((answer.status, answer["Ringside-Error"]), (status, code), answer.body[:1000])
        for word in words:
            self.assertIn(word, answer.body.decode())


class OwnStore(ItemSteps, OwnMembers):
    """Each test has an empty store, and starts its own members."""

    def begin(self, *flags, names="a"):
        return self.start(names, *PATIENT, *flags, store=self.store)

    def crash(self, *statements):
        """Kills the member, runs the SQL statements, and starts the member again. A member sweeps the store when it starts."""
        self.a.kill()
        for statement in statements:
            self.sql(statement)
        self.restart(self.a)


@not_on_citus
class OwnFile(OwnStore):
    def setUp(self):
        super().setUp()
        self.store = store_of(self.folder)


@needs_postgres
class OwnDatabase(OwnStore):
    """PostgreSQL, or Citus with RINGSIDE_TEST_STORE=citus."""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(new_server(fsync=False))

    def setUp(self):
        drop_tables(self.server)
        super().setUp()
        self.store = self.server.store()

    def sql(self, statement):
        return self.server.sql(statement)
