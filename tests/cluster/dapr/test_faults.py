"""listen.dapr with requests that it must refuse, with its limits, and with an app that fails."""
import base64
import collections
import concurrent.futures
import http.server
import json
import signal
import socket
import socketserver
import subprocess
import threading
import uuid

import pytest

from keyed import WAIT_SECONDS, state
from stores import store_of
from support import ROOT, AppServer, ClusterTest, fetch, free_port, route, wait_until

pytestmark = [pytest.mark.keyed, pytest.mark.dapr]
MESSAGE_MAX = 4 * 1024 * 1024
INVALID_ARGUMENT, ALREADY_EXISTS, PERMISSION_DENIED, RESOURCE_EXHAUSTED, UNIMPLEMENTED, INTERNAL = 3, 6, 7, 8, 12, 13
Request = collections.namedtuple("Request", "verb path headers body")
Reply = collections.namedtuple("Reply", "status text data")


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(tag, value):
    """One field of a message of Protocol Buffers."""
    if isinstance(value, int):
        return varint(tag << 3) + varint(value)
    value = value.encode() if isinstance(value, str) else value
    return varint(tag << 3 | 2) + varint(len(value)) + value


def message(*values):
    """A message whose fields are numbered from 1."""
    return b"".join(field(tag, value) for tag, value in enumerate(values, 1))


def upsert(key, value, **more):
    return {"operation": "upsert", "request": {"key": key, "value": value, **more}}


class UnixServer(AppServer):
    address_family = socket.AF_UNIX
    server_bind = socketserver.TCPServer.server_bind


class App:
    """Has the actor type T. `answer(request)` returns a status and a body; with the status None the connection is closed."""

    def __init__(self, test, socket_path=None):
        self.config = {"entities": ["T"], "reentrancy": {"enabled": True, "maxStackDepth": 2}}
        self.requests, self.healthy = [], True
        self.answer = lambda request: (200, b"")
        app = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                status, body = app.respond(Request(self.command, self.path, self.headers,
                                                   self.rfile.read(int(self.headers.get("Content-Length", 0)))))
                self.close_connection = status is None
                if status:
                    self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

            do_PUT = do_DELETE = do_GET

        server = UnixServer(str(socket_path), Handler) if socket_path else AppServer(("127.0.0.1", 0), Handler)
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.address = f"unix:{socket_path}" if socket_path else f"127.0.0.1:{server.server_port}"

    def respond(self, request):
        if not request.path.startswith(("/actors/", "/plain")):
            return 200 if self.healthy else 503, json.dumps(self.config).encode()
        self.requests.append(request)
        return self.answer(request)

    def got(self, part):
        return [request for request in list(self.requests) if part in f"{request.verb} {request.path}"]


class Sidecar(ClusterTest):
    def add(self, name, app, *flags, timeout=WAIT_SECONDS):
        port = free_port()
        host = self.cluster.add(name, flags=[
            "--listen-dapr", f"127.0.0.1:{port}", "--state-store", store_of(self.folder), "--workers", "1",
            "--app-address", app.address, "--app-health-required", "false", "--forward-timeout", f"{timeout}s", *flags])
        host.dapr_port = port
        return host

    def start(self, *flags, socket_path=None, timeout=WAIT_SECONDS):
        self.app = App(self, socket_path)
        self.host = self.add("a", self.app, *flags, timeout=timeout)
        self.cluster.start()
        self.wait(lambda: b'"type":"T"' in self.ask("GET", "/v1.0/metadata").body, "the app's types are known")

    def wait(self, condition, what):
        wait_until(condition, WAIT_SECONDS, what, [self.host.daemon])

    def ask(self, verb, path, body=None, headers=None):
        """A path without a slash in front is below the type T."""
        return fetch(self.host.dapr_port, path if path.startswith("/") else f"/v1.0/actors/T/{path}", verb, headers,
                     None if body is None else json.dumps(body).encode(), 2 * WAIT_SECONDS)

    def rpc(self, name, sent=b"", how="unary"):
        command = ["node", ROOT / "tests" / "apps" / "grpc_call.js", str(self.host.dapr_port), f"/dapr.proto.runtime.v1.Dapr/{name}", how]
        result = json.loads(subprocess.run(command, input=sent, stdout=subprocess.PIPE, timeout=2 * WAIT_SECONDS, check=True).stdout)
        return Reply(result["status"], result["text"], base64.b64decode(result["data"]))

    def call(self, actor="x", method="m"):
        answer = self.ask("PUT", f"{actor}/method/{method}")
        self.assertEqual(answer.status, 200, answer.body)

    def save(self, *operations):
        return self.ask("POST", "x/state", operations)

    def assert_error(self, answer, status, code, text):
        self.assertEqual(answer.status, status, answer.body[:200])
        self.assertEqual(answer.json()["errorCode"], code)
        self.assertIn(text, answer.json()["message"])

    def assert_rpc_error(self, reply, status, text):
        self.assertEqual(reply.status, status, reply.text)
        self.assertIn(text, reply.text)


