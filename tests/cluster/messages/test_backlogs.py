"""Backlogs that are longer than an outbox keeps in memory, and ordered messages that share their commits."""
import concurrent.futures
import json
import re
import signal
import threading

import pytest

from keyed import WAIT_SECONDS, state
from senders import LOCK, PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, cancel, outcome, retry, send
from store_case import needs_postgres
from support import metric, sanitized, wait_until
from postgres import Postgres

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
RESIDENT, UNCONFIRMED = 128, 32  # for one receiver


def post_effects(effects):
    """Returns a handler that adds these effects to its turn."""
    return lambda request: call(request.host, "POST", "/v1/effects", json.dumps(effects).encode(), **request.chain).status


def numbers(receiver, count, first=0, **options):
    return [{"send": receiver, "path": "/in", "text": str(number), **options} for number in range(first, first + count)]


def count_in_order(request):
    """The key's value is the number of the next message. Any other one is dead-lettered."""
    expected = int(request.value or 0)
    return (200, {"Ringside-State": expected + 1}) if int(request.body) == expected else 409


class Steps:
    def send_all(self, key, effects):
        answer = self.turn(key, post_effects(effects))
        self.assertEqual(answer.status, 202, answer.body)

    def stored(self, key, condition="1 = 1"):
        return int(self.sql(f"SELECT count(*) FROM ringside_messages WHERE key = '{key}' AND {condition}"))

    def wait_count(self, receiver, count):
        for step in range(100, count, 100):  # each wait has its own time limit
            self.wait(lambda step=step: len(self.apps.requests[receiver]) >= step, f"{step} messages have arrived")
        self.wait_value(receiver, str(count).encode())


