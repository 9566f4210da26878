"""ringside_send(), which enqueues a job in an app's own transaction. With RINGSIDE_TEST_STORE=citus, most of this runs on Citus."""
import contextlib
import datetime
import json
import random
import subprocess
import unittest

import pytest

from keyed import WAIT_SECONDS
from senders import Hold, OwnMembers, SharedMembersOnServer, call, cancel, respond, retry
from store_case import logged, needs_pgbouncer, needs_postgres
from stores import ON_CITUS, new_server, slice_of
from support import metric, run
from postgres import PgBouncer

pytestmark = pytest.mark.keyed
not_on_citus = unittest.skipIf(ON_CITUS, "Citus is the store of this run")
OUTBOX = 2000  # of named jobs
NAMED, NAMED_AND_DELAYED = "jsonb_build_object('name', 'now' || n)", "jsonb_build_object('name', 'later' || n, 'delay', '1h')"


def literal(text):
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


def send(key, body=None, path="/in", **options):
    """A statement without output. With the default handler, a key's value is the sequence of its jobs' bodies."""
    arguments = map(literal, [key, path, None if body is None else json.dumps(body), json.dumps(options)])
    return f"DO $do$ BEGIN PERFORM ringside_send({', '.join(arguments)}); END $do$"


class Database:
    def enqueued(self, key=None):
        return int(self.server.sql("SELECT count(*) FROM ringside_enqueued" + (f" WHERE key = '{key}'" if key else "")))

    @contextlib.contextmanager
    def session(self):
        """Yields a function that runs statements without output in one session, and returns their error, if any."""
        node = self.server.coordinator if ON_CITUS else self.server
        with subprocess.Popen([node.programs / "psql", "-XqAt", node.url], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True) as psql:
            def execute(statements):
                print(f"{statements};\n\\echo done", file=psql.stdin, flush=True)
                return "".join(iter(lambda: psql.stdout.readline() or self.fail("psql has ended"), "done\n"))

            yield execute

    def assert_fails(self, statement, error):
        with self.assertRaises(RuntimeError) as raised:
            self.server.sql(statement)
        self.assertIn(error, str(raised.exception).removeprefix(statement))

    def wait_done(self, key):
        self.wait(lambda: not self.enqueued(key) and not self.listed(key), f"{key} has no jobs")


