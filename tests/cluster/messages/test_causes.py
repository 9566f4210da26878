"""Why jobs fail: the app's response is stored with the job, failures are grouped by cause, and schedules are listed."""
import json

import pytest

from senders import OwnMembers, SharedMembers, SharedMembersOnServer, call, outcome, respond, retry, send
from keys.test_key_history import CONTROLS, HistorySteps
from keys.test_turn_details import KEPT_BYTES, fail, fail_and_stall

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Causes(HistorySteps, SharedMembers):
    def failed_job(self, handler, owner=None, **headers):
        """Sends a job from a key of a to a key of `owner`, and returns it once it has failed."""
        sender = self.key(self.a, respond())
        self.send_from(sender, self.key(owner or self.b, handler), b"m", **headers)
        return self.documented("Message", self.wait_failures(sender))

    def listed_ids(self, target):
        return [message["id"] for page in self.pages(target, "Messages") for message in page["messages"]]

    def test_a_job_has_the_response_of_its_receiver_on_any_member(self):
        text = f"unknown postcode:\n100% gr\u00fcn {CONTROLS}"
        for owner in (self.a, self.b):
            job = self.failed_job(fail(text, 422), owner, Ringside_Job_Deadline="1h")
            self.assertEqual((job["cause"], job["response"], "deadline" in job), ("status 422", text, True))
        self.assertIn("status 422: unknown postcode: 100%", self.ringside("messages", job["key"]))
        self.assertIn("unknown postcode", self.ringside("messages", job["key"], "--show", job["id"]))
        self.assertIn(job["id"], self.ringside("messages", "--response", "unknown postcode"))
        self.assertEqual(self.listed_ids("/v1/messages?cause=postcode") + self.listed_ids("/v1/messages?response=422"), [])
        self.assertNotIn("postcode", self.a.daemon.log() + self.b.daemon.log())

    def test_the_longest_response_and_path_are_listed_whole(self):
        path = "/" + "p" * 2000
        job = self.failed_job(fail("%" * 10 * KEPT_BYTES, 422), path=path, Ringside_Queue="long")
        self.assertEqual((job["response"], job["path"]), ("%" * KEPT_BYTES, path))

    def test_an_error_of_ringside_is_explained_on_any_member(self):
        for owner in (self.a, self.b):
            job = self.failed_job(respond({"send": "other", "path": "/in", "delay": "soon"}), owner, Ringside_Max_Attempts="1")
            self.assertEqual(job["cause"], "effect_refused")
            self.assertRegex(job["response"], "^[^{].*delay")

    def test_an_error_response_that_never_ends_does_not_delay_the_result(self):
        for owner in (self.a, self.b):
            job = self.failed_job(fail_and_stall(400), owner)
            self.assertEqual((job["state"], job["response"]), ("dead", "no tea"))
            self.assertEqual(self.failures(job["receiver"], 1)[0]["response"], "no tea")

    def test_each_attempt_replaces_the_response(self):
        results = iter([(422, {}, b"first"), (422, {}, b"second"), 409])
        job = self.failed_job(lambda _: next(results))
        for expected in (("status 422", "second"), ("status 409", None)):
            retry(self.a, job["key"], job["id"])
            self.wait(lambda: [(each.get("cause"), each.get("response")) for each in self.listed(job["key"])] == [expected], f"it has {expected}")

    def test_the_on_dead_handler_gets_the_response(self):
        job = self.failed_job(fail("sold out", 409), Ringside_On_Dead="/refund")
        notice, = self.wait(lambda: self.bodies(job["key"]), "the sender is notified")
        self.assertEqual(json.loads(notice)["response"], "sold out")

    def test_failures_are_grouped_by_queue_and_cause(self):
        queue = self.key()
        refused = [self.failed_job(fail("sold out", 409), Ringside_Queue=queue) for _ in range(3)]
        retried = self.failed_job(fail("try later", 503, Retry_After="3600"), Ringside_Queue=queue)
        self.failed_job(fail("elsewhere", 409), Ringside_Queue=f"{queue}:other")
        listed = self.documented("Failures", call(self.b, "GET", "/v1/failures").json())
        groups = [group for group in listed["failures"] if group["queue"] == queue]
        self.assertEqual([(each["cause"], each["failing"], each["dead"], each["example"]["response"]) for each in groups],
                         [("status 409", 0, 3, "sold out"), ("status 503", 1, 0, "try later")])
        self.assertEqual(groups[0]["example"]["id"], refused[-1]["id"])
        self.assertCountEqual(self.listed_ids(groups[0]["messages"]), [job["id"] for job in refused])
        self.assertEqual(self.listed_ids(groups[1]["messages"]), [retried["id"]])
        self.assertRegex(self.ringside("failures"), f"\n{queue} +status 409 +0 +3 +{refused[-1]['key']} {refused[-1]['id']} +sold out\n")
        first = call(self.a, "GET", "/v1/failures?limit=1").json()
        self.assertEqual((len(first["failures"]), first["incomplete"], listed["incomplete"]), (1, True, False))

    def test_the_link_of_a_group_does_not_list_a_cause_that_begins_with_its_own(self):
        queue = self.key()
        jobs = [self.failed_job(respond(Content_Type="application/grpc", grpc_status=status), Ringside_Queue=queue, Ringside_Max_Attempts="1")
                for status in ("1", "14")]
        groups = [group for group in call(self.a, "GET", "/v1/failures").json()["failures"] if group["queue"] == queue]
        self.assertEqual([self.listed_ids(group["messages"]) for group in groups], [[job["id"]] for job in jobs])

    def test_a_wrong_call_for_failures_is_refused(self):
        self.assertEqual(outcome(call(self.a, "GET", "/v1/failures?queue=q")), (400, "bad_request"))
        self.assertEqual(outcome(call(self.a, "DELETE", "/v1/failures")), (405, "method_not_allowed"))

    def test_only_schedules_are_listed_as_repeating(self):
        prefix = self.key() + ":"
        ids = [self.sent(send(self.a, prefix + name, **headers)) for name, headers in {
            "a": {"Ringside_Every": "1h", "Ringside_Delay": "1h"},
            "b": {"Ringside_Cron": "0 2 1 1 *"},
            "c": {"Ringside_Cron": "0 2 * * *", "Ringside_Delay": "2099-01-01T00:00:00Z"},
            "d": {"Ringside_Delay": "1h"}}.items()]
        self.apps.handlers[prefix + "e"] = fail("try later", 503, Retry_After="3600")
        send(self.a, prefix + "e")
        self.wait_failures(prefix + "e")
        self.assertEqual(self.listed_ids(f"/v1/messages?repeating=true&prefix={prefix}&limit=2"), ids[:3])
        _, *lines = self.ringside("schedules", prefix).splitlines()
        self.assertEqual(len(lines), 3)
        self.assertIn(" every 1h ", lines[0])
        self.assertRegex(lines[2], r" 0 2 \* \* \* +2099-01-01T02:00:00")


class CausesOnServer(Causes, SharedMembersOnServer):
    pass


class Restart(OwnMembers):
    def test_the_response_of_a_job_survives_a_crash(self):
        a, = self.start()
        send(a, key := self.key(a, fail("sold out", 409)))
        self.wait_failures(key)
        a.kill()
        self.restart(a)
        self.assertEqual(self.listed(key, "response"), ["sold out"])
