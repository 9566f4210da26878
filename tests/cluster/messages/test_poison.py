"""Messages, alarms and reminders whose handler kills its app, or the app and ringside. A supervisor restarts both.

RINGSIDE_GOOD_MESSAGES (300) are delivered beside them. `scripts/dev nightly poison` has 10,000.
"""
import collections
import contextlib
import http.client
import json
import os
import time

import pytest

from messages.job_hosts import JobHosts
from keyed import state
from senders import call, cancel, send
from store_case import keys_of
from stores import sql
from support import fetch, free_port, run, wait_until
from messages.test_sends import seconds_of

pytestmark = [pytest.mark.keyed, pytest.mark.early]
GOOD = int(os.environ.get("RINGSIDE_GOOD_MESSAGES", 300))


def unanswered():
    """For a call whose effect may kill the member before it has answered."""
    return contextlib.suppress(ConnectionError, http.client.HTTPException)


class Cases:
    def test_three_among_many_end_dead_and_each_other_one_has_its_effect_once(self):
        self.patience += GOOD / 25
        hosts = self.start("abc")
        keys, messages, expected = GOOD // 20, [], collections.defaultdict(list)
        for number in range(GOOD // 2):  # a key's own message, whose handler sends one to another key
            sender, receiver = f"s{number % keys}", f"r{number // 10}"
            messages.append((f"{sender}/pass/{receiver}/add", f"{number},"))
            expected[sender].append(number)
            expected[receiver].append(number)
        for place, target in enumerate(("alone/poison", "s1/pass/r1/poison", "s2/poison")):
            messages.insert(place * GOOD // 6, (target, ""))
        for host in hosts:
            self.assertEqual(call(host, "PUT", "/v1/pauses/*").status, 204)
        self.send_all(messages)
        began = time.monotonic()
        with unanswered():
            call(self.a, "DELETE", "/v1/pauses/*")
        self.wait(lambda: sql(self.folder, "SELECT count(*) FROM ringside_messages WHERE due > 0") == "0", "only dead messages are left")
        print(f"\n{GOOD:,} good messages and 3 poisoned ones: {self.crashes} crashes, {time.monotonic() - began:.0f} s")
        dead = self.get("/v1/messages").json()["messages"]
        self.assertEqual([(each["key"], each["path"], each["state"], each.get("crashes")) for each in dead],
                         [(key, "/poison", "dead", 3) for key in ("alone", "s1", "s2")])
        for each in dead:
            self.wait(lambda: self.logged(f"message_crashed key={each['key']} ", "path=/poison", each["id"]), "a log names the message")
        self.wait(lambda: self.logged("message_dead", "path=/poison"), "a death is logged")
        for key, numbers in expected.items():
            self.assertEqual(sorted(map(int, self.get(f"/v1/state/{key}").body.split(b",")[:-1])), numbers, key)

    @pytest.mark.nightly
    def test_a_large_one_for_another_member_ends_dead_also_without_retries(self):
        self.start("ab", "--forward-retry-max", "0")
        key, receiver = (keys_of(host, 1)[0] for host in self.cluster.hosts)
        with unanswered():
            self.assertEqual(send(self.a, key, bytes(200_000), f"/pass/{receiver}/poison").status, 202)
        [dead] = self.wait(lambda: self.get("/v1/messages?state=dead").json()["messages"], "the message is dead")
        self.assertEqual((dead["crashes"], dead["cause"]), (3, "app_ended"))

    def check_long_pause(self, query):
        def pauses():
            [message] = self.get(f"/v1/messages{query}").json()["messages"]
            return message.get("crashes", 0) >= 3 and message

        message = self.wait(pauses, "three crashes are counted")
        self.assertEqual((message["state"], message["cause"]), ("failing", "app_ended"))
        self.assertGreaterEqual(seconds_of(message["due"]) - seconds_of(message["failed"]), 31.9)
        self.wait(lambda: self.logged("message_crashed"), "the crash is logged")

    def test_an_alarm_only_gets_longer_pauses(self):
        self.start("a")
        with unanswered():
            state(self.a, "k", "PUT", b"1", Ringside_Alarm="0s")
        self.check_long_pause("?key=k")

    @pytest.mark.dapr
    @pytest.mark.nightly
    def test_a_reminder_only_gets_longer_pauses(self):
        port = free_port()
        self.start("a", "--listen-dapr", f"127.0.0.1:{port}")
        with unanswered():
            answer = fetch(port, "/v1.0/actors/T/1/reminders/r", "POST", body=json.dumps({"dueTime": "0s"}), timeout=self.patience)
            self.assertEqual(answer.status, 204, answer.body)
        self.check_long_pause("")


class OfApp(Cases, JobHosts):
    def test_without_a_supervisor_the_message_is_named_and_can_be_cancelled(self):
        hosts = self.start("abc")
        self.supervise = lambda: None
        self.assertEqual(send(self.a, "image", path="/poison", Ringside_Name="big").status, 202)
        self.wait(lambda: not any(host.app.running() or host.ready() for host in hosts), "all apps have ended")
        self.assertTrue(self.logged("message_", "key=image "))
        self.wait(lambda: "no member has an app" in run("status", "--addr", self.a.api_address)[1], "the status warns")
        self.assertGreater(self.get("/v1/messages/image/big").json()["failures"], 0)
        self.assertEqual((cancel(self.a, "image", "big").status, self.get("/v1/messages").json()), (204, {"messages": []}))

    def test_the_long_jobs_of_a_restarted_app_hold_back_no_other_message(self):
        self.start("a", "--forward-timeout", "10m", "--app-grace", "2m")
        self.send_all([(f"k{number}/long", b"+") for number in range(20)])
        self.wait(lambda: len(self.get("/v1/messages?state=running").json()["messages"]) == 20, "all run")
        self.a.app.child.kill()
        wait_until(lambda: not call(self.a, "GET", "/v1/messages?state=running").json()["messages"], self.patience, "none runs")
        self.assertEqual(send(self.a, "new", b"+", "/mend", Ringside_Delay="1s").status, 202)
        self.wait(lambda: not self.get("/v1/messages").json()["messages"], "all are delivered")

    @pytest.mark.nightly
    def test_a_handler_that_ends_the_app_after_its_time_limit_is_found(self):
        self.start("a")
        self.assertEqual(send(self.a, "k", path="/slow-poison", Ringside_Timeout="5s").status, 202)
        [dead] = self.wait(lambda: self.get("/v1/messages?state=dead").json()["messages"], "the message is dead")
        self.assertEqual((dead["crashes"], dead["cause"]), (3, "app_ended"))


class OfAppAndRingside(Cases, JobHosts):
    kills_ringside = True
