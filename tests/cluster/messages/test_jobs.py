"""Jobs: what follows a failed attempt, and schedules."""
import datetime
import email.utils
import json
import time
import zoneinfo

import pytest

from senders import CRASH, PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, cancel, outcome, retry, send
from messages.test_sends import LATER, MESSAGE_BYTES, OUTBOX_BYTES, OUTBOX_MESSAGES, fail_first, seconds_of

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
FOR_AN_HOUR = 503, {"Retry-After": 3600}


def pause_of(message):
    return round(seconds_of(message["due"]) - seconds_of(message["failed"]), 3)


def in_half_a_year(zone=""):
    """A cron expression for 02:00 on the 15th of a month."""
    return f"0 2 15 {(datetime.date.today().month + 5) % 12 + 1} * {zone}".strip()


class Core:
    """These cases run with a file and with PostgreSQL."""

    def test_the_attempts_are_numbered_and_the_sender_learns_of_the_last_one(self):
        def compensate(request):
            self.assertEqual(cancel(request.host, key, json.loads(request.body)["id"], **request.chain).status, 202)

        key, receiver = self.key(self.a, compensate), self.key(self.b, lambda _: 500)
        [message] = self.send_from(key, receiver, b"30", Ringside_Max_Attempts="2", Ringside_On_Dead="/refund?a=%20", Ringside_Attempt="7")
        self.wait_states(key)
        self.assertEqual([each.headers.get_all("Ringside-Attempt") for each in self.apps.requests[receiver]], [["1"], ["2"]])
        _, notice = self.apps.requests[key]
        self.assertEqual((notice.path, notice.headers["Content-Type"]), ("/refund?a=%20", "application/json"))
        self.assertLessEqual({"id": message, "receiver": receiver, "path": "/in", "cause": "status 500", "body": "30"}.items(),
                             json.loads(notice.body).items())

    def test_a_schedule_outlives_a_dead_run_which_can_be_retried_once(self):
        for status, dead in ((400, ["dead"]), (404, [])):
            key, receiver = self.key(self.a), self.key(self.b, fail_first(status))
            self.send_from(key, receiver, b".", Ringside_Name="n", Ringside_Every="100ms")
            self.wait(lambda: len(self.bodies(receiver)) >= 3, "later runs arrive")
            self.assertEqual((cancel(self.a, key, "n").status, self.listed(key, "state")), (204, dead))
            self.assertEqual(self.listed(key, "delivered_as"), [self.apps.requests[receiver][0].id] * len(dead))
            self.assertEqual(retry(self.a, key, "n").status, 204 if dead else 404)
            self.wait_states(key)
            ids = [each.id for each in self.apps.requests[receiver]]
            self.assertEqual(ids.count(ids[0]), 2)

    def test_one_name_for_several_receivers_replaces_only_the_message_to_the_same_one(self):
        key, receivers = self.key(self.b), [self.key() for _ in range(4)]
        self.turn(key, lambda request: [self.sent(request.send(each, Ringside_Name="n", **LATER)) for each in receivers] and 200)
        self.send_from(key, receivers[0], b"new", Ringside_Name="n")
        self.wait(lambda: self.listed(key, "receiver") == receivers[1:], "the others are left")
        self.ringside("messages", key, "--cancel", "n", "--receiver", receivers[1])
        self.assertEqual((self.listed(key, "receiver"), self.value(receivers[0])), (receivers[2:], b"new"))
        self.assertEqual((cancel(self.a, key, "n").status, self.listed(key)), (204, []))

    def test_a_schedule_that_is_declared_again_keeps_its_time(self):
        for schedule in ({"Ringside_Every": "24h"}, {"Ringside_Every": "1h", **LATER}, {"Ringside_Cron": in_half_a_year()}):
            key = self.key(self.b)
            self.sent(send(self.a, key, b"old", Ringside_Name="n", **schedule))
            self.wait(lambda: seconds_of(self.listed(key, "due")[0]) > time.time() + 60, "no run is due")
            before = self.listed(key, "due")
            self.sent(send(self.a, key, b"new", "/new", Ringside_Name="n", **schedule))
            self.assertEqual((self.listed(key, "due"), self.listed(key, "path")), (before, ["/new"]))
            self.assertNotIn(b"new", self.bodies(key))
            self.sent(send(self.a, key, b"other", Ringside_Name="n", Ringside_Every="2h"))
            self.wait(lambda: b"other" in self.bodies(key), "another schedule begins anew")