class Refusals(Sidecar):
    def test_a_call_that_is_not_served_says_so_without_waiting_for_its_end(self):
        self.start()
        for name, text in {"SubscribeActorEventsAlpha1": "/dapr/config", "GetActorReminder": "GET /v1.0/actors", "InvokeService": "/v1.0/invoke",
                           "ListActorReminders": "names", "UnregisterActorRemindersByType": "names", "SetMetadata": "labels",
                           "SubscribeConfiguration": "settings", "UnlockAlpha1": "as the lock", "OfNextYear": "OfNextYear"}.items():
            with self.subTest(name):
                self.assert_rpc_error(self.rpc(name, message("T", "x", "r"), "unary"), UNIMPLEMENTED, text)
                self.assert_rpc_error(self.rpc(name, message("T", "x", "r"), "stream"), UNIMPLEMENTED, text)
        for path in "/v1.0/metadata/key", "/v1.0-alpha1/unlock/store", "/v1.0-alpha1/subtlecrypto/c/sign":
            self.assert_error(self.ask("PUT", path, {}), 501, "ERR_NOT_IMPLEMENTED", "does not implement")
        self.assert_error(self.ask("GET", "/orders", headers={"dapr-app-id": "shop"}), 501, "ERR_NOT_IMPLEMENTED", "/v1.0/invoke")

    def test_a_grpc_call_without_a_message_is_answered(self):
        self.start()
        self.assert_rpc_error(self.rpc("InvokeActor", how="empty"), INVALID_ARGUMENT, "no message")

    def test_a_grpc_message_is_whole_or_an_error(self):
        self.start()
        self.app.answer = lambda request: (200, b"x" * int(request.body))
        self.assertTrue(self.rpc("InvokeActor", message("T", "x", "m", str(MESSAGE_MAX))) == (0, "", message(b"x" * MESSAGE_MAX)))
        self.assert_rpc_error(self.rpc("InvokeActor", message("T", "x", "m", str(MESSAGE_MAX + 1))), RESOURCE_EXHAUSTED, "the response")
        self.assert_rpc_error(self.rpc("InvokeActor", message("T", "x", "m", b"1" * MESSAGE_MAX)), RESOURCE_EXHAUSTED, "the request")

    def test_metadata_of_a_grpc_call_cannot_change_the_framing_of_the_request(self):
        self.start()
        for name, value in ("X-A", "1\r\nX-B: 2"), ("X-A: 1\r\nX-B", "2"):
            self.assert_rpc_error(self.rpc("InvokeActor", message("T", "x", "m", "body", message(name, value))), INVALID_ARGUMENT, "X-A")
        self.assertEqual(self.app.requests, [])
        metadata = {"Content-Length": "1", "Transfer-Encoding": "chunked", "Host": "other", "dapr-api-token": "t", "X-Own": "1"}
        sent = message("T", "x", "m", "body") + b"".join(field(5, message(*entry)) for entry in metadata.items())
        self.assertEqual(self.rpc("InvokeActor", sent).status, 0)
        request, = self.app.requests
        self.assertEqual(request.body, b"body")
        self.assertEqual([name for name, value in metadata.items() if value in request.headers.get_all(name, [])], ["X-Own"])

    def test_a_transaction_with_an_etag_changes_nothing(self):
        self.start()
        self.call()
        self.assertEqual(self.save(upsert("k", 1, etag=None), upsert("other", 1, etag="")).status, 204)
        for wrong in upsert("k", 2, etag="7"), upsert("k", 2, ETag="7"), {"operation": "delete", "request": {"key": "k", "etag": "7"}}:
            self.assert_error(self.save(upsert("other", 2), wrong), 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE", "etag")
        operations = field(3, message("upsert", "other", field(2, "2"))) + field(3, message("upsert", "k", field(2, "2"), message("etag", "7")))
        self.assert_rpc_error(self.rpc("ExecuteActorStateTransaction", message("T", "x") + operations), INTERNAL, "etag")
        self.assertEqual([self.ask("GET", f"x/state/{key}").body for key in ("k", "other")], [b"1", b"1"])

    def test_a_chain_that_is_too_deep_has_its_own_error(self):
        self.start()
        refused = []

        def again(request):
            chain = request.headers["Dapr-Reentrancy-Id"]
            answer = self.ask("PUT", "x/method/m", headers={"Dapr-Reentrancy-Id": chain})
            if answer.status != 200:
                refused.extend([answer, self.rpc("InvokeActor", message("T", "x", "m", "", message("Dapr-Reentrancy-Id", chain)))])
            return 200, b""
        self.app.answer = again
        self.call()
        self.assert_error(refused[0], 500, "ERR_ACTOR_STACK_DEPTH", "maxStackDepth")
        self.assert_rpc_error(refused[1], RESOURCE_EXHAUSTED, "maxStackDepth")

    def test_a_reminder_needs_a_host_of_its_type(self):
        self.start()
        self.assert_error(self.ask("PUT", "/v1.0/actors/U/x/reminders/r", {"dueTime": "1h"}), 403, "ERR_ACTOR_REMINDER_NON_HOSTED", "type U")
        self.assert_rpc_error(self.rpc("UnregisterActorReminder", message("U", "x", "r")), PERMISSION_DENIED, "type U")

    def test_a_field_of_a_registration_has_its_effect_or_is_refused_by_name(self):
        self.start()
        for kind, name, value in (("reminders", "jitter", "1s"), ("reminders", "callback", "f"), ("reminders", "overwrite", "false"),
                                  ("reminders", "failurePolicy", {"exponential": {}}), ("timers", "failurePolicy", {"drop": {}}),
                                  ("timers", "overwrite", False)):
            self.assert_error(self.ask("PUT", f"x/{kind}/r", {"dueTime": "1h", name: value}), 400, "ERR_MALFORMED_REQUEST", name)
        self.assert_rpc_error(self.rpc("RegisterActorReminder", message("T", "x", "r", "1h") + field(15, 1)), INVALID_ARGUMENT, "'15'")
        self.assertEqual(self.ask("PUT", "x/reminders/r", {"DueTime": "1h", "reminderName": "r", "failurePolicy": None}).status, 204)
        self.assert_error(self.ask("PUT", "x/reminders/r", {"dueTime": "2h", "overwrite": False}), 409, "ERR_ACTOR_REMINDER_ALREADY_EXISTS", "r")
        self.assert_rpc_error(self.rpc("RegisterActorReminder", message("T", "x", "r", "2h") + field(8, 0)), ALREADY_EXISTS, "overwrite")
        self.assertEqual(self.ask("GET", "x/reminders/r").json()["dueTime"], "1h")

    def test_a_setting_of_the_app_that_cannot_be_used_is_logged(self):
        app = App(self)
        app.config["actorIdleTimeout"] = "soon"
        host = self.add("a", app)
        self.cluster.start()
        self.assert_logs(host.daemon, "actorIdleTimeout must be a duration")


class Limits(Sidecar):
    def test_reminders_leave_room_for_the_state(self):
        self.start("--state-value-max", "4KiB")
        self.call()
        answers = [self.ask("PUT", f"x/reminders/r{number}", {"dueTime": "1h", "data": "x" * 500}) for number in range(10)]
        self.assertEqual(answers[0].status, 204)
        self.assert_error(answers[-1], 500, "ERR_ACTOR_REMINDER_CREATE", "state.value_max")
        self.assertEqual(self.save(upsert("k", "x" * 2000)).status, 204)

    def test_a_reminder_does_not_take_the_document_over_the_limit(self):
        self.start("--state-value-max", "4KiB")
        self.call()
        self.assertEqual(self.save(upsert("k", "x" * 3900)).status, 204)
        self.assertEqual(self.ask("PUT", "x/reminders/r", {"dueTime": "1h", "data": "x" * 500}).status, 204)  # the document has only its name
        self.assert_error(self.ask("PUT", f"x/reminders/{'r' * 200}", {"dueTime": "1h"}), 500, "ERR_ACTOR_REMINDER_CREATE", "state.value_max")
        self.assertEqual(self.save(upsert("k", "y" * 3900)).status, 204)

    def test_an_app_can_have_many_types(self):
        self.start()
        app = App(self)
        app.config = {"entities": [f"U{number}" for number in range(50)]}
        self.cluster.start([self.add("b", app)])
        self.wait(lambda: self.ask("PUT", "/v1.0/actors/U49/x/method/m").status == 200, "the other member's types are known")
        self.assertEqual(len(app.requests), 1)

    def test_an_actor_has_a_limited_number_of_timers(self):
        self.start()
        self.assertEqual({self.ask("PUT", f"x/timers/t{number}", {"dueTime": "1h"}).status for number in range(1000)}, {204})
        self.assert_error(self.ask("PUT", "x/timers/more", {"dueTime": "1h"}), 500, "ERR_ACTOR_TIMER_CREATE", "1000 timers")

    def test_timers_of_a_busy_actor_leave_room_for_others(self):
        self.start()
        release = threading.Event()
        self.addCleanup(release.set)
        self.app.answer = lambda request: (200, b"") if "/other/" in request.path or release.wait() else None
        for number in range(100):
            self.assertEqual(self.ask("PUT", f"x/timers/t{number}", {"dueTime": "0s"}).status, 204)
        self.ask("PUT", "other/timers/t", {"dueTime": "0s"})
        self.wait(lambda: self.app.got("/other/"), "the other actor's timer comes")
        release.set()
        self.wait(lambda: len(self.app.got("/x/")) == 100, "all timers of the busy actor come")


class Reminders(Sidecar):
    def wait_until_over(self, actor):
        self.wait(lambda: self.ask("GET", f"{actor}/reminders/r").body == b"{}", f"the reminder of {actor} is over")
        return len(self.app.got(f"/{actor}/method/remind/r"))

    def test_a_reminder_obeys_its_failure_policy(self):
        self.start()
        self.app.answer = lambda request: (500, b"")
        constant = {"constant": {"interval": "0h0m0s20ms0\u03bcs", "maxRetries": 10}}
        for actor, settings in {"drop": {"failurePolicy": {"drop": {}}}, "constant": {"failurePolicy": constant},
                                "periodic": {"failure_policy": {"drop": {}}, "period": "R3/PT0.05S"}}.items():
            self.assertEqual(self.ask("PUT", f"{actor}/reminders/r", {"dueTime": "0s", **settings}).status, 204)
        for actor, policy in {"rpc-drop": field(1, b""), "rpc-constant": field(2, message(field(2, 20_000_000), 2))}.items():
            self.assertEqual(self.rpc("RegisterActorReminder", message("T", actor, "r", "0s") + field(9, policy)).status, 0)
        attempts = {"drop": 1, "constant": 11, "periodic": 3, "rpc-drop": 1, "rpc-constant": 3}
        self.assertEqual({actor: self.wait_until_over(actor) for actor in attempts}, attempts)

    def test_an_attempt_that_does_not_reach_the_app_does_not_count(self):
        forward_timeout = 2
        self.start("--app-max-concurrency", "1", timeout=forward_timeout)
        release = threading.Event()
        self.addCleanup(release.set)
        self.app.answer = lambda request: (200, b"") if release.wait() else None
        caller = threading.Thread(target=self.host.get, args=[route("k", "/plain")], kwargs={"headers": {"Ringside-Timeout": "1h"}, "timeout": 60})
        caller.start()
        self.wait(lambda: self.app.requests, "a request has the app's only slot")
        self.assertEqual(self.ask("PUT", "x/reminders/r", {"dueTime": "0s", "failurePolicy": {"drop": {}}}).status, 204)
        # An attempt waits for a slot for half of its timeout, which is ten times forward.timeout.
        slot_wait = 10 * forward_timeout / 2
        wait_until(lambda: "actor_callback_failed" in self.host.daemon.log(), slot_wait + WAIT_SECONDS,
                   "the reminder's first attempt gives up", [self.host.daemon])
        release.set()
        caller.join()
        self.assertEqual(self.wait_until_over("x"), 1)

    def test_a_reminder_is_a_message_of_its_actor_which_gets_no_other(self):
        self.start()
        self.assertEqual(self.ask("PUT", "x/reminders/r", {"dueTime": "1h"}).status, 204)
        [listed] = self.host.get("/v1/messages").json()["messages"]
        self.assertEqual((listed["key"], listed["receiver"], listed["name"]), ("dapr/T/x", "dapr/T/x", "reminder:r"))
        self.assertEqual(self.host.get("/v1/alarms").json(), {"alarms": []})
        refused = self.host.get("/v1/send/dapr%2FT%2Fx/in", method="POST")
        self.assertEqual((refused.status, refused["Ringside-Error"]), (400, "bad_key"))
        self.assertEqual(self.host.get("/v1/messages/dapr%2FT%2Fx/reminder:r", method="DELETE").status, 204)
        self.assertEqual(self.ask("GET", "x/reminders/r").body, b"{}")

    def test_a_member_without_listen_dapr_keeps_a_reminder_and_says_why(self):
        self.start()
        self.assertEqual(self.ask("PUT", "x/reminders/r", {"period": "1s"}).status, 204)
        self.host.kill()
        plain = self.cluster.add("b", flags=["--state-store", store_of(self.folder), "--app-address", self.app.address])
        self.cluster.hosts.remove(self.host)
        self.cluster.start([plain])
        self.assert_logs(plain.daemon, "it is an actor's reminder")
        wait_until(lambda: [(each["state"], each.get("cause")) for each in plain.get("/v1/messages").json()["messages"]]
                   == [("failing", "it is an actor's reminder")], WAIT_SECONDS, "the list has the cause")

    def test_a_message_of_an_actor_joins_no_turn(self):
        def answer(request):
            chain = {"Ringside-Call-Chain": request.headers.get("Ringside-Call-Chain", ""), "Ringside-Delay": "1h"}
            return 500, self.host.get("/v1/send/k/in", method="POST", headers=chain).body

        self.start()
        self.app.answer = answer
        sent = self.ask("PUT", "x/method/m").body
        self.assertEqual([each["key"] for each in self.host.get("/v1/messages").json()["messages"]], ["k"], sent)

    def test_reminders_that_were_due_long_ago_come(self):
        self.start()
        for actor, due in {"unix": "1970-01-01T00:00:00Z", "go": "0001-01-01T00:00:00Z"}.items():
            self.assertEqual(self.ask("PUT", f"{actor}/reminders/r", {"dueTime": due}).status, 204)
            self.assertEqual(self.wait_until_over(actor), 1)

    def test_many_reminders_of_an_actor_can_be_due_at_the_same_time(self):
        self.start()
        release = threading.Event()
        self.addCleanup(release.set)
        self.app.answer = lambda request: (200, b"") if release.wait() else None
        for number in range(60):
            self.assertEqual(self.ask("PUT", f"x/reminders/r{number}", {"dueTime": "2020-01-01T00:00:00Z"}).status, 204)
        release.set()
        self.wait(lambda: len({request.path for request in self.app.got("remind")}) == 60, "all reminders come")


class StaleInstances(Sidecar):
    def activate_with_state(self, saves=2):
        self.call()
        for value in range(saves):
            self.assertEqual(self.save(upsert("k", value)).status, 204)

    def change_state_elsewhere(self):
        self.assertEqual(state(self.host, "dapr/T/x", "DELETE").status, 204)
        self.app.requests.clear()

    def verbs_of_next_call(self):
        self.wait(lambda: self.ask("PUT", "x/method/m").status == 200, "the actor answers")
        return [request.verb for request in self.app.requests]

    def test_a_failed_deactivation_is_repeated_before_the_next_call(self):
        self.start()
        statuses = []
        self.app.answer = lambda request: (statuses.pop(0) if request.verb == "DELETE" else 200, b"")
        for row in [503, 200], [None, 200], [500, 200], [404], [500, 500, 500]:
            with self.subTest(row):
                self.activate_with_state()
                statuses[:] = row
                self.change_state_elsewhere()
                self.assertEqual(self.verbs_of_next_call(), ["DELETE"] * len(row) + ["PUT"])

    def test_an_instance_whose_save_is_too_large_is_deactivated(self):
        self.start("--state-value-max", "4KiB")
        for size in 5000, 10_000:  # the second is refused before its operations are read
            with self.subTest(size):
                self.activate_with_state()
                self.app.requests.clear()
                self.assert_error(self.save(upsert("k", "x" * size)), 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE", "state.value_max")
                self.assertEqual(self.verbs_of_next_call(), ["DELETE", "PUT"])

    def test_state_that_is_empty_again_is_a_change(self):
        self.start()
        self.activate_with_state(saves=1)
        self.change_state_elsewhere()
        self.assert_error(self.save(upsert("k", 2)), 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE", "will be reactivated")

    def test_an_app_that_was_only_unhealthy_still_has_its_instances(self):
        """Behind a Unix socket, ringside cannot tell one process of the app from the next."""
        self.start("--app-health-path", "/healthz", "--app-health-interval", "50ms",
                   "--app-health-timeout", "1m", "--app-health-fail", "1", "--app-grace", "0s", socket_path=self.folder / "app.sock")
        self.activate_with_state()
        self.change_state_elsewhere()
        self.app.healthy = False
        self.assert_logs(self.host.daemon, "app_down")
        self.app.healthy = True
        self.wait(lambda: self.host.daemon.log().count("app_up") == 2, "the app is up again")
        self.assertEqual(self.verbs_of_next_call(), ["DELETE", "PUT"])

    def restart(self):
        self.host.daemon.kill()
        self.host.daemon.wait()
        self.app.requests.clear()
        self.host.start_daemon()
        self.cluster.wait_ready(self.host)

    def test_an_app_that_has_outlived_its_ringside_still_has_its_instances(self):
        self.start()
        self.activate_with_state()
        self.restart()
        self.app.answer = lambda request: (500 if "RingsideActivate" in request.path else 200, b"")  # as SDKs do
        self.call()
        self.call()
        self.assertEqual([(request.verb, request.path.rpartition("/")[2]) for request in self.app.requests],
                         [("PUT", "RingsideActivate"), ("DELETE", "x"), ("PUT", "m"), ("PUT", "m")])
        self.assertEqual([each["key"] for each in self.host.get("/v1/state").json()["keys"]], ["dapr/T/x"])

    def test_a_new_process_of_the_app_gets_no_deactivation_after_a_restart(self):
        self.start()
        self.activate_with_state()
        former, self.app = self.app, App(self)
        self.host.flags[self.host.flags.index(former.address)] = self.app.address
        self.restart()
        self.assertEqual(self.verbs_of_next_call(), ["PUT"])

    def test_a_timer_that_is_the_first_call_after_a_restart_comes(self):
        self.start()
        self.call()
        self.restart()
        self.assertEqual(self.ask("PUT", "x/timers/t", {"dueTime": "0s"}).status, 204)
        self.wait(lambda: self.app.got("timer/t"), "the timer comes")
        self.assertEqual([request.verb for request in self.app.requests], ["PUT", "DELETE", "PUT"])

    def hold_call(self, *more):
        """Calls of the method `slow`, and requests with the methods `more`, wait in the app until the event is set."""
        release = threading.Event()
        self.addCleanup(release.set)

        def answer(request):
            if request.path.endswith("/slow") or request.verb in more:
                release.wait()
            return 200, b""
        self.app.answer = answer
        return release

    def test_a_handler_that_outlives_the_timeout_keeps_its_turn_for_a_time_and_then_cannot_save(self):
        self.start(timeout=2)
        self.wait(lambda: self.ask("PUT", "x/method/m").status == 200, "the actor answers")
        release = self.hold_call("DELETE")
        self.assertEqual(self.ask("PUT", "x/method/slow").status, 500)
        self.assert_error(self.ask("PUT", "x/method/m"), 500, "ERR_ACTOR_INVOKE_METHOD", "waiting for earlier requests")
        self.assertEqual(self.save(upsert("k", 1)).status, 204)
        wait_until(lambda: self.app.got("DELETE"), 2 * WAIT_SECONDS, "the actor is deactivated", [self.host.daemon])
        self.assert_error(self.save(upsert("k", 2)), 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE", "timed out")
        release.set()
        self.assertEqual(self.verbs_of_next_call()[-3:], ["PUT", "DELETE", "PUT"])

    def test_a_reminder_whose_handler_outlives_the_timeout_runs_once(self):
        self.start(timeout=2)
        release = self.hold_call()
        self.assertEqual(self.ask("PUT", "x/reminders/slow", {"dueTime": "0s"}).status, 204)
        self.wait(lambda: self.app.got("slow"), "the reminder runs")
        self.assertEqual(self.ask("PUT", "x/method/m").status, 500)  # this takes forward.timeout
        release.set()
        self.wait(lambda: self.ask("GET", "x/reminders/slow").body == b"{}", "the reminder is over")
        self.assertEqual(len(self.app.got("slow")), 1)

    def test_the_last_member_does_not_end_before_a_handler_that_has_outlived_its_caller(self):
        self.start(timeout=2)
        release = self.hold_call()
        self.wait(lambda: self.ask("PUT", "x/method/slow") and self.app.got("slow"), "the caller has timed out")
        self.assert_ends_only_after(release)

    def test_the_last_member_does_not_end_before_the_handler_of_a_timer(self):
        self.start()
        release = self.hold_call()
        self.assertEqual(self.ask("PUT", "x/timers/slow", {"dueTime": "0s"}).status, 204)
        self.wait(lambda: self.app.got("slow"), "the timer runs")
        self.assert_ends_only_after(release)

    def test_a_handler_can_save_while_the_last_member_leaves(self):
        self.start()
        self.hold_call()
        self.assertEqual(self.ask("PUT", "x/timers/slow", {"dueTime": "0s"}).status, 204)
        self.wait(lambda: self.app.got("slow"), "the timer runs")
        self.host.daemon.kill(signal.SIGTERM)
        self.wait(lambda: self.host.get("/v1/drain").json()["state"] == "finishing", "the member waits for the handler")
        self.assertEqual(self.save(upsert("k", 1)).status, 204)

    def assert_ends_only_after(self, release):
        self.host.daemon.kill(signal.SIGTERM)
        self.assertRaises(subprocess.TimeoutExpired, self.host.daemon.wait, 3)
        release.set()
        self.assertEqual(self.host.daemon.wait(WAIT_SECONDS), 0)

    def test_a_call_can_neither_save_nor_register_a_reminder_after_its_actor_was_erased(self):
        self.start()
        other = App(self)
        other.config = {"entities": ["U"]}
        of_other = self.start_second(other)
        own = next(name for name in map(str, range(30)) if self.host.owner(f"dapr/T/{name}") == "a")
        reminder = {"dueTime": "1h", "data": "erased"}
        for name in own, of_other:
            release = self.hold_call()
            caller = threading.Thread(target=self.ask, args=("PUT", f"{name}/method/slow"))
            caller.start()
            self.wait(lambda: self.app.got(f"T/{name}/method/slow"), "the call runs")
            self.assertEqual(self.host.get(f"/v1/state/dapr%2FT%2F{name}?erase=true", method="POST").status, 204)
            self.assert_error(self.ask("PUT", f"{name}/reminders/r", reminder), 500, "ERR_ACTOR_REMINDER_CREATE", "erased")
            self.assertEqual(self.ask("POST", f"{name}/state", [upsert("k", 1)]).status, 500)
            release.set()
            caller.join()
            self.wait(lambda: self.ask("PUT", f"{name}/reminders/r", reminder).status == 204, "reminders are taken again")
            self.assertTrue(self.app.got(f"DELETE /actors/T/{name}"))

    def start_second(self, app):
        self.cluster.start([self.add("b", app)])
        self.wait(lambda: any(member["name"] == "b" and member["in_ring"] for member in self.host.members()), "b is in the ring")
        return next(name for name in map(str, range(30)) if self.host.owner(f"dapr/T/{name}") == "b")

    def test_an_actor_that_moves_can_save_until_it_is_deactivated(self):
        self.start()
        saves = {}

        def save_on_deactivation(request):
            if request.verb == "DELETE":
                name = request.path.rpartition("/")[2]
                saves[name] = self.ask("POST", f"{name}/state", [upsert("k", 1)]).status
            return 200, b""
        self.app.answer = save_on_deactivation
        for name in range(30):
            self.call(name)
        moved = self.start_second(App(self))
        self.wait(lambda: moved in saves, "the actor is deactivated")
        self.assertEqual(saves[moved], 204)

    def test_a_call_comes_back_to_its_actor_that_has_moved_meanwhile(self):
        self.start()
        second, has_moved = App(self), threading.Event()
        self.addCleanup(has_moved.set)

        def call_itself(request):
            if not request.path.endswith("/m"):
                return 200, b""
            has_moved.wait()
            chain = {"Dapr-Reentrancy-Id": request.headers["Dapr-Reentrancy-Id"]}
            return self.ask("PUT", request.path.split("/")[3] + "/method/inner", headers=chain).status, b""
        self.app.answer = call_itself
        with concurrent.futures.ThreadPoolExecutor(30) as pool:
            calls = [pool.submit(self.call, name) for name in range(30)]
            try:
                self.wait(lambda: len(self.app.got("/method/m")) == 30, "all calls run")
                self.start_second(second)
                self.wait(lambda: self.call(uuid.uuid4(), "probe") or second.got("/probe"), "the second app gets actors")
            finally:
                has_moved.set()
            for call in calls:
                call.result()
        self.assertEqual(len(self.app.got("/inner")), 30)

    def test_the_owner_of_a_key_sees_what_the_only_host_of_its_type_has_stored(self):
        self.start()
        app = App(self)
        app.config = "no JSON object, so ringside asks again"
        self.start_second(app)
        name = next(name for name in map(str, range(30)) if self.host.owner(f"dapr/U/{name}") == "a")
        row, actor = f"/v1/state/dapr%2FU%2F{name}", f"/v1.0/actors/U/{name}"
        self.assertEqual(self.host.get(row).status, 404)
        app.config = {"entities": ["U"]}
        self.wait(lambda: self.ask("PUT", f"{actor}/method/m").status == 200, "b hosts the actor")
        b = self.cluster.hosts[1]
        self.assertEqual(fetch(b.dapr_port, f"{actor}/state", "POST", body=json.dumps([upsert("k", 1)])).status, 204)
        other = next(f"/v1.0/actors/U/x{n}" for n in range(30) if self.host.owner(f"dapr/U/x{n}") == "a")
        self.assertEqual(self.ask("PUT", f"{other}/method/m").status, 200)
        for value in (1, 2):
            self.assertEqual(fetch(b.dapr_port, f"{other}/state", "POST", body=json.dumps([upsert("k", value)])).status, 204)
            self.assertEqual(self.ask("GET", f"{other}/state/k").json(), value)
        b.daemon.stop()
        self.host.version_of_ring(1)
        self.assertEqual(self.host.get(row).status, 200)

    def test_an_actor_moves_when_the_owner_of_its_key_gets_its_type(self):
        self.start()
        app = App(self)
        app.config = "no JSON object, so ringside asks again"
        moved = self.start_second(app)
        self.assert_logs(self.cluster.hosts[1].daemon, "actor_types_unknown")
        self.call(moved)
        app.config = self.app.config
        self.wait(lambda: self.app.got("DELETE"), "the former host deactivates the actor")