class Core(Steps):
    """These cases run with a file and with PostgreSQL."""

    def test_a_backlog_drains_in_order_while_it_grows(self):
        for receiver_at in (None, self.a, self.b):
            key = self.key(self.a, count_in_order)
            receiver = self.key(receiver_at, count_in_order) if receiver_at else key
            self.send_all(key, numbers(receiver, 300))
            self.send_all(key, numbers(receiver, 1, 300, name="a named one stays in memory") + numbers(receiver, 99, 301))
            self.wait_count(receiver, 400)
            self.wait_states(key)
            self.assertEqual(len(self.bodies(receiver)), 400)
            self.assertEqual(self.sql(f"SELECT count(*) FROM ringside_spill_lists WHERE key = '{key}'"), "0")

    def test_a_keys_delayed_job_and_on_dead_notices_do_not_wait_for_its_backlog(self):
        key = self.key(self.a, lambda request: 400 if request.path == "/in" else 200)
        self.send_all(key, numbers(key, 200, on_dead="/dead") + [{"send": key, "path": "/timer", "delay": "1ms"}])
        self.wait(lambda: len(self.apps.requests[key]) >= 100, "the backlog is under way")
        paths = [request.path for request in self.apps.requests[key][:100]]
        self.assertIn("/timer", paths)
        self.assertGreater(paths.count("/dead"), 20)
        call(self.a, "POST", f"/v1/state/{key}?erase=true")

    def test_one_turn_sends_ten_thousand_messages_or_none(self):
        key, effects = self.key(self.a), numbers("nobody", 10_000, delay="1h")
        self.assertEqual(self.turn(key, lambda request: post_effects(effects)(request) and 500).status, 500)
        self.assertEqual(self.stored(key), 0)
        self.send_all(key, effects)
        self.assertEqual(self.stored(key), 10_000)
        self.assertLess(self.stored(key, "list = 0"), 100)
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": 10_000})
        self.assertEqual(self.stored(key), 0)

    def test_one_turn_sends_ordered_messages_to_ten_thousand_receivers_or_to_none(self):
        key = self.key(self.a)
        effects = [{"send": f"{key}/{number}", "path": "/in", "queue": key} for number in range(10_000)]
        self.ringside("queues", "--pause", key)
        self.assertEqual(self.turn(key, lambda request: post_effects(effects)(request) and 500).status, 500)
        self.assertEqual(self.stored(key), 0)
        self.send_all(key, effects)
        self.assertEqual(self.sql(f"SELECT count(*), count(DISTINCT receiver) FROM ringside_messages WHERE key = '{key}'"), "10000|10000")
        self.assertGreater(self.stored(key, "list > 0"), 7500)  # up to 2,000 paused ones may become resident
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": 10_000})
        self.ringside("queues", "--resume", key)

    def test_one_turn_sends_nearly_32_mib_but_no_more(self):
        if sanitized():
            self.skipTest("a sanitizer makes the commit too slow")
        key, statuses = self.key(self.a), []
        large = {"send": "nobody", "path": "/in", "text": "x" * 256 * 1024, "delay": "1h"}
        answer = self.turn(key, lambda request: statuses.extend(post_effects([large] * count)(request) for count in (126, 2)))
        self.assertEqual((statuses, answer.status, self.stored(key)), ([202, 429], 502, 0))
        self.send_all(key, [large] * 126)
        self.assertEqual(self.stored(key, f"length(request) > {256 * 1024}"), 126)
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": 126})

    def test_a_spilled_message_can_be_shown_cancelled_and_run_now(self):
        key, receiver = self.key(self.a), self.key()
        self.send_all(key, numbers(receiver, RESIDENT, delay="1h"))
        outside, inside, now = self.send_from(key, receiver, b"outside", b"inside", b"now", Ringside_Delay="1h")
        self.assertEqual(self.stored(key, f"list > 0 AND id IN ('{outside}', '{inside}', '{now}')"), 3)
        self.assertEqual(call(self.b, "GET", f"/v1/messages/{key}/{outside}").json()["id"], outside)
        self.assertEqual([cancel(self.b, key, outside).status for _ in range(2)], [204, 404])

        def cancel_two(request):
            fresh = self.sent(request.send(receiver, Ringside_Delay="1h"))
            return 200, {"Ringside-Effects": json.dumps([{"cancel": inside}, {"cancel": fresh}])}

        self.assertEqual(self.turn(key, cancel_two).status, 200)
        self.assertEqual(retry(self.a, key, now).status, 204)
        self.wait_value(receiver, b"now")
        self.wait(lambda: self.stored(key) == RESIDENT, "only the other messages are left")

    def test_one_turn_cancels_ten_thousand_spilled_messages(self):
        key = self.key(self.a)
        self.send_all(key, numbers("nobody", 10_000, delay="1h"))
        ids = self.sql(f"SELECT id FROM ringside_messages WHERE key = '{key}'").split()
        self.send_all(key, [{"cancel": each} for each in ids])
        self.assertEqual(self.stored(key), 0)

    def test_consecutive_cancellations_act_as_if_they_ran_one_by_one(self):
        key = self.key(self.a)
        a, b, c, d, e, kept = self.send_from(key, "nobody", *[b"x"] * 6, Ringside_Delay="1h")
        for failing in ({"cancel": a}, {"cancel": "1" * 32}, {"cancel": c, "receiver": "other"}):
            answer = self.turn(key, lambda _, failing=failing: (
                200, {"Ringside-Effects": json.dumps([{"cancel": a}, {"cancel": b}, failing, {"cancel": d}])}))
            self.assertRegex(answer.json()["detail"], "effect 3 .* failed with not_found")
        self.assertEqual(self.stored(key), 6)
        self.send_all(key, [{"cancel": a}, {"cancel": b}, {"cancel": a, "if_exists": True}, {"cancel": c}])
        self.send_from(key, "nobody", b"x", Ringside_Delay="1h", Ringside_Name=e)  # a name that looks like an id
        self.send_all(key, [{"cancel": d}, {"cancel": e}])
        self.assertEqual(self.sql(f"SELECT id FROM ringside_messages WHERE key = '{key}'"), kept)

    @pytest.mark.release_only  # under a sanitizer, the sends take too long
    def test_the_first_cancellation_over_the_limit_of_a_turn_is_named(self):
        key = self.key(self.a)
        ids = self.send_from(key, "nobody", *[b"x"] * 5, Ringside_Delay="1h")
        effects, answers = numbers("nobody", 9998, delay="1h") + [{"cancel": each} for each in ids], []

        def post_and_fail(request):
            answers.append(call(request.host, "POST", "/v1/effects", json.dumps(effects).encode(), **request.chain))
            return 500

        self.turn(key, post_and_fail)
        self.assertRegex(answers[0].json()["detail"], "effect 10001 .* failed with outbox_full")

    def test_a_spilled_delayed_message_arrives_before_those_that_are_due_later(self):
        key, receiver = self.key(self.a), self.key()
        self.send_all(key, numbers(receiver, RESIDENT, delay="1h") + numbers(receiver, 1, 7000, delay="200ms"))
        self.wait_value(receiver, b"7000")

    def test_a_fan_out_that_hangs_holds_back_only_its_own_queue_and_receivers(self):
        key, hold, other = self.key(self.a), Hold(self, after=lambda _: 200), self.key()
        receivers = [self.key(handler=hold) for _ in range(300)]
        self.send_all(key, [{"send": each, "path": "/export"} for each in receivers] +
                      [{"send": each, "path": "/sign-in", "text": "code"} for each in (receivers[-1], other)])
        self.wait_value(other, b"code")
        self.assertEqual(self.apps.requests[receivers[-1]], [])
        hold.release()
        self.wait(lambda: self.stored(key) == 0, "all messages have been delivered")
        self.assertEqual([request.path for request in self.apps.requests[receivers[-1]]], ["/export", "/sign-in"])

    def test_a_bounded_run_of_ordered_messages_is_handled_before_the_first_is_stored(self):
        for receiver_at in (None, self.b):
            hold = Hold(self, after=count_in_order)
            key = self.key(self.a, hold)
            receiver = self.key(receiver_at, hold) if receiver_at else key
            state(self.a, receiver, "PUT", b"0")  # so that it has a row to lock
            self.send_all(key, numbers(receiver, 2 * UNCONFIRMED))
            hold.arrived()
            with self.locked(receiver):
                hold.release()
                self.wait(lambda hold=hold: len(hold.requests) >= UNCONFIRMED, "the next messages run")
                self.assertEqual({int(request.body) for request in hold.requests}, set(range(UNCONFIRMED)))
            self.wait_value(receiver, str(2 * UNCONFIRMED).encode())

    def test_responses_of_unknown_length_share_commits_too(self):
        for fields in ({}, {"Content-Type": "application/grpc"}):
            def chunked(request, fields=fields):
                status, changed = count_in_order(request)
                trailers = b"grpc-status: 0\r\n" if fields else b""
                return status, {**changed, **fields, "Transfer-Encoding": "chunked"}, b"0\r\n" + trailers + b"\r\n"

            hold = Hold(self, after=chunked)
            key = self.key(self.a, hold)
            state(self.a, key, "PUT", b"0")
            self.send_all(key, numbers(key, 10))
            hold.arrived()
            with self.locked(key):
                hold.release()
                self.wait(lambda hold=hold: any(each.body == b"9" for each in list(hold.requests)), "the last message runs")
            self.wait_value(key, b"10")