class CoreOnServer(Core, SharedMembersOnServer):
    pass


class Jobs(Core, SharedMembers):
    def test_a_message_for_a_new_handler_waits_for_the_rollout(self):
        keys = [self.key(self.b, fail_first(status)) for status in (404, 405)]
        for key in keys:
            self.send_from(self.key(self.a), key, b"1", b"2")
        for key in keys:
            self.wait_value(key, b"12")

    def test_pauses_obey_retry_after_and_have_jitter(self):
        def failed(host, response):
            self.send_from(key := self.key(self.a), self.key(host, lambda _: response), b"m")
            return self.wait_failures(key)

        pauses = {pause_of(failed(host, FOR_AN_HOUR)) for host in (self.a, self.b) * 3}
        self.assertTrue(3600 <= min(pauses) < max(pauses) <= 4500, pauses)
        then = time.time() + 3600
        self.assertGreater(seconds_of(failed(self.b, (429, {"Retry-After": email.utils.formatdate(then, usegmt=True)}))["due"]), then - 60)

    def test_a_handler_that_only_closes_its_connection_has_not_crashed(self):
        keys = {self.key(self.a): self.key(host, lambda _: CRASH) for host in (self.a, self.b)}
        for key, receiver in keys.items():
            self.send_from(key, receiver, b"m", Ringside_Name="n")
        for key in keys:
            message = [self.wait_failures(key, count) for count in (1, 2, 3)][-1]
            self.assertEqual((message["state"] == "dead", message.get("crashes"), cancel(self.a, key, "n").status), (False, None, 204))

    def test_a_name_of_too_many_dead_messages_changes_none(self):
        key = self.key(self.a, lambda _: 410)
        for count in range(1, 102):
            self.sent(send(self.a, key, Ringside_Name="n"))
            self.wait(lambda: len(call(self.a, "GET", f"/v1/messages?key={key}&state=dead&limit=200").json()["messages"]) == count, "it is dead")
        self.assertEqual([outcome(each(self.a, key, "n")) for each in (cancel, retry)], [(409, "conflict")] * 2)

    def check_outbox_of_dead_messages(self, body, turns, each):
        key, receiver = self.key(self.a), self.key(self.a, lambda _: 410)
        for turn in range(1, turns + 1):
            self.send_from(key, receiver, *[body] * each)
            self.wait(lambda: len(self.apps.requests[receiver]) >= turn * each, "the messages are refused")
        self.send_from(key, healthy := self.key(), b"m")
        self.wait_value(healthy, b"m")
        self.wait(lambda: set(self.listed(key, "state")) == {"dead"}, "only dead messages are left")
        self.assertIn(f"erased {turns * each} messages", self.ringside("state", "rm", "--all", key))

    def test_the_bytes_of_dead_messages_do_not_fill_an_outbox(self):
        self.check_outbox_of_dead_messages(b"x" * MESSAGE_BYTES, OUTBOX_BYTES // MESSAGE_BYTES + 1, 1)

    @pytest.mark.nightly
    def test_the_number_of_dead_messages_does_not_fill_an_outbox(self):
        self.check_outbox_of_dead_messages(b"", OUTBOX_MESSAGES // 50, 50)

    def test_a_cron_expression_is_read_in_its_zone(self):
        for zone in ("", "Europe/Berlin", "Australia/Lord_Howe"):
            self.sent(send(self.a, key := self.key(self.b), Ringside_Cron=(cron := in_half_a_year(zone))))
            [message] = self.listed(key)
            due = datetime.datetime.fromisoformat(message["due"]).astimezone(zoneinfo.ZoneInfo(zone or "UTC"))
            self.assertEqual((f"{due.minute} {due.hour} {due.day} {due.month} * {zone}".strip(), message["cron"]), (cron, cron))

    def test_wrong_options_are_refused(self):
        key = self.key(self.b)
        for fields in (*({"Ringside-Cron": each} for each in ("* * * *", "60 * * * *", "0 0 30 2 *", "* * * * * Mars/Base", "* * * * * /dev/zero")),
                       {"Ringside-Cron": "* * * * *", "Ringside-Every": "1h"}, {"Ringside-Max-Attempts": "0"},
                       {"Ringside-Max-Attempts": "many"}, {"Ringside-On-Dead": "refund"}, {"Ringside-On-Dead": "/a b"}):
            self.assertEqual(outcome(send(self.a, key, **fields)), (400, "bad_request"), fields)
        self.assertEqual(outcome(send(self.a, key, Ringside_On_Dead="/alarm")), (403, "reserved_path"))
        self.assert_nothing_sent(key, key)


class OwnSettings(OwnMembers):
    def test_a_message_can_have_more_time_than_other_requests(self):
        a, b = self.start("ab", "--forward-timeout", "2s")
        hold = Hold(self)
        receivers = [self.key(b, hold), self.key(b, hold)]
        key = self.key(a, lambda request: request.send(receivers[1], Ringside_Timeout="2m").status)
        for each in (receivers[0], key):
            self.sent(send(a, each, Ringside_Timeout="2m"))
        self.wait(lambda: len(hold.requests) == 2, "both run")
        self.assertFalse(hold.requests[-1].is_closed(4.5))  # another member waits twice
        hold.release()
        for each in receivers:
            self.wait_value(each, b"m")
        self.assertEqual(len(hold.requests), 2)

    def test_a_message_can_have_less_time_than_other_requests(self):
        self.start("a", *PATIENT)
        key = self.key(handler=(hold := Hold(self)))
        self.wait(lambda: send(self.a, key, Ringside_Timeout="1s", Ringside_Max_Attempts="1", Idempotency_Key="1").status == 202,
                  "the send is within that time too")
        self.wait_states(key, "dead")
        self.assertEqual((self.listed(key, "cause"), hold.arrived().is_closed()), (["timeout"], True))

    def test_deliveries_to_one_key_do_not_void_each_other(self):
        self.start("a", "--app-key-concurrency", "4", *PATIENT)
        total = self.key(handler=(hold := Hold(self)))
        for _ in range(12):
            self.send_from(self.key(), total, b".")
        hold.release()
        self.wait_value(total, b"." * 12)
        self.assertEqual(len(hold.requests), 12)

    def test_days_without_a_member_kill_no_message_and_one_run_makes_up_for_them(self):
        self.start()
        failing, yearly, days = self.key(handler=lambda _: FOR_AN_HOUR), self.key(), 1000 * 24 * 3_600_000
        self.sent(send(self.a, failing))
        self.sent(send(self.a, yearly, Ringside_Cron=in_half_a_year("Europe/Berlin")))
        self.wait_failures(failing)
        due, [old] = self.listed(yearly, "due"), self.listed(yearly, "id")
        self.a.kill()
        self.sql(f"UPDATE ringside_messages SET due = due - {days}, failing_since = failing_since - {days} * failures")
        self.sql(f"UPDATE ringside_messages SET id = '{int(old[:12], 16) - days:012x}{old[12:]}' WHERE id = '{old}'")  # an id begins with its time
        self.sql(f"UPDATE ringside_state SET next_message = next_message - {days}")
        self.restart(self.a)
        self.assertNotEqual(self.wait_failures(failing, 2)["state"], "dead")
        self.wait(lambda: self.listed(yearly, "due") == due, "the next run is planned")
        self.assertEqual(self.value(yearly), b"m")

    def test_a_message_without_a_handler_is_dead_after_the_time_of_a_rollout(self):
        self.start()
        self.sent(send(self.a, key := self.key(handler=lambda _: (404, {"Retry-After": 15 * 60}))))
        self.wait_states(key, "failing")
        self.a.kill()
        self.sql("UPDATE ringside_messages SET due = failing_since")
        self.sql("UPDATE ringside_state SET next_message = 1")
        self.restart(self.a)
        self.wait_states(key, "dead")