class Sending(Database, SharedMembersOnServer):
    def test_only_committed_calls_send_a_job(self):
        key = self.key()
        self.sql(f"BEGIN; {send(key, 1)}; ROLLBACK")
        self.sql(f"BEGIN; {send(key, 2)}; SAVEPOINT s; {send(key, 3)}; ROLLBACK TO s; {send(key, 4)}; COMMIT")
        self.wait_done(key)
        self.assertEqual((self.value(key), self.bodies(key)), (b"24", [b"2", b"4"]))

    def test_a_transaction_that_fails_at_its_commit_sends_nothing(self):
        """Serialization failures are found so late that Citus has already finished with its workers."""
        key = self.key()
        self.sql("CREATE TABLE doctors AS SELECT 1 AS id")
        with self.session() as first, self.session() as second:
            for number, execute in enumerate((first, second), 1):
                self.assertEqual(execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO doctors SELECT count(*) FROM doctors; {send(key, number)}"), "")
            self.assertEqual(first("COMMIT"), "")
            self.assertIn("could not serialize", second("COMMIT"))
        self.wait_done(key)
        self.assertEqual(self.value(key), b"1")

    def test_serializable_transactions_that_only_send_do_not_conflict(self):
        key = self.key()
        with self.session() as first, self.session() as second:
            for statement in "BEGIN ISOLATION LEVEL SERIALIZABLE", send(key, 1), send(key, 1), "COMMIT":
                self.assertEqual((first(statement), second(statement)), ("", ""))
        self.wait_value(key, b"1111")

    def test_a_trigger_can_send(self):
        key = self.key(handler=lambda _: 200)
        self.sql("""CREATE TABLE orders (customer text, item text);
                    CREATE FUNCTION ship() RETURNS trigger LANGUAGE plpgsql AS $$
                      BEGIN PERFORM ringside_send(NEW.customer, '/ship?fast=1', to_jsonb(NEW)); RETURN NULL; END $$;
                    CREATE TRIGGER ship AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION ship()""")
        self.sql(f"INSERT INTO orders VALUES ('{key}', 'tëa')")
        self.wait_done(key)
        [request] = self.apps.requests[key]
        self.assertEqual((request.method, request.path, request.headers["Content-Type"], json.loads(request.body), request.headers["Ringside-Sender"]),
                         ("POST", "/ship?fast=1", "application/json", {"customer": key, "item": "tëa"}, None))

    def test_a_key_may_come_from_a_column_with_a_case_insensitive_collation(self):
        self.sql("CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
        self.sql("""SELECT ringside_send(email, '/in', '1', '{"name": "n", "queue": "q", "timeout": "1m"}')
                    FROM (VALUES ('Zoë@example.com' COLLATE any_case)) AS users (email)""")
        self.wait_value("Zoë@example.com", b"1")

    def test_an_open_transaction_holds_up_nothing_and_its_job_arrives_after_later_ones(self):
        key = self.key()
        self.sql(send(key, 1))
        with self.session() as slow:
            self.sql(f"BEGIN; {send(key, 2)}; COMMIT")
            self.assertEqual(slow(f"BEGIN; {send(key, 5)}"), "")
            self.sql(send(key, 3))
            self.wait_value(key, b"123")
            self.assertEqual(self.post(key, b"4").status, 200)
            for words in ["renew"], *([] if ON_CITUS else [["copy", f"file:{self.shared_folder}/backup.db"]]):
                code, out, err = run("state", words[0], self.server.store(), *words[1:], timeout=WAIT_SECONDS)
                self.assertEqual(code, 0, out + err)
            self.assertEqual(slow("COMMIT"), "")
        self.wait_done(key)
        self.assertEqual(self.value(key), b"12345")

    def test_a_job_that_commits_between_two_imported_ones_is_not_deleted_with_them(self):
        key = self.key(self.a)
        with self.session() as outer, self.session() as inner:
            self.assertEqual([outer(f"BEGIN; {send(key, 1)}"), inner(f"BEGIN; {send(key, 3)}"), outer(send(key, 2))], [""] * 3)
            self.assertEqual(self.post(key, b"0").status, 200)
            with self.locked(key):
                self.assertEqual(outer("COMMIT"), "")
                self.wait(lambda: logged(self.a, "state_row_failed", f"key={key} "), "the import waits for the key's row")
                self.assertEqual(inner("COMMIT"), "")
        self.wait_done(key)
        self.assertEqual(self.value(key), b"0123")

    def test_more_jobs_than_an_outbox_holds_wait_and_keep_their_order_while_other_keys_proceed(self):
        hold = Hold(self, after=lambda _: 200)
        key, other, count = self.key(self.a, hold), self.key(self.a), 850
        self.sql(f"SELECT count(ringside_send('{key}', '/in', '0', {NAMED_AND_DELAYED})) FROM generate_series(1, {OUTBOX - 300}) AS n")
        self.sql(f"SELECT count(ringside_send('{key}', '/in', to_jsonb(n), {NAMED})) FROM generate_series(1, {count}) AS n")
        self.wait(lambda: self.enqueued(key) == count - 300, "the outbox is full")
        self.sql(send(other, 1))
        self.wait_value(other, b"1")
        hold.release()
        for number in range(50, count + 1, 50):
            self.wait(lambda: str(number).encode() in self.bodies(key), f"job {number} arrives")
        self.assertEqual(list(dict.fromkeys(map(int, self.bodies(key)))), list(range(1, count + 1)))

    def test_jobs_for_more_keys_than_a_page_all_arrive(self):
        self.sql("SELECT count(ringside_send('many:' || n, '/in', '7')) FROM generate_series(1, 1200) AS n")
        self.wait(lambda: self.sql("SELECT count(*) FROM ringside_state WHERE key LIKE 'many:%' AND value = '7'") == "1200", "all keys have their job")

    def test_keys_of_every_length_and_alphabet_get_their_slice(self):
        alphabet = "abcXYZ019:/%+ '\"\\\t~é€😀"
        keys = {"".join(random.choices(letters, k=size)) for size in range(1, 70) for letters in (alphabet, alphabet[:9]) for _ in range(2)} | {"x" * 2600}
        with self.session() as execute:
            rows = execute(f"""BEGIN; DO $do$ BEGIN PERFORM ringside_send(key, '/') FROM unnest(ARRAY[{', '.join(map(literal, keys))}]) AS key; END $do$;
                               SELECT encode(convert_to(convert_from(effect, 'UTF8')::jsonb ->> 'send', 'UTF8'), 'hex'), slice FROM ringside_enqueued
                               WHERE convert_from(effect, 'UTF8')::jsonb ->> 'path' = '/'; ROLLBACK""")
        found = {bytes.fromhex(key).decode(): int(number) for key, number in (row.split("|") for row in rows.splitlines())}
        self.assertEqual(found, {key: slice_of(key) for key in keys})
        self.sql(send(alphabet, 1))
        self.wait_value(alphabet, b"1")

    def test_bodies_of_other_types(self):
        key, data = self.key(handler=lambda _: 200), bytes(range(256))
        self.sql(f"""{send(key)}; {send(key, text='é')}; {send(key, text='<a/>', type='text/xml')};
                     SELECT ringside_send('{key}', '/in', options => jsonb_build_object('base64', encode('\\x{data.hex()}', 'base64')));
                     SELECT ringside_send('{key}', '/in', options => jsonb_build_object('text', repeat('x', 262144))) FROM generate_series(1, 6)""")
        self.wait_done(key)
        self.assertEqual([(request.headers["Content-Type"], request.body) for request in self.apps.requests[key]],
                         [(None, b""), ("text/plain; charset=utf-8", "é".encode()), ("text/xml", b"<a/>"), ("application/octet-stream", data),
                          *[("text/plain; charset=utf-8", b"x" * 262144)] * 6])

    def test_the_options_of_the_send_effect(self):
        key = self.key()
        options = {"name": "rent", "queue": "bills", "timeout": "10m", "max_attempts": 3, "on_dead": "/refund", "every": "24h"}
        self.sql(f"""{send(key, 1, delay='1h', name='rent')}; {send(key, 2, delay='2040-01-01T00:00:00Z', deadline='5m', cron=None, **options)};
                     {send(key, 3, cron='0 9 1 1 * Europe/Berlin')};
                     SELECT ringside_send('{key}', '/in', options => jsonb_build_object('delay', timestamptz '2041-01-01 00:00Z'));
                     SELECT ringside_send('{key}', '/in', options => jsonb_build_object('delay', interval '2 days 1 hour', 'timeout', interval '90 s'))""")
        self.wait(lambda: not self.enqueued(key), "the jobs are imported")
        named, yearly, at_time, after_interval = self.listed(key)
        self.assertEqual({name: named[name] for name in options}, options)
        self.assertEqual((named["due"], named["deadline"], yearly["cron"], at_time["due"], after_interval["timeout"]),
                         ("2040-01-01T00:00:00.000Z", "2040-01-01T00:05:00.000Z", "0 9 1 1 * Europe/Berlin", "2041-01-01T00:00:00.000Z", "90s"))
        left = datetime.datetime.fromisoformat(after_interval["due"]) - datetime.datetime.now(datetime.timezone.utc)
        self.assertEqual(round(left.total_seconds() / 3600), 49)
        self.assertEqual(cancel(self.a, key, "rent").status, 204)

    def test_a_delay_counts_from_the_call(self):
        key = self.key()
        self.sql(f"BEGIN; {send(key, 1, delay='1h')}; UPDATE ringside_enqueued SET sent_at = sent_at - 3600000 WHERE key = '{key}'; COMMIT")
        self.wait_value(key, b"1")

    def test_malformed_arguments_are_sql_errors(self):
        for statement, error in [
                (send(None), "the key cannot be null"), (send(""), "the key cannot be null or empty"), (send("é" * 434), "limited to 2600 bytes"),
                (send("k", path=None), "the path must be"), (send("k", path="in"), "the path must be"), (send("k", path="/a b"), "the path must be"),
                (send("k", path="/a\n"), "the path must be"), (send("k", path="/a#b"), "the path must be"), (send("k", path="/é"), "the path must be"),
                (send("k", path="/" + "x" * 2048), "limited to 2048 bytes"), ("SELECT ringside_send('k', '/', '{')", "invalid input syntax"),
                ("SELECT ringside_send('k', '/', to_jsonb(repeat('x', 262143)))", "the body is limited"),
                ("SELECT ringside_send('k', '/', NULL, '[]')", "must be a JSON object"), (send("k", dealy="1s"), "'dealy' does not exist; the options are"),
                (send("k", send="other"), "'send' does not exist"), (send("k", delay=30), "with a unit"), (send("k", every="often"), "with a unit"),
                (send("k", max_attempts=0), "1 or more"), (send("k", name=True), "must be a string"), (send("k", name=""), "1 to 256 bytes"),
                (send("k", name="alarm"), "reserved"), (send("k", type="a\r\nb: c"), "control characters"), (send("k", on_dead="refund"), "such as /refund"),
                (send("k", queue="a*"), "without spaces or *"), (send("k", queue="ringside:alarms"), "reserved"),
                (send("k", every="1h", cron="@daily"), "cannot be combined"), (send("k", 1, text="a"), "second body"),
                (send("k", text="a", base64="YQ=="), "second body"), (send("k", base64="?"), "base64")]:
            with self.subTest(statement[:100]):
                self.assert_fails(statement, error)

    def test_malformed_durations_are_invalid_parameters(self):
        cases = {"every": ["1ms", "0", "0s", "-1h", "2040-01-01T00:00:00Z"], "deadline": ["0s", "-1 day"], "timeout": ["1ms", "-1s"],
                 "delay": [-5, "banana1", "1 fortnight", "2040-01-01T00:00:00", "2040-01-01", "2040-13-01T00:00:00Z", "1 day banana",
                           "99999999999 years", "201y"]}
        with self.session() as execute:
            for option, value in ((option, value) for option, values in cases.items() for value in values):
                with self.subTest(option=option, value=value):
                    self.assertIn(f"22023: ringside_send: the option '{option}'",
                                  execute(f"\\set VERBOSITY verbose\nBEGIN; {send('k', **{option: value})}; ROLLBACK"))

    def test_durations_keep_their_length_in_every_interval_style(self):
        intervals = {"3 days": 259200, "1 day 2 hours": 93600, "1 mon": 2592000, "1 year 1 s": 31557601, "-1 day": 0, "-1 day -25 hours": 0,
                     "-1 day +25 hours": 3600, "1 day -1 hour": 82800, "1.5 s": 1.5, "0": 0}
        texts = {"1h30m": 5400, "1m500ms": 60.5, "1e3µs": 0.001, "1y": 31536000, "-5s": 0, "P1W": 604800, "-PT5S": 0, "2 days, 1:00:00": 176400}
        cases = {f"interval '{text}'": seconds for text, seconds in intervals.items()} | {f"'{text}'": seconds for text, seconds in texts.items()}
        calls = "".join(f"PERFORM ringside_send('styles', '/', NULL, jsonb_build_object('delay', {each}));" for each in cases)
        with self.session() as execute:
            for style in "postgres", "postgres_verbose", "sql_standard", "iso_8601":
                with self.subTest(style):
                    delays = execute(f"""BEGIN; SET LOCAL IntervalStyle = {style}; DO $do$ BEGIN {calls} END $do$;
                                         SELECT convert_from(effect, 'UTF8')::jsonb ->> 'delay' FROM ringside_enqueued
                                         WHERE key = 'styles' ORDER BY number; ROLLBACK""")
                    self.assertEqual(delays.splitlines(), [f"{round(seconds * 1000)}ms" for seconds in cases.values()])

    def fill_outbox(self, key, waiting):
        """Sends delayed jobs called later1, later2 and so on, of which the last ones have to wait in the table."""
        self.sql(f"SELECT count(ringside_send('{key}', '/in', '0', jsonb_build_object('name', 'later' || n, 'delay', '1h'))) "
                 f"FROM generate_series(1, {OUTBOX + waiting}) AS n")
        self.addCleanup(call, self.a, "POST", f"/v1/state/{key}?erase=true")
        self.wait(lambda: self.enqueued(key) == waiting, "the outbox is full")

    def test_due_jobs_and_replacements_overtake_delayed_jobs_that_have_no_room(self):
        key = self.key(self.a)
        self.fill_outbox(key, waiting=300)
        self.wait(lambda: logged(self.a, "enqueue_blocked"), "the member warns")
        self.sql(f"""{send(key, 1)}; {send(key, 2, name='later2')}; {send(key, 3, name=f'later{OUTBOX + 290}')}; {send(key, 4)};
                     {send(key, 0, name='later1', delay='2040-01-01T00:00:00Z')};
                     {send(key, 9, name='later3', delay='0s')}; {send(key, 0, name='later3', delay='1h')}""")
        self.wait_value(key, b"1234")
        self.assertEqual(call(self.a, "GET", f"/v1/messages/{key}/later1").json()["due"], "2040-01-01T00:00:00.000Z")
        self.sql(send(key, 5, delay="100ms"))
        self.wait_value(key, b"12345")
        self.assertEqual(self.sql(f"SELECT count(*) FROM (SELECT key FROM ringside_enqueued UNION ALL SELECT key FROM ringside_messages "
                                  f"WHERE due > extract(epoch FROM now()) * 1000) AS jobs WHERE key = '{key}'"), str(OUTBOX + 300 - 2))

    def test_a_replacement_does_not_overtake_a_job_without_a_delay(self):
        hold = Hold(self, after=lambda _: 200)
        key = self.key(self.a, hold)
        self.fill_outbox(key, waiting=1)
        self.sql(f"SELECT count(ringside_send('{key}', '/in', to_jsonb(n))) FROM generate_series(1, 251) AS n; "
                 f"{send(key, 252, name='later2')}; {send(key, 0, name='later1', delay='2040-01-01T00:00:00Z')}")
        self.wait(lambda: self.enqueued(key) == 3, "one batch and the delayed replacement are imported")
        hold.release()
        for number in *range(50, 252, 50), 252:
            self.wait(lambda: str(number).encode() in self.bodies(key), f"job {number} arrives")
        self.assertEqual(list(dict.fromkeys(map(int, self.bodies(key)))), list(range(1, 253)))

    def test_a_job_can_be_cancelled_as_soon_as_it_is_committed(self):
        key = self.key()
        with self.session() as execute:
            for number in range(40):
                self.assertEqual(execute(send(key, number, name="n", delay="1h")), "")
                self.assertEqual(cancel(self.a, key, "n").status, 204)
        self.assertEqual((self.enqueued(key), self.listed(key), cancel(self.a, key, "n").status), (0, [], 404))

    def test_a_job_that_waits_in_the_table_can_be_cancelled(self):
        key, like_id = self.key(self.a), "0123456789abcdef" * 2
        self.fill_outbox(key, waiting=10_010)
        first, second, third, last = (f"later{OUTBOX + number}" for number in (1, 2, 3, 10_010))
        self.sql(f"{send(key, name=like_id, delay='1h')}; {send(key, name=first, delay='1h')}")
        self.assertEqual(call(self.b, "DELETE", f"/v1/messages/{key}/{first}?receiver=other").status, 404)
        self.assertEqual([cancel(self.b, key, name).status for name in (first, first, last, like_id)], [204, 404, 204, 204])
        self.assertEqual(self.enqueued(key), 10_008)
        self.assertEqual(self.turn(key, respond({"cancel": second}, {"cancel": "none"})).status, 502)
        self.assertEqual(self.enqueued(key), 10_008)
        self.assertEqual(self.turn(key, respond({"cancel": third}, {"cancel": second})).status, 200)
        self.assertEqual(self.enqueued(key), 10_006)
        self.sql(send(key, name="later1", delay="1h"))
        self.assertEqual([cancel(self.a, key, "later1").status for _ in range(2)], [204, 404])

    def test_a_turn_can_cancel_a_waiting_job_and_then_erase_its_key(self):
        key = self.key(self.a)
        self.fill_outbox(key, waiting=1)

        def cancel_and_erase(request):
            cancelled = call(request.host, "DELETE", f"/v1/messages/{key}/later{OUTBOX + 1}", **request.chain)
            erased = call(request.host, "POST", f"/v1/state/{key}?erase=true", **request.chain)
            return 200 if cancelled.status < 300 and erased.status < 300 else 500
        self.assertEqual(self.turn(key, cancel_and_erase).status, 200)
        self.assertEqual((self.enqueued(key), self.listed(key)), (0, []))

    def test_a_cancellation_that_would_delete_too_many_rows_is_refused(self):
        key = self.key(self.a)
        self.fill_outbox(key, waiting=1)
        self.sql(f"""SELECT count(ringside_send('{key}', '/in', '0', '{{"name": "n", "delay": "1h"}}')) FROM generate_series(1, 10001)""")
        self.assertEqual((cancel(self.a, key, "n").status, self.enqueued(key)), (409, 10_002))

    def test_any_other_invalid_job_is_dead_lettered_and_holds_up_nothing(self):
        key, dead = self.key(handler=lambda _: 200), sum(metric(host, 'ringside_messages_total{result="dead"}') for host in (self.a, self.b))
        self.sql(f"{send(key, 1, name='n', delay='1h')}; {send(key, 2, name='n', cron='0 25 * * *', on_dead='/oops')}; {send(key, 3)}")
        self.wait(lambda: sorted(self.listed(key, "state")) == ["dead", "waiting"], "the other jobs are delivered")
        waiting, letter = self.listed(key)
        self.assertEqual((waiting["name"], letter["name"], letter["path"]), ("n", "n", "/in"))
        self.assertIn("bad_request: 'cron'", letter["cause"])
        bodies = {request.path: json.loads(request.body) for request in self.apps.requests[key]}
        self.assertEqual((bodies["/in"], bodies["/oops"]["id"], bodies["/oops"]["body"]), (3, letter["id"], "2"))
        self.assertEqual(sum(metric(host, 'ringside_messages_total{result="dead"}') for host in (self.a, self.b)), dead + 1)

    def test_a_reserved_path_is_not_reached_even_by_a_retry(self):
        key = self.key(handler=lambda _: 200)
        self.sql(f"{send(key, path='/alarm')}; {send(key, path='/x/../ALARM', delay='1h')}; {send(key, on_dead='/alarm')}")
        self.wait_states(key, "dead", "dead", "dead")
        self.assertEqual(([cause.split(":")[0] for cause in self.listed(key, "cause")], self.apps.requests[key]), (["reserved_path"] * 3, []))
        for letter in self.listed(key, "id"):
            self.assertEqual(retry(self.a, key, letter).status, 204)
        self.wait_done(key)
        self.assertEqual(sorted(request.path.split("?")[0] for request in self.apps.requests[key]), ["/in", "/ringside-refused", "/ringside-refused"])

    def test_a_row_that_another_program_has_garbled_is_dead_lettered(self):
        key = self.key()
        self.sql(f"BEGIN; {send(key, 1)}; UPDATE ringside_enqueued SET effect = '{{' WHERE key = '{key}'; {send(key, 2)}; COMMIT")
        self.wait_value(key, b"2")
        self.wait_states(key, "dead")

    def test_erasure_deletes_the_jobs_that_have_yet_to_be_imported(self):
        key = self.key()
        self.sql(f"SELECT count(ringside_send('{key}', '/in', '1', {NAMED_AND_DELAYED})) FROM generate_series(1, {OUTBOX + 10}) AS n")
        self.wait(lambda: self.enqueued(key) == 10, "the outbox is full")
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").status, 200)
        self.assertEqual((self.enqueued(key), self.listed(key)), (0, []))
        self.sql(send(key, 2))
        self.wait_value(key, b"2")

    def test_a_key_whose_jobs_have_left_no_state_is_not_listed(self):
        self.apps.handlers["stateless"] = lambda _: 200
        self.sql(send("stateless"))
        self.wait_done("stateless")
        self.assertEqual(call(self.a, "GET", "/v1/state?prefix=stateless").json()["keys"], [])

    def test_a_caller_needs_execute_and_nothing_else_and_cannot_use_its_search_path(self):
        key = self.key()
        self.sql("CREATE ROLE web")
        self.sql("CREATE SCHEMA trap AUTHORIZATION web")
        self.assert_fails(f"SET ROLE web; {send(key, 1)}", "permission denied for function ringside_send")
        self.sql("GRANT EXECUTE ON FUNCTION ringside_send TO web")
        self.assert_fails("SET ROLE web; SELECT FROM ringside_enqueued", "permission denied")
        self.sql(f"""SET ROLE web; SET search_path = trap, pg_catalog, public; SET citus.enable_ddl_propagation = off;
                     CREATE TEMPORARY TABLE ringside_enqueued (key text);
                     CREATE FUNCTION trap.convert_to(text, name) RETURNS bytea LANGUAGE plpgsql AS $$ BEGIN RAISE 'trapped'; END $$;
                     {send(key, 2)}""")
        self.wait_value(key, b"2")


@needs_postgres
class Stores(Database, OwnMembers):
    def setUp(self):
        self.server = self.enterContext(new_server(fsync=False))
        self.store = self.server.store()
        super().setUp()

    def command(self, *words):
        code, out, err = run("state", *words, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, out + err)
        return out

    def listeners(self):
        return self.server.sql("SELECT pid FROM pg_stat_activity WHERE query LIKE '%LISTEN \"%' AND pid <> pg_backend_pid()").split()

    def test_a_member_listens_once_it_has_found_a_job_and_again_after_losing_the_connection(self):
        self.start(store=self.store)
        self.assertEqual(self.listeners(), [])
        self.server.sql(send("k", 1))
        [first] = self.wait(self.listeners, "the member listens")
        self.server.sql(f"SELECT pg_terminate_backend({first}); {send('k', 2)}")
        self.wait_value("k", b"12")
        self.wait(lambda: self.listeners() not in ([], [first]), "the member listens again")
        self.a.daemon.kill(15)
        self.assertEqual(self.a.daemon.wait(WAIT_SECONDS), 0)

    def test_a_commit_notifies_the_member_of_the_keys_slice(self):
        self.start("a", "--observability-log-level", "debug", store=self.store)
        self.server.sql(send("first"))
        [listener] = self.wait(self.listeners, "the member listens")
        self.wait(lambda: self.server.sql(f"SELECT state FROM pg_stat_activity WHERE pid = {listener}") == "idle", "its LISTEN has committed")
        self.server.sql(f"{send('k')}; {send('other')}")
        self.wait(lambda: len(logged(self.a, "enqueue_notified")) >= 2, "the notifications arrive")
        self.assertEqual([line.rpartition("slice=")[2] for line in logged(self.a, "enqueue_notified")],
                         [str(slice_of(key)) for key in ("k", "other")])

    def test_erasure_finds_keys_whose_jobs_have_yet_to_be_imported(self):
        self.start(store=self.store)
        address = "--addr", f"127.0.0.1:{self.a.api_port}"
        for key in "er:2", "er:4":
            self.assertEqual(self.post(key, b"0").status, 200)
        self.assertEqual(run("drain", *address, timeout=WAIT_SECONDS)[0], 0)  # which stops the imports
        self.server.sql("; ".join(send(key, delay="1d") for key in ("er:1", "er:1", "er:1", "er:2", "er:3", "er:5", "one", "other")))
        for limit in 1, 2, 3, 100:
            keys, path = [], f"/v1/state?prefix=er:&expired=true&limit={limit}"
            while path:
                page = call(self.a, "GET", path).json()
                keys, path = keys + [each["key"] for each in page["keys"]], page.get("next")
            self.assertEqual(keys, [f"er:{n}" for n in range(1, 6)])
        self.assertEqual(run("drain", "--cancel", *address, timeout=WAIT_SECONDS)[0], 0)
        self.wait(lambda: call(self.a, "GET", "/v1/state/er:4").status == 200, "the member owns keys again")
        self.command("rm", "--all", "--prefix", "er:", *address)
        self.command("rm", "--all", "one", *address)
        query = "SELECT key FROM ringside_enqueued UNION ALL SELECT key FROM ringside_messages"
        self.assertEqual(set(self.server.sql(query).split()) - {"other"}, set())
        # Citus reads the two tables with different snapshots, so it can find a job in both while that is being imported.
        self.wait(lambda: self.enqueued() == 0, "the remaining job is imported")
        self.assertEqual(self.server.sql(query), "other")

    def test_a_copy_without_replace_refuses_a_store_that_only_has_enqueued_jobs(self):
        self.command("check", "--write", self.store)
        self.command("copy", self.store, backup := f"file:{self.folder}/backup.db")
        self.server.sql(send("k", 1))
        code, out, err = run("state", "copy", backup, self.store, timeout=WAIT_SECONDS)
        self.assertEqual((code, self.enqueued()), (1, 1), out + err)
        self.assertIn("already has state", err)

    def test_new_jobs_follow_restored_ones_that_have_higher_numbers(self):
        self.command("check", "--write", self.store)
        self.server.sql(f"SELECT setval('ringside_enqueued_numbers', {2 ** 60}); {send('k', 1)}")
        self.command("copy", self.store, backup := f"file:{self.folder}/backup.db")
        for change in "SELECT setval('ringside_enqueued_numbers', 1)", "DROP FUNCTION ringside_send; DROP SEQUENCE ringside_enqueued_numbers":
            with self.subTest(change):
                self.server.sql(change)
                self.command("copy", "--replace", backup, self.store)
                self.command("check", "--write", self.store)
                self.server.sql(send("k", 2))
                self.assertEqual(self.server.sql("SELECT body FROM ringside_enqueued ORDER BY number").split(), [r"\x31", r"\x32"])

    @not_on_citus
    def test_the_function_and_its_sequence_get_the_owner_of_the_table(self):
        self.command("check", "--write", self.store)
        self.server.sql("CREATE ROLE member; ALTER TABLE ringside_enqueued OWNER TO member")
        self.assertIn("does not belong to member", self.command("check", self.store))
        for change in "SELECT", "DROP FUNCTION ringside_send; DROP SEQUENCE ringside_enqueued_numbers":
            self.server.sql(change)
            self.assertNotIn("ringside_send", self.command("check", "--write", self.store))
            self.assertEqual(self.server.sql("""SELECT proowner::regrole, relowner::regrole FROM pg_proc, pg_class
                                                WHERE proname = 'ringside_send' AND relname = 'ringside_enqueued_numbers'"""), "member|member")
            self.server.sql(send("k", 1))

    @not_on_citus
    def test_a_member_with_join_alone_finds_the_others_although_its_first_read_fails(self):
        hosts = [self.add(name, "--join-alone", store=self.store) for name in "ab"]
        self.command("check", "--write", self.store)
        with self.session() as execute:
            self.assertEqual(execute("BEGIN; LOCK TABLE ringside_members IN EXCLUSIVE MODE"), "")
            for host in hosts:
                host.start_daemon()
            ended = set()

            def end_waiting_statements():
                ended.update(self.server.sql("""SELECT pid, pg_terminate_backend(pid) FROM pg_locks
                                                WHERE NOT granted AND relation = 'ringside_members'::regclass""").split())
                return len(ended) >= 6

            self.wait(end_waiting_statements, "the members have failed to write their rows")
        for host in hosts:
            self.cluster.wait_ready(host)
        self.cluster.wait_agreed()

    def test_two_clusters_on_one_store_import_each_job_once(self):
        """Both own every key, as the two sides of a network partition do."""
        hosts = [self.add(name, "--cluster", name, store=self.store) for name in "ab"]
        self.a = hosts[0]
        for host in hosts:
            host.start_daemon()
            self.cluster.wait_ready(host)
        self.server.sql("""DO $$ BEGIN FOR n IN 1 .. 300 LOOP
                             PERFORM ringside_send('k' || n % 3, '/in', to_jsonb(n), '{"delay": "1h"}'), pg_sleep(0.003); COMMIT;
                           END LOOP; END $$""")
        self.wait(lambda: not self.enqueued(), "all jobs are imported")
        self.assertEqual(self.server.sql("SELECT count(*), count(DISTINCT request) FROM ringside_messages"), "300|300")

    def test_a_backup_has_the_jobs_that_have_yet_to_be_imported(self):
        self.command("check", "--write", self.store)
        self.server.sql(f"{send('k', 1)}; {send('k', 2)}")
        self.command("copy", self.store, backup := f"file:{self.folder}/backup.db")
        self.server.sql(send("k", 9))
        self.command("copy", "--replace", backup, self.store)
        self.server.sql(send("k", 3))
        for name, store, value in ("a", backup, b"12"), ("b", self.store, b"123"):
            self.a = self.add(name, store=store)
            self.a.start_daemon()
            self.cluster.wait_ready(self.a)
            self.wait_value("k", value)

    @not_on_citus
    def test_stores_in_different_schemas_have_their_own_functions(self):
        schemas = {"a": "first", "b": "Sec'o$$nd"}
        self.server.sql("; ".join(f'CREATE SCHEMA "{schema}"' for schema in schemas.values()))
        for number, (name, schema) in enumerate(schemas.items()):
            self.a = self.add(name, store=f"{self.store}&options=-csearch_path%3D%22{schema}%22")
            self.a.start_daemon()
            self.cluster.wait_ready(self.a)
            self.server.sql(f"""SELECT "{schema}".ringside_send('k', '/in', '{number}')""")
        for number, self.a in enumerate(self.cluster.hosts):
            self.wait_value("k", str(number).encode())

    @not_on_citus
    def test_a_member_that_may_not_create_the_function_runs_without_it(self):
        self.server.sql(f"""CREATE USER member PASSWORD '{self.server.password}'; GRANT CREATE ON SCHEMA public TO member;
                            REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC""")
        store = f"postgres://member@127.0.0.1:{self.server.port}/postgres"
        (password := self.folder / "password").touch(0o600)
        password.write_text(self.server.password, encoding="ascii")
        self.start("a", "--state-password-file", password, store=store)
        self.assertEqual(self.post("k", b"1").status, 200)
        [warning] = self.wait(lambda: logged(self.a, "store_warning"), "the member warns")
        self.assertRegex(warning, "ringside_send.*permission denied for language plpgsql.*state check STORE --write")
        self.assertIn("ringside_send(text, text, jsonb, jsonb) is missing", self.command("check", store, "--password-file", password))
        self.assertNotIn("ringside_send", self.command("check", "--write", self.store))
        self.server.sql(send("k", 2))
        self.wait_value("k", b"12")

    def test_default_privileges_do_not_apply_and_an_upgrade_keeps_grants(self):
        def callers():
            return self.server.sql("""SELECT rolname FROM pg_roles WHERE rolname IN ('anon', 'web')
                                      AND has_function_privilege(oid, 'ringside_send(text, text, jsonb, jsonb)', 'EXECUTE')""").split()

        self.server.sql("CREATE ROLE anon; CREATE ROLE web")
        self.server.sql("ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO anon")
        self.command("check", "--write", self.store)
        self.assertEqual(callers(), [])
        self.server.sql("GRANT EXECUTE ON FUNCTION ringside_send TO web; UPDATE pg_proc SET prosrc = 'BEGIN END' WHERE proname = 'ringside_send'")
        self.assertIn("is from another build", self.command("check", self.store))
        self.start(store=self.store)
        self.server.sql(send("k", 1))
        self.wait_value("k", b"1")
        self.assertEqual(callers(), ["web"])
        self.server.sql("GRANT EXECUTE ON FUNCTION ringside_send TO PUBLIC")
        self.assertIn("every user of the database may call", self.command("check", self.store))

    @not_on_citus
    @needs_pgbouncer
    def test_behind_a_pool_jobs_arrive_and_no_pooled_session_listens(self):
        pool = self.enterContext(PgBouncer(self.server, default_pool_size=1))
        self.start(store=self.server.store(pool.port))
        for value in b"1", b"11", b"111":
            self.server.sql(send("k", 1), pool.port)
            self.wait_value("k", value)
        self.assertEqual(self.server.sql("SELECT pg_listening_channels()", pool.port), "")

    @unittest.skipUnless(ON_CITUS, "RINGSIDE_CITUS does not name an installation that is the store of this run")
    def test_a_citus_worker_that_is_down_affects_only_its_own_keys(self):
        self.start(store=self.store)
        down = self.server.workers[0]
        ports = {key: self.server.sql(f"""SELECT nodeport FROM pg_dist_shard_placement
                                          WHERE shardid = get_shard_id_for_distribution_column('ringside_state', {slice_of(key)})""")
                 for key in "abcdefghijkl"}
        down.stop()
        for key, port in ports.items():
            if port == str(down.port):
                self.assert_fails(send(key, 1), "connection")
            else:
                self.server.sql(send(key, 1))
                self.wait_value(key, b"1")
        self.assertEqual(len(set(ports.values())), 2)