class Backlogs(Core, SharedMembers):
    pass


class BacklogsOnServer(Core, SharedMembersOnServer):
    @pytest.mark.release_only  # a sanitizer takes too long to parse the request
    def test_a_large_commit_gets_more_time_than_a_small_one(self):
        """A small commit is abandoned after 3 s. The trigger plays a busy server that takes longer to store 25 MiB."""
        key = self.key(self.a)
        self.sql("CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.035); RETURN NULL; END'")
        self.sql(f"CREATE TRIGGER slowly AFTER INSERT ON ringside_messages FOR EACH ROW WHEN (NEW.key = '{key}') EXECUTE FUNCTION slowly()")
        self.addCleanup(self.sql, "DROP FUNCTION slowly CASCADE")
        self.send_all(key, [{"send": "nobody", "path": "/in", "text": "x" * 256 * 1024, "delay": "1h"}] * 100)
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": 100})

    @pytest.mark.release_only  # likewise
    def test_a_commit_of_many_rows_gets_more_time_and_fails_no_request_for_another_key(self):
        """The trigger plays a busy server. Without the extra time, this commit would be abandoned after 4 s at most."""
        key, others = self.key(self.a), []
        self.sql("CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(4.5); RETURN NULL; END'")
        self.sql("CREATE TRIGGER slowly AFTER INSERT ON ringside_messages FOR EACH ROW WHEN (NEW.receiver = 'slow') EXECUTE FUNCTION slowly()")
        self.addCleanup(self.sql, "DROP FUNCTION slowly CASCADE")
        commit = self.in_background(self.send_all, key, numbers("nobody", 9999, delay="1h") + numbers("slow", 1, delay="1h"))
        while not concurrent.futures.wait([commit], timeout=0.25).done:  # new clients keep arriving while earlier ones wait
            others.append(self.in_background(self.post, self.key(self.a), b"x"))
        self.assertEqual({outcome(each.result()) for each in others}, {(200, None)})
        commit.result()
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": 10_000})

    def test_messages_stay_in_order_if_their_shared_commit_is_rejected(self):
        for receiver_at in (None, self.b):
            hold = Hold(self, after=count_in_order)
            key = self.key(self.a, hold)
            receiver = self.key(receiver_at, hold) if receiver_at else key
            self.send_all(key, numbers(receiver, 10))
            hold.arrived()
            self.sql(f"ALTER TABLE ringside_state ADD CONSTRAINT lose CHECK (key <> '{receiver}' OR value IS NULL) NOT VALID")
            hold.release()
            self.wait(lambda hold=hold: [request.body for request in list(hold.requests)].count(b"0") > 1, "the first message runs again")
            self.sql("ALTER TABLE ringside_state DROP CONSTRAINT lose")
            self.wait_value(receiver, b"10")
            self.wait_states(key)


