"""The operator's tools for messages: lists, filters, pauses, gauges and warnings, and erasure."""
import json

import pytest

from keyed import state
from senders import CRASH, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, append, call, cancel, outcome, retry, send
from stores import store_of
from support import ECHO, metric, run, wait_until
from messages.test_jobs import FOR_AN_HOUR
from messages.test_sends import LATER

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
CENSUS_SECONDS = 90  # a bound: a member counts every 10 to 40 seconds


def by_body(request):
    return FOR_AN_HOUR if request.body == b"503" else int(request.body)


class Tools:
    def ids(self, *filters):
        return [json.loads(line)["id"] for line in self.ringside("messages", *filters, "-o", "jsonl").splitlines()]

    def failed_messages(self):
        """Returns a prefix, and the ids of three dead messages, a failing and a waiting one."""
        prefix, ids = self.key() + "/%_", []
        for suffix, path, body in (("1", "/mail?x", b"400"), ("1", "/mail/bulk", b"410"), ("2", "/bill", b"400"), ("3", "/mail", b"503")):
            self.apps.handlers[prefix + suffix] = by_body
            ids.append(self.sent(send(self.a, prefix + suffix, body, path)))
        ids.append(self.sent(send(self.a, prefix + "4", path="/mail", **LATER)))
        for suffix, *states in (("1", "dead", "dead"), ("2", "dead"), ("3", "failing")):
            self.wait_states(prefix + suffix, *states)
        return prefix, ids

    def test_a_running_message_is_not_listed_as_waiting(self):
        for host in (self.a, self.b):
            key, hold = self.key(self.a), Hold(self)
            first, _ = self.send_from(key, self.key(host, hold), b"1", b"2")
            self.wait_states(key, "running", "waiting")
            self.wait(lambda: first in self.ids("--state", "running"), "the list of all keys has it too")

    def test_filters_choose_messages(self):
        prefix, ids = self.failed_messages()
        for filters, places in {"": range(5), "--failing": range(4), "--state dead": [0, 1, 2], "--state failing": [3], "--state waiting": [4],
                                "--path /mail": [0, 3, 4], "--path /mail* --state dead": [0, 1], "--cause 400": [0, 2],
                                f"--receiver {prefix}2": [2]}.items():
            self.assertCountEqual(self.ids("--prefix", prefix, *filters.split()), [ids[place] for place in places], filters)
        for query in ("state=gone", "paht=/mail", "path=", "path=mail"):
            self.assertEqual(outcome(call(self.a, "GET", f"/v1/messages?{query}")), (400, "bad_request"), query)

    def test_many_are_retried_and_after_a_question_cancelled(self):
        def messages(*words, **options):
            return self.ringside("messages", "--prefix", prefix, *words, **options)

        prefix, ids = self.failed_messages()
        self.apps.handlers.update({prefix + suffix: append for suffix in "123"})
        self.assertRegex(messages("--retry-all", "--dry-run"), rf"(?s){ids[0]}.*would retry 4 messages")
        self.assertIn("would cancel 5 messages", messages("--cancel-all", "--dry-run"))
        for typed in (None, "n\n"):
            self.assertIn("Cancel 5 messages?", messages("--cancel-all", typed=typed, code=1))
        self.assertIn("retried 2 of 2", messages("--retry-all", "--path", "/mail"))
        self.wait_states(prefix + "1", "dead")
        self.wait_states(prefix + "3")
        self.assertEqual([self.value(prefix + suffix) for suffix in "123"], [b"400", None, b"503"])
        self.assertIn("cancelled 2 of 2", messages("--cancel-all", "--state", "dead", typed="y\n"))
        self.sent(send(self.a, prefix, **LATER))
        self.assertIn("cancelled 2 of 2", messages("--cancel-all", "--yes"))
        self.assertIn("no message matches", messages("--cancel-all", code=4))

    def test_one_message_is_shown_with_its_body(self):
        key = self.key(self.b, lambda _: 400)
        dead = self.sent(send(self.a, key, b"some text"))
        self.sent(send(self.a, key, b"\xff\0", Ringside_Name="n", **LATER))
        self.wait_states(key, "waiting", "dead")
        self.assertRegex(self.ringside("messages", key, "--show", dead), r"(?s)attempts +1\n.*died +\d{4}-.*body +some text")
        shown = call(self.a, "GET", f"/v1/messages/{key}/n").json()
        self.assertEqual((shown["body"], shown["body_encoding"]), ("/wA=", "base64"))
        self.ringside("messages", key, "--show", "other", code=4)

    def test_a_paused_path_waits_at_all_members_and_keeps_its_order(self):
        self.ringside("messages", "--pause", "/held/*")
        self.assertEqual(call(self.b, "GET", "/v1/pauses").json(), {"paths": ["/held/*"], "queues": []})
        keys = {host: self.key(host) for host in (self.a, self.b)}
        for host, key in keys.items():
            wait_until(lambda: "/held/*" in str(host.get("/v1/self").json()["warnings"]), CENSUS_SECONDS, "the member warns of the pause")
            self.sent(send(host, key, b"1", "/held/x?q"))
            self.sent(send(host, key, b"2"))
            self.send_from(key, self.key(), b"m")
            self.wait_states(key, "paused", "waiting")
            self.assertEqual((self.bodies(key), self.listed(key, "failures")), ([], [None, None]))
        self.ringside("messages", "--resume", "/held/*")
        wait_until(lambda: {self.value(key) for key in keys.values()} == {b"12"}, CENSUS_SECONDS, "all are delivered")

    def test_an_erasure_names_and_cancels_the_messages_that_would_undo_it(self):
        for flags in ([], ["--prefix"]):
            key, person = self.key(self.b), self.key() + ":person"
            [incoming], other = (self.send_from(key, each, b"m", **LATER) for each in (person, self.key()))
            self.post(person, b"Evelyn")
            self.assertRegex(self.ringside("state", "rm", "--all", *flags, person), rf"(?s)1 message from other keys.*{key} +{incoming}")
            self.assertNotIn("from other keys", self.ringside("state", "rm", "--all", "--cancel-incoming", *flags, person))
            self.assertEqual(self.listed(key, "id"), other)


