"""What a developer learns from a key's turns: why one failed, what triggered it, and which effects it had."""
import gzip
import itertools
import json
import socket
import struct

import pytest

from keyed import WAIT_SECONDS, state
from senders import CRASH, Hold, OwnMembers, SharedMembersWithGateway, call, cancel, respond, send
from support import free_port, route
from keys.test_key_history import CONTROLS, MIB, SHOWN, HistorySteps
from keys.test_slow_keys import activity

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
KEPT_BYTES, KEPT_FAILURES, KEPT_VARIANTS = 512, 16, 4
DETAILS = {"trigger", "effects", "effects_omitted", "response"}


def fail(body, status=500, **headers):
    return respond(status=status, body=body.encode() if isinstance(body, str) else body, **headers)


def fail_and_stall(status):
    """Returns a handler that begins its response, and never ends it."""
    return respond(status=status, body=b"6\r\nno tea\r\n", Transfer_Encoding="chunked")


class FailedTurns(HistorySteps, SharedMembersWithGateway):
    def response_to(self, handler):
        self.post(key := self.key(self.b, handler))
        return self.failures(key, 1)[0].get("response")

    def test_a_failure_outlasts_the_successful_turns_of_its_key(self):
        key = self.key(self.b)
        self.assertEqual(self.turn(key, fail("out of stock\n")).body, b"out of stock\n")
        self.assert_turns(key, "failed response", (True, "out of stock"))
        for _ in range(4 * SHOWN):
            self.post(key)
        self.assertNotIn("failed", set().union(*self.turns(key, SHOWN)))
        self.assertEqual([(each["status"], each["response"]) for each in self.failures(key, 1)], [(500, "out of stock")])
        self.assertRegex(self.ringside("inspect", key), r"\nfailed turns:\n.*\n.* 500 .* out of stock\n")

    def test_identical_failures_share_an_entry_and_do_not_displace_a_rare_one(self):
        key = self.key(self.a)
        self.turn(key, fail("rare"))
        for _ in range(3 * KEPT_FAILURES):
            self.turn(key, fail("common"))
        rare, common = self.failures(key, 1, 3 * KEPT_FAILURES)
        self.assertEqual((rare["response"], common["response"]), ("rare", "common"))
        self.assertLess(common["first_at"], common["at"])

    def test_only_the_newest_distinct_failures_are_kept(self):
        key = self.key(self.b, fail(""))
        for number in range(4 * KEPT_FAILURES):
            call(self.a, "POST", route(key, f"/{number}"))
        self.wait(lambda: not self.steps(key), "the last request has ended")
        self.assertIn(f"/{4 * KEPT_FAILURES - 1}", [each["path"] for each in self.failures(key, *[1] * KEPT_FAILURES)])

    def test_responses_with_timestamps_do_not_displace_the_failure_of_another_path(self):
        numbers = itertools.count()
        key = self.key(self.a, lambda _: (500, {}, b"failed at %d" % next(numbers)))
        for path in ["/rare", *["/tick"] * 4 * KEPT_FAILURES]:
            call(self.a, "POST", route(key, path))
        self.assertEqual([each["path"] for each in self.failures(key, *[1] * (1 + KEPT_VARIANTS))], ["/rare", *["/tick"] * KEPT_VARIANTS])

    def test_the_response_is_kept_if_the_client_has_left(self):
        for owner in (self.a, self.b):
            key = self.key(owner, hold := Hold(self, after=fail("payments: timeout")))
            with socket.create_connection(("127.0.0.1", self.a.api_port), WAIT_SECONDS) as client:
                client.sendall(f"POST {route(key)} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n".encode())
                hold.arrived()
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # the close is a reset
            self.turns(key, 0)
            hold.release()
            self.assertEqual(self.failures(key, 1)[0].get("response"), "payments: timeout")

    def test_a_stalled_response_does_not_keep_a_request_whose_client_has_left(self):
        key = self.key(self.a, hold := Hold(self, after=fail_and_stall(500)))
        self.assertEqual(self.post(key, Ringside_Timeout="1s").status, 504)
        hold.arrived()
        hold.release()
        self.assertEqual(self.failures(key, 1)[0]["response"], "no tea")

    def test_a_job_whose_successful_response_is_cut_off_has_not_failed(self):
        def cut_off(request):
            request.connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\ndone")
            return CRASH

        send(self.a, key := self.key(self.b, cut_off))
        self.assertEqual([turn.get("failed") for turn in self.turns(key, 2)], [None, None])

    def test_a_4xx_for_a_client_is_no_failure(self):
        self.post(key := self.key(self.b, fail("no such cart", 404)))
        self.assert_turns(key, "status failed response", (404, None, None))
        self.failures(key)

    def test_a_long_response_is_truncated_between_characters_and_reaches_the_client_whole(self):
        body = "\u20ac" * MIB
        key = self.key(self.b, fail(body))
        self.assertEqual(self.post(key).body.decode(), body)
        self.assertEqual(self.failures(key, 1)[0]["response"], "\u20ac" * (KEPT_BYTES // 3))

    def test_a_response_in_chunks_or_in_another_encoding_is_readable(self):
        self.assertEqual(self.response_to(fail(b"3\r\nno \r\n3\r\ntea\r\n0\r\n\r\n", Transfer_Encoding="chunked")), "no tea")
        self.assertEqual(self.response_to(fail("gr\u00fcn tea".encode("latin-1"))), "gr\ufffdn tea")
        self.assertIsNone(self.response_to(fail(gzip.compress(b"no tea"), Content_Encoding="gzip")))

    def test_a_grpc_error_has_its_message(self):
        self.assertEqual(self.response_to(respond(Content_Type="application/grpc", grpc_status="14", grpc_message="no%20tea")), "no tea")

    def test_an_error_of_ringside_has_its_detail(self):
        self.assertIn("delay", self.response_to(respond({"send": "other", "path": "/in", "delay": "soon"})))
        self.assertIn("app", self.response_to(lambda _: CRASH))

    def test_a_late_response_does_not_hide_the_timeout(self):
        key = self.key(self.a, hold := Hold(self))
        detail = self.post(key, Ringside_Timeout="1s").json()["detail"]
        hold.arrived()
        hold.release()
        self.assertEqual([(each["error"], each["response"]) for each in self.failures(key, 1)], [("timeout", detail)])

    def test_a_request_that_never_reached_the_app_is_no_failure(self):
        key = self.key(self.a, hold := Hold(self))
        self.in_background(self.post, key)
        hold.arrived()
        self.assertEqual(self.post(key, Ringside_Timeout="200ms").status // 100, 5)
        self.assert_turns(key, "failed", (None,))
        self.failures(key)

    def test_a_failed_alarm_has_its_response(self):
        results = iter([(404, {}, b"no handler for alarms"), 200])
        state(self.a, key := self.key(self.b, lambda _: next(results)), "PUT", b"v", Ringside_Alarm="0s")
        self.assertEqual([(each["kind"], each["trigger"], each["response"]) for each in self.failures(key, 1)],
                         [("alarm", {"kind": "alarm"}, "no handler for alarms")])

    def test_the_command_prints_no_control_characters(self):
        self.post(key := self.key(self.b, fail(f"first\n    second {CONTROLS}")))
        self.failures(key, 1)
        text = self.ringside("inspect", key)
        self.assertIn("first second", text)
        self.assertTrue(text.replace("\n", "").isprintable(), text)


class FailedTurnsOfAllKeys(HistorySteps, OwnMembers):
    def test_a_widespread_failure_does_not_hide_a_rare_one_and_jobs_and_erased_keys_are_left_out(self):
        a, b = self.start("ab")
        call(a, "POST", route(rare := self.key(b, fail("no such table")), "/rare"))
        for _ in range(100):
            call(a, "POST", route(self.key(handler=fail("payments: timeout")), "/pay"))
        send(a, job := self.key(b, fail("sold out", 409)))
        self.wait_failures(job)
        call(a, "POST", route(erased := self.key(b, fail("Evelyn")), "/erased"))
        self.failures(erased, 1)
        call(a, "POST", f"/v1/state/{erased}?erase=true")
        listed = self.documented("FailedTurns", call(a, "GET", "/v1/failed-turns").json())["failed_turns"]
        self.assertEqual([each["path"] for each in listed], [*["/pay"] * KEPT_VARIANTS, "/rare"])
        self.assertRegex(self.ringside("failures", "--turns"), f"\n{rare} .* /rare +500 +b .* no such table\n")

    def test_a_key_whose_responses_all_differ_is_listed_once_and_hides_no_other_key(self):
        a, = self.start()
        self.post(quiet := self.key(a, fail("no such table")))
        numbers = itertools.count(1)
        noisy = self.key(a, lambda request: (500, {}, f"error {next(numbers)}".encode()))
        for _ in range(KEPT_VARIANTS):
            self.post(noisy)
        self.failures(noisy, *[1] * KEPT_VARIANTS)
        listed = call(a, "GET", "/v1/failed-turns").json()["failed_turns"]
        self.assertEqual([(each["key"], each["count"]) for each in listed], [(noisy, KEPT_VARIANTS), (quiet, 1)])


class TriggersAndEffects(HistorySteps, SharedMembersWithGateway):
    def test_a_job_leads_from_the_turn_that_sent_it_to_the_turn_that_handled_it(self):
        order, account, warehouse = self.key(self.a), self.key(self.b), self.key(self.a)
        self.apps.handlers[account] = respond({"send": warehouse, "path": "/ship?to=private"})
        charge, = self.send_from(order, account, b"m", path="/charge")
        shipped, = self.turns(warehouse, 1)
        self.assert_turns(order, "effects", ([{"kind": "send", "key": account, "name": "/charge", "id": charge}],))
        self.assert_turns(account, "trigger effects", ({"kind": "job", "key": order, "id": charge},
                                                       [{"kind": "send", "key": warehouse, "name": "/ship", "id": shipped["trigger"]["id"]}]))
        self.assertEqual(shipped["trigger"]["key"], account)
        self.assertRegex(self.ringside("inspect", account), f"job {order} +send {warehouse} /ship\n")

    def test_a_job_from_outside_a_turn_leads_back_to_its_call(self):
        job = self.sent(send(self.a, key := self.key(self.b)))
        by_kind = {turn["kind"]: turn for turn in self.turns(key, 2)}
        self.assertEqual(by_kind["call"]["effects"], [{"kind": "send", "key": key, "name": "/in", "id": job}])
        self.assertEqual(by_kind["message"]["trigger"], {"kind": "job", "id": job})

    def test_a_sender_with_any_name_is_shown_as_it_is(self):
        self.send_from(sender := "user:Jos\u00e9 100%", receiver := self.key(self.b), b"m")
        self.assertEqual(self.turns(receiver, 1)[0]["trigger"]["key"], sender)

    def test_a_call_has_the_effects_that_it_stored_and_a_repeated_one_has_none(self):
        key = self.key(self.b)
        job, _ = (self.sent(send(self.a, key, Ringside_Delay="1h", Idempotency_Key="1")) for _ in range(2))
        cancel(self.a, key, job)
        state(self.a, key, "PUT", b"v", Ringside_Alarm="1h")
        self.assertEqual([[each["kind"] for each in turn.get("effects", [])] for turn in self.turns(key, 4)], [["send"], [], ["cancel"], ["alarm"]])

    def test_effects_that_the_store_has_not_confirmed_are_not_listed(self):
        self.post(key := self.key(self.a), b"v")
        with self.locked(key):
            self.assertEqual(self.turn(key, respond({"send": key, "path": "/in", "delay": "1h"}), Ringside_Timeout="1s").status, 504)
            self.assertNotIn("effects", self.turns(key, 2)[-1])
        self.wait(lambda: state(self.a, key).status == 200, "the late write has ended")  # until then changes are refused

    def test_a_schedule_is_named_at_its_receiver(self):
        sender, receiver = self.key(self.a), self.key(self.b)
        schedule, = self.send_from(sender, receiver, b"m", Ringside_Every="100ms")
        trigger = self.wait(lambda: activity(self.a, receiver)["turns"], "the schedule has run")[0]["trigger"]
        self.turn(sender, lambda request: cancel(request.host, sender, schedule, **request.chain).status)
        self.assertEqual(trigger | {"id": trigger["id"][16:]}, {"kind": "schedule", "key": sender, "name": "every 100ms", "id": schedule[16:]})
        self.assertEqual([(each["kind"], each["id"][16:]) for each in self.turns(sender, 2)[1]["effects"]], [("cancel", schedule[16:])])

    def test_a_call_from_a_handler_is_told_from_a_client(self):
        called = self.key(self.b)
        self.turn(self.key(self.a), lambda request: call(request.host, "POST", route(called), **request.chain).status)
        self.assert_turns(called, "trigger", ({"kind": "handler"},))

    def test_an_alarm_is_an_effect(self):
        self.turn(key := self.key(self.b), respond(Ringside_Alarm="2099-01-02T03:04:05Z"))
        self.assert_turns(key, "effects", ([{"kind": "alarm", "name": "2099-01-02T03:04:05.000Z"}],))

    def test_a_failed_turn_has_no_effects(self):
        self.turn(key := self.key(self.b), lambda request: request.send(key) and 500)
        self.assert_turns(key, "failed effects", (True, None))

    def test_the_effects_of_a_fan_out_are_counted_and_a_long_key_is_truncated(self):
        key, long_key = self.key(self.b), "\u20ac" * 200
        self.turn(key, respond(*({"send": receiver, "path": "/in", "delay": "1h"} for receiver in [long_key, *map(str, range(49))])))
        turn, = self.turns(key, 1)
        self.assertEqual(len(turn["effects"]) + turn["effects_omitted"], 50)
        self.assertEqual([(each["key"], "key_truncated" in each) for each in turn["effects"][:2]], [(long_key[:66], True), ("0", False)])


class PersonalData(HistorySteps, OwnMembers):
    def fail_at_both_members(self):
        a, b = self.start("ab", "--dev")
        key = self.key(b, fail("Evelyn has no address"))
        self.post(key)
        call(b, "POST", "/v1/drain")
        self.wait(lambda: a.owner(key) == b.owner(key) == "a", "a owns the key")
        self.post(key)
        self.assertEqual([each["node"] for each in self.failures(key, 1, 1)], ["b", "a"])
        return key

    def details(self, key):
        seen = activity(self.a, key)
        return {name for turn in seen["turns"] + seen["failed_turns"] if turn["kind"] != "call" for name in DETAILS & turn.keys()}

    def test_an_erasure_removes_the_details_from_every_member_but_leaves_those_of_other_keys(self):
        key = self.fail_at_both_members()
        self.post(other := self.key(self.a, fail("kept")))
        self.ringside("state", "rm", key, code=4)
        self.assertEqual(self.details(key), {"trigger", "response"})
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").status, 204)
        self.assertEqual(self.details(key), set())
        self.assertEqual(self.failures(other, 1)[0]["response"], "kept")
        self.assertNotIn("Evelyn", "".join(host.daemon.log() for host in self.cluster.hosts))

    def test_the_name_in_the_path_of_a_call_is_not_kept(self):
        a, = self.start()
        self.sent(send(a, key := self.key(), Ringside_Delay="1h", Ringside_Name="Evelyn"))
        cancel(a, key, "Evelyn")
        self.assert_turns(key, "path", ("/v1/send",), ("/v1/messages",))

    def test_a_handler_that_erases_its_own_key_leaves_no_details(self):
        a, = self.start()

        def erase_and_fail(request):
            self.assertEqual(call(a, "POST", f"/v1/state/{request.key}?erase=true").status, 204)
            return 500, {}, b"Goodbye, Evelyn"

        self.post(key := self.key(a, erase_and_fail))
        self.failures(key, 1)
        self.assertEqual(self.details(key), set())

    def test_an_erasure_by_prefix_finds_a_key_that_has_never_stored_anything(self):
        key = self.fail_at_both_members()
        self.apps.handlers["other"] = fail("kept")
        self.post("other")
        self.ringside("state", "rm", "--all", "--prefix", key[:-1], code=4)
        self.assertEqual(self.details(key), set())
        self.assertEqual(self.failures("other", 1)[0]["response"], "kept")
        for query in ("", "?prefix=", "?key=other"):
            self.assertEqual(call(self.a, "DELETE", f"/v1/keys{query}").status, 400)

    def wait_back_without_details(self, key, failures):
        self.wait(lambda: len(activity(self.a, key)["failed_turns"]) == failures and not self.details(key), "it is back without details")

    def test_a_member_that_misses_the_call_of_an_erasure_is_called_again(self):
        key = self.fail_at_both_members()
        self.assertEqual(self.a.get("/v1/faults/b", method="PUT", body=b'{"drop": true}').status, 200)
        self.assertEqual(call(self.a, "DELETE", f"/v1/keys?prefix={key}").status, 204)
        self.a.get("/v1/faults/b", method="DELETE")
        self.wait_back_without_details(key, 2)

    def test_the_former_address_of_a_member_neither_counts_as_a_missed_erasure_nor_hides_one(self):
        a, b = self.start("ab", "--dev")
        b.daemon.kill()
        self.wait(lambda: self.cluster.agree([a]), "the former address is faulty")
        b.move()
        self.restart(b)
        self.post(key := self.key(b, fail("Evelyn has no address")))
        self.failures(key, 1)
        self.assertEqual(call(a, "DELETE", "/v1/keys?prefix=other").status, 204)
        self.assertEqual(self.details(key), {"trigger", "response"})

        self.assertEqual(a.get("/v1/faults/b", method="PUT", body=b'{"drop": true}').status, 200)
        self.assertEqual(call(a, "DELETE", f"/v1/keys?prefix={key}").status, 204)
        a.get("/v1/faults/b", method="DELETE")
        self.assertEqual(call(a, "DELETE", "/v1/keys?prefix=other").status, 204)
        self.wait_back_without_details(key, 1)

    def test_a_member_that_was_cut_off_during_an_erasure_catches_up_even_if_the_erasing_member_is_gone(self):
        a, b, c = self.start("abc", "--dev", "--gossip-suspect-timeout", "300ms")
        self.post(key := self.key(c, fail("Evelyn has no address")))
        self.failures(key, 1)
        self.assertEqual(c.get("/v1/faults/*", method="PUT", body=b'{"drop": true}').status, 200)
        self.wait(lambda: all(call(host, "GET", f"/v1/members/{name}").json()["status"] == "faulty"
                              for host, name in ((a, "c"), (b, "c"), (c, "a"), (c, "b"))), "the sides have given each other up")
        self.assertEqual(call(b, "DELETE", f"/v1/keys?prefix={key}").status, 204)
        b.kill()
        c.get("/v1/faults/*", method="DELETE")
        self.wait_back_without_details(key, 1)

    def test_the_role_read_sees_that_a_turn_failed_but_no_details(self):
        app, read, tokens = "a" * 20, "r" * 20, self.folder / "tokens"
        tokens.write_text(f"app {app}\nread {read}\n")
        tokens.chmod(0o600)
        self.a = self.add("a", "--api-token-file", tokens, "--listen-api", f"0.0.0.0:{(everywhere := free_port())}")
        self.a.start_daemon()
        self.a.api_port = everywhere  # each caller of a listener on loopback has the role app
        self.wait(lambda: "app_up" in self.a.daemon.log() and call(self.a, "GET", "/v1/readyz", Ringside_Token=read).status == 204, "a is ready")
        self.apps.handlers["k"] = fail("Evelyn has no address")
        call(self.a, "POST", route("k"), Ringside_Token=app)

        def seen_by(token):
            return self.wait(lambda: (seen := call(self.a, "GET", "/v1/keys/k", Ringside_Token=token).json())["failed_turns"] and seen, "it has failed")

        self.assertEqual((seen_by(app)["details"], "Evelyn" in json.dumps(seen_by(app))), (True, True))
        limited = seen_by(read)
        self.assertEqual((limited["details"], limited["turns"][0]["failed"]), (False, True))
        self.assertEqual(DETAILS & {*limited["turns"][0], *limited["failed_turns"][0]}, set())
        for method, target in (("GET", "/v1/failures"), ("GET", "/v1/failed-turns"), ("DELETE", "/v1/keys?prefix=k")):
            self.assertEqual(call(self.a, method, target, Ringside_Token=read).status, 403)