class Restarts(Steps, OwnMembers):
    def test_a_backlog_survives_a_rolling_restart(self):
        def handler(request):
            if int(request.body) % 300 == 150:
                reached.release()
                resume.acquire()
            return count_in_order(request)

        a, b = self.start("ab", *PATIENT, "--state-memory", "4MiB")
        reached, resume, key = threading.Semaphore(0), threading.Semaphore(0), self.key(a, handler)
        self.addCleanup(resume.release, 100)
        self.send_all(key, numbers(key, 700))
        for host in (a, b):
            self.wait(lambda: reached.acquire(blocking=False), "the backlog is under way")
            host.daemon.kill(signal.SIGTERM)
            resume.release()
            host.daemon.wait(WAIT_SECONDS)
            host.start_daemon()
            self.cluster.wait_ready(host, WAIT_SECONDS)
            self.cluster.wait_agreed(WAIT_SECONDS)
        self.wait_count(key, 700)
        self.assertEqual(len(self.bodies(key)), 700)

    @pytest.mark.nightly  # it takes 20,000 resident messages
    def test_failed_turns_cannot_load_a_whole_backlog(self):
        def cancel_and_fail(request):
            effects = [{"cancel": ids.pop()} for _ in range(7000)]
            statuses.append(post_effects(effects)(request))
            return 500

        self.start("a", *PATIENT)
        key, statuses = self.key(), []
        for _ in range(3):
            self.send_all(key, numbers("nobody", 7100, delay="1h"))
        ids = self.sql("SELECT id FROM ringside_messages WHERE list > 0").split()
        for _ in range(3):
            self.turn(key, cancel_and_fail)
        self.assertEqual(statuses, [202, 202, 429])
        self.assertEqual(cancel(self.a, key, ids.pop()).status, 204)

    def test_the_size_of_a_backlog_has_a_limit(self):
        self.start("a", "--state-outbox-max", "1MiB")
        key = self.key()
        self.send_all(key, numbers(key, 1000, delay="1h"))
        answers = [send(self.a, key, b"x" * 256 * 1024, Ringside_Delay="1h") for _ in range(4)]
        self.assertEqual([outcome(each) for each in answers], [(202, None)] * 2 + [(429, "outbox_full")] * 2)
        self.assertIn("state.outbox_max", answers[-1].body.decode())