class InFile(Tools, SharedMembers):
    def dead_with_notice(self):
        """Returns the sender and the receiver of the dead message "n". Its notice is failing."""
        key, person = self.key(self.b, lambda _: FOR_AN_HOUR), self.key(handler=by_body)
        self.send_from(key, person, b"400", Ringside_Name="n", Ringside_On_Dead="/refund")
        self.wait_states(key, "failing", "dead")
        return key, person

    def test_a_retry_withdraws_the_notice_of_the_death(self):
        key, person = self.dead_with_notice()
        self.apps.handlers[person] = append
        self.assertEqual(retry(self.a, key, "n").status, 204)
        self.assertNotIn("/refund", self.listed(key, "path"))
        self.wait_value(person, b"400")

    def test_an_erasure_names_and_cancels_a_notice_that_has_the_persons_data(self):
        key, person = self.dead_with_notice()
        self.assertIn("/refund", self.ringside("state", "rm", "--all", person, code=4))
        self.ringside("state", "rm", "--all", "--cancel-incoming", person)
        self.assertEqual(self.listed(key), [])

    def test_a_run_that_dies_is_shown_with_its_own_request(self):
        key = self.key(handler=(hold := Hold(self, after=lambda _: 400)))
        for path in ("/old", "/new"):
            self.sent(send(self.a, key, path=path, Ringside_Name="n", Ringside_Every="1h"))
            hold.arrived()
        hold.release()
        self.wait_states(key, "waiting", "dead")
        self.assertEqual(self.listed(key, "path"), ["/new", "/old"])

    def test_a_job_survives_the_worker_that_another_one_ends(self):
        key = self.key(handler=lambda request: CRASH if request.headers["Ringside-Attempt"] == "1" else append(request))
        self.sent(send(self.a, key, Ringside_Max_Attempts="1"))
        self.wait_value(key, b"m")

    def test_a_retry_into_a_full_outbox_names_the_pause(self):
        key = self.key(handler=by_body)
        dead = self.sent(send(self.a, key, b"400", "/full"))
        self.wait_states(key, "dead")
        self.ringside("messages", "--pause", "/full")
        in_memory = [{"send": key, "path": "/full", "name": str(number)} for number in range(500)]
        self.turn(key, lambda _: (200, {"Ringside-Effects": json.dumps(in_memory)}))
        self.assertIn("their path is paused", self.ringside("messages", key, "--retry", dead, code=1))
        self.ringside("state", "rm", "--all", key)
        self.ringside("messages", "--resume", "/full")