@needs_postgres
class StoreWork(Steps, OwnMembers):
    """These cases count what the members ask of PostgreSQL. Unlike time, that doesn't depend on the machine."""

    def start_on_server(self, names, **settings):
        self.server = self.enterContext(Postgres(fsync=False, settings=settings))
        hosts = [self.add(name, *PATIENT, store=f"{self.server.store()}&application_name={name}") for name in names]
        self.a = hosts[0]
        self.restart(*hosts)
        return hosts

    def sql(self, statement):
        return self.server.sql(statement)

    def record_writes(self, table):
        """Adds a row to the table `writes` for each committed change to a row of `table`."""
        self.sql(f"""CREATE TABLE writes (key text, transaction bigint);
                     CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
                       'BEGIN INSERT INTO writes VALUES (coalesce(NEW.key, OLD.key), txid_current()); RETURN NULL; END';
                     CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON {table} FOR EACH ROW EXECUTE FUNCTION note()""")

    def test_a_message_costs_the_same_in_a_long_outbox(self):
        """A change takes time in proportion to the resident messages, and to the rows that it reads and writes."""
        self.start_on_server("a", shared_preload_libraries="pg_stat_statements")
        self.sql("CREATE EXTENSION pg_stat_statements")
        long, jobs = self.key(handler=count_in_order), 30
        self.send_all(long, [{"send": f"user:{number}", "path": "/remind", "delay": "1h"} for number in range(1900)])
        self.record_writes("ringside_messages")
        self.sql("SELECT pg_stat_statements_reset()")
        for number in range(jobs):
            self.sent(send(self.a, long, str(number).encode()))
            self.wait_value(long, str(number + 1).encode())
        returned = int(self.sql("SELECT sum(rows) FROM pg_stat_statements WHERE query LIKE '%ringside_messages%'"))
        self.assertLess(returned, 10 * jobs)  # allows for commits, polls and a reload, but not for a refill with each job
        self.wait(lambda: self.stored(long) == 1900, "only the reminders are left")
        self.assertEqual(int(self.sql("SELECT count(*) FROM writes")), 2 * jobs)  # an insert and a delete, as in an empty outbox
        self.assertLess(self.stored(long, "list = 0"), 100)

    def test_messages_in_order_share_their_commits(self):
        """A lock on the receiver's row plays a slow commit."""
        def drain(receiver_at):
            """Returns the commits of the receiver's row, or None if the test was so slow that a member gave up on the lock."""
            hold = Hold(self, after=count_in_order)
            key = self.key(self.a, hold)
            receiver = self.key(receiver_at, hold) if receiver_at else key
            state(self.a, receiver, "PUT", b"0")
            self.send_all(key, numbers(receiver, UNCONFIRMED))
            hold.arrived()
            self.sql("DELETE FROM writes")
            with self.server.transaction(LOCK.format(receiver)):
                hold.release()
                self.wait(lambda: any(int(each.body) == UNCONFIRMED - 1 for each in list(hold.requests)), "the last message runs")
            self.wait_value(receiver, str(UNCONFIRMED).encode())
            self.wait(lambda: self.stored(key) == 0, "the messages are removed")
            commits = int(self.sql(f"SELECT count(DISTINCT transaction) FROM writes WHERE key = '{receiver}'"))
            return commits if len(hold.requests) == UNCONFIRMED else None

        _, b = self.start_on_server("ab")
        self.record_writes("ringside_state")
        for receiver_at in (None, b):
            commits = self.wait(lambda receiver_at=receiver_at: drain(receiver_at), "the messages are handled once each")
            self.assertLessEqual(commits, UNCONFIRMED / 4)

    @pytest.mark.nightly  # members count every ten seconds
    def test_one_member_counts_a_large_backlog_for_all(self):
        def wait_shown(count):
            wait_until(lambda: [metric(host, "ringside_messages_due") for host in hosts] == [count] * 3, 90, f"all members show {count}")

        def members_that_ran(statement, since):
            return set(re.findall(rf"(?m)^(\w+) LOG: .*{re.escape(statement)}", self.server.process.log()[since:]))

        def members_that_count_in_one_poll():
            """Each poll ends with a search for messages from a wrong clock, whether or not it has counted."""
            since = len(self.server.process.log())
            wait_until(lambda: len(members_that_ran("valid_from > 0", since)) == 3, 90, "all members have polled", pause=0.2)
            return members_that_ran(counts, since)

        counts = "count(nullif(due, 0))"
        hosts = self.start_on_server("abc", log_statement="all", log_parameter_max_length=0, log_line_prefix="%a ")
        counting = next(host for host in hosts if host.name == self.a.owner("ringside:counts"))
        key = self.key(counting, Hold(self))
        self.send_all(key, numbers(key, 1500))
        wait_shown(1500)
        self.assertEqual(members_that_ran(counts, 0), set("abc"))
        wait_until(lambda: members_that_count_in_one_poll() == {counting.name}, 90, "the others have stopped counting")

        since = len(self.server.process.log())
        self.send_all(other := self.key(counting, Hold(self)), numbers(other, 500))
        wait_shown(2000)
        self.assertEqual(members_that_ran(counts, since), {counting.name})
        for each in (key, other):
            call(self.a, "POST", f"/v1/state/{each}?erase=true")
        wait_shown(0)