class OnServer(Tools, SharedMembersOnServer):
    pass


class Restarts(OwnMembers):
    def test_a_pause_outlasts_a_restart_and_gauges_and_status_show_what_is_stored(self):
        self.start()
        dead, failing, late = self.key(handler=by_body), self.key(handler=by_body), self.key()
        self.sent(send(self.a, dead, b"400"))
        self.wait_states(dead, "dead")
        wait_until(lambda: "1 message is dead" in self.ringside("status"), CENSUS_SECONDS, "the status warns", pause=1)
        self.ringside("messages", "--pause", "/late")
        self.send_from(late, late, b"1", b"2", path="/late")
        self.sent(send(self.a, late, **LATER))
        self.sent(send(self.a, failing, b"503"))
        self.wait_states(failing, "failing")
        self.a.kill()
        self.sql(f"UPDATE ringside_messages SET due = due - 600000 WHERE key = '{late}'")
        self.sql(f"UPDATE ringside_state SET next_message = next_message - 600000 WHERE key = '{late}'")
        self.restart(self.a)
        wait_until(lambda: "2 messages are due" in self.ringside("status"), CENSUS_SECONDS, "the status warns of the backlog", pause=1)
        self.assertEqual([metric(self.a, f"ringside_messages_{each}") for each in ("due", "failing", "dead")], [2, 1, 1])
        self.assertGreaterEqual(metric(self.a, "ringside_messages_oldest_due_seconds"), 599)
        self.assertIn("messages to /late are paused", self.ringside("status"))
        self.assertEqual(self.bodies(late), [])
        self.ringside("messages", "--resume", "/late")
        self.wait_value(late, b"12")

    def test_a_copy_has_the_pauses_and_a_failing_alarm_is_late(self):
        self.start()
        state(self.a, self.key(handler=lambda _: 500), "PUT", b"1", Ringside_Alarm="2020-01-01T00:00:00Z")
        self.ringside("messages", "--pause", "/late")
        self.a.kill()
        self.assertEqual(run("state", "copy", store_of(self.folder), copy := f"file:{self.folder}/copy.db")[0], 0)
        self.start("b", store=copy)
        wait_until(lambda: "1 message is due" in self.ringside("status"), CENSUS_SECONDS, "the status warns of the alarm", pause=1)
        self.assertEqual(call(self.a, "GET", "/v1/pauses").json(), {"paths": ["/late"], "queues": []})

    def test_all_calls_work_before_any_app_listens(self):
        self.start()
        self.send_from(key := self.key(handler=by_body), key, b"400", b"400")
        self.wait_states(key, "dead", "dead")
        self.a.kill()
        hosts = self.a, b = [self.cluster.add(name, app_command=ECHO, flags=["--state-store", store_of(self.folder)]) for name in "bc"]
        for host in hosts:
            host.seeds = [b.peer]
            host.start_daemon()
        self.wait(lambda: all(host.answers("/v1/messages") == 200 and {"b", "c"} <= {each["name"] for each in host.members()}
                              for host in hosts), "the members have their store, and know each other")
        for host in hosts:
            self.sent(send(host, "job", Ringside_Name="nightly", Ringside_Every="24h"))
        self.sent(send(b, "person"))
        self.assertIn("erased 1 message", self.ringside("state", "rm", "--all", "person"))
        [due] = self.listed("job", "due")
        first, second = self.listed(key, "id")
        self.assertIn("status 400", self.ringside("messages", key, "--show", first))
        self.assertEqual((cancel(self.a, key, first).status, retry(b, key, second).status), (204, 204))
        for flag, expected in (("--pause", "paused"), ("--resume", "waiting")):
            self.ringside("messages", flag, "/in")
            self.wait_states(key, expected)
        b.start_app()
        self.wait_states(key)
        self.wait(lambda: self.listed("job", "due") > [due], "the job has run")
