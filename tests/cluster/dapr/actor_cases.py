"""Cases of Dapr's HTTP API for actors, for any sidecar that offers it: what daprd 1.16 does, and for ringside also what it does
better. actor_app.py has the app and the client.

Each method of a class of cases is one, and its docstring says what has to happen.
"""
import contextlib
import json
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from dapr.actor_app import (Actor, App, Fault, IDLE, active, actors, apps, ask, background, check, check_error, check_times,
                            check_turns, delete, reply, sidecars, slow, upsert, wait_for_host, wait_until_ready)
from support import wait_until


class Cases:
    """Each method is a case, and its docstring says what Dapr does. Names with an underscore in front are no cases."""
    alone = False  # whether they must not run beside others
    better = False  # whether daprd does something else, and ringside the right thing


class Calls(Cases):
    def every_verb_arrives_as_put(self):
        """GET, POST, PUT and DELETE all call the method; the app always gets a PUT."""
        actor = active()
        for verb in "GET", "POST", "PUT", "DELETE":
            check(f"status of {verb}", actor.call("act", verb=verb).status, 200)
        check("requests", [(it.verb, it.path) for it in actor.requests], [("PUT", f"{actor.path}/method/act")] * 4)

    def body_type_and_query_arrive(self):
        """The app gets the body byte by byte, its content type and the query."""
        actor = active()
        actor.call("act?a=1&b=%20x", bytes(range(256)), headers={"Content-Type": "application/x-thing"})
        request = actor.requests[0]
        check("path", request.path, f"{actor.path}/method/act?a=1&b=%20x")
        check("body", (request.headers["Content-Type"], request.body), ("application/x-thing", bytes(range(256))))

    def headers_arrive(self):
        """The caller's own headers reach the app, with those for tracing and authorization."""
        sent = {"X-Own": "1", "Authorization": "Bearer t", "Cookie": "c=d", "User-Agent": "me/1", "Accept": "text/x",
                "Traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
        actor = active()
        actor.call(headers=sent)
        check("headers", {name: actor.requests[0].headers[name] for name in sent}, sent)

    def answer_comes_back(self):
        """The caller gets the app's body, content type and headers, repeated ones too."""
        actor = active()
        headers = [("Content-Type", "text/x"), ("Set-Cookie", "a=b"), ("Set-Cookie", "c=d"), ("X-Own", "1")]
        actor.method = lambda request: reply(b"\0\xffhello", headers=headers)
        answer = actor.call()
        check("answer", (answer.status, answer.body), (200, b"\0\xffhello"))
        check("headers", sorted(set(answer.headers.items()) & set(headers)), headers)

    def errors_of_the_app_become_500(self):
        """Whatever error status the app gives, the caller gets 500, and the app's status and text in the message."""
        actor = active()
        for status in 400, 403, 409, 500, 503:
            actor.method = lambda request: reply(b"no coins", status)
            answer = actor.call()
            check_error(answer, 500, "ERR_ACTOR_INVOKE_METHOD")
            message = json.loads(answer.body)["message"]
            check("message tells", [text in message for text in (str(status), "no coins")], [True, True])

    def unknown_method_gives_500(self):
        """A 404 of the app is an error like any other, not a 404 for the caller."""
        actor = active()
        actor.method = lambda request: reply(status=404)
        check_error(actor.call(), 500, "ERR_ACTOR_INVOKE_METHOD")

    def unknown_type_gives_500(self):
        """A call to a type that no app offers gives 500 after some seconds."""
        check_error(Actor("nobody").call(), 500, "ERR_ACTOR_INVOKE_METHOD")

    def health_is_reported(self):
        """SDKs wait until /v1.0/healthz or /v1.0/healthz/outbound gives 204."""
        check("statuses", [ask("GET", f"/v1.0/healthz{it}").status for it in ("", "/outbound")], [204, 204])


class State(Cases):
    def value_is_saved_and_read(self):
        """POST and PUT save with 204; the value comes back as JSON."""
        actor = active()
        for verb, value in ("POST", 1), ("PUT", "two"):
            answer = actor.save(upsert("k", value), verb=verb)
            check("answer to saving", (answer.status, answer.body), (204, b""))
            answer = actor.read("k")
            check("status and type", (answer.status, answer.headers["Content-Type"]), (200, "application/json"))
            check("value", answer.body, json.dumps(value).encode())

    def missing_key_gives_204(self):
        """Reading what is not there gives 204 without a body, for unknown actors and types too."""
        for actor in active(), Actor(), Actor("nobody"):
            check("answer", (actor.read("k").status, actor.read("k").body), (204, b""))

    def only_active_actors_save(self):
        """An actor that was not called yet has no state to change."""
        check_error(Actor().save(upsert("k", 1)), 400, "ERR_ACTOR_INSTANCE_MISSING")

    def operations_run_in_order(self):
        """In one transaction the later operation on a key wins."""
        actor = active()
        actor.save(upsert("a", 1), upsert("a", 2), upsert("b", 1), delete("b"), delete("c"), upsert("c", 3))
        check("values", [actor.read(key).body for key in "abc"], [b"2", b"", b"3"])

    def deleted_key_is_gone(self):
        """A deleted key reads as missing; deleting it again is no error."""
        actor = active()
        actor.save(upsert("k", 1))
        answers = actor.save(delete("k")), actor.read("k"), actor.save(delete("k"))
        check("statuses", [answer.status for answer in answers], [204] * 3)

    def scalars_keep_their_bytes(self):
        """Plain values come back in the same bytes, text in UTF-8."""
        actor = active()
        for value in "null", "true", "false", "0", "-1.5", "9007199254740991", '""', '"é€😀"', '"\\n"', "[]", "{}":
            actor.save(upsert("k", json.loads(value)))
            check("value", actor.read("k").body.decode(), value)

    def objects_keep_their_values(self):
        """Objects and lists come back equal; the order of keys and the escapes may differ."""
        actor = active()
        value = {"d": 1, "c": [1, 2.5, None, True, "<é&>"], "b": {"": {}}, "a": "\0\u2028"}
        actor.save(upsert("k", value))
        check("value", json.loads(actor.read("k").body), value)

    def bad_operation_saves_nothing(self):
        """An operation that is unknown or incomplete fails the transaction; the good one beside it is not saved."""
        actor = active()
        for bad in {"operation": "frob", "request": {"key": "b"}}, {"operation": "upsert"}, upsert("", 1), delete(""):
            check_error(actor.save(upsert("good", 1), bad), 500, "ERR_ACTOR_STATE_TRANSACTION_SAVE")
        check("status of the good key", actor.read("good").status, 204)

    def malformed_request_gives_400(self):
        """What is not a JSON list of operations is refused."""
        actor = active()
        for body in "", "{}", "[1]", "hello":
            check_error(ask("POST", f"/v1.0{actor.path}/state", body), 400, "ERR_MALFORMED_REQUEST")

    def value_expires(self):
        """ttlInSeconds, a text, removes the value in time and leaves others alone."""
        actor = active()
        actor.save(upsert("short", 1, metadata={"ttlInSeconds": "2"}), upsert("long", 1))
        check("statuses at first", [actor.read("short").status, actor.read("long").status], [200, 200])
        time.sleep(3.5)
        check("statuses after 3.5 s", [actor.read("short").status, actor.read("long").status], [204, 200])


class Turns(Cases):
    def one_call_at_a_time(self):
        """Calls to one actor run one after another, in the order they came."""
        actor, calls = active(), []
        actor.method = slow(0.25)
        for number in range(6):
            calls.append(background.submit(actor.call, body=str(number)))
            time.sleep(0.1)
        check("statuses", {call.result().status for call in calls}, {200})
        check_turns(actor.requests)
        check("order", [request.body for request in actor.requests], [b"0", b"1", b"2", b"3", b"4", b"5"])

    def counter_loses_no_update(self):
        """An app that reads, adds and saves in each call ends at the number of calls."""
        def add(_):
            count = int(actor.read("count", actor.host).body or 0) + 1
            return reply(status=200 if actor.save(upsert("count", count)).status == 204 else 500)
        actor = active()
        actor.method = add
        check("statuses", {it.result().status for it in [background.submit(actor.call) for _ in range(20)]}, {200})
        check("count", actor.read("count").body, b"20")

    def other_actors_do_not_wait(self):
        """Different actors work at the same time."""
        def meet(_):
            with contextlib.suppress(threading.BrokenBarrierError):
                all_inside.wait()
            return reply()
        crowd, all_inside = [active() for _ in range(6)], threading.Barrier(6, timeout=15)
        for actor in crowd:
            actor.method = meet
        check("statuses", {it.result().status for it in [background.submit(actor.call) for actor in crowd]}, {200})
        check("six calls are in the apps at the same time", not all_inside.broken, True)

    def call_to_itself_waits(self):
        """Without reentrancy a call from an actor to itself waits for ever; when it is given up, the actor goes on."""
        def call_itself(request):
            if request.path.endswith("inner"):
                return reply()
            try:
                return reply(b"%d" % actor.call("inner", timeout=1).status)
            except TimeoutError:
                return reply(b"waited")
        actor = active()
        actor.method = call_itself
        check("inner call", actor.call("outer").body, b"waited")
        check("status of the next call", actor.call("inner").status, 200)

    def reentrant_call_gets_in(self):
        """With reentrancy the app gets a Dapr-Reentrancy-Id; calls that carry it come back in through other actors."""
        def pass_on(request):
            if request.body == b"3":
                return reply(b"done")
            headers = {"Dapr-Reentrancy-Id": request.headers["Dapr-Reentrancy-Id"]}
            following = {b"1": (second, b"2"), b"2": (first, b"3")}
            actor, body = following[request.body]
            return reply(actor.call(body=body, headers=headers, timeout=10).body)
        first, second = active("nested"), active("nested")
        first.method = second.method = pass_on
        check("answer", first.call(body=b"1").body, b"done")
        check("ids", len({it.headers["Dapr-Reentrancy-Id"] for it in first.requests + second.requests}), 1)


class _Schedules(Cases):
    """What timers and reminders have in common."""
    name = callback = error = None

    def callback_brings_the_data(self):
        """The app gets a PUT with JSON: the data, and dueTime and period as texts."""
        actor = Actor()
        answer = actor.schedule(self.name, {"dueTime": "100ms", "data": {"b": [1, None], "a": "é"}})
        check("answer", (answer.status, answer.body), (204, b""))
        request = actor.wait("PUT")[0]
        check("path", request.path, f"{actor.path}/method/{self.callback}")
        check("content type", request.headers["Content-Type"], "application/json")
        body = json.loads(request.body)
        check("data", body["data"], {"b": [1, None], "a": "é"})
        check("types", [type(body[key]) for key in ("dueTime", "period")], [str, str])

    def repeats_are_counted(self):
        """R3/PT1S calls three times, the first at dueTime."""
        actor, start = active(), time.time()
        actor.schedule(self.name, {"dueTime": "1s", "period": "R3/PT1S"}, "PUT")
        check_times(actor.requests, start, 1, 2, 3)

    def ttl_ends_it(self):
        """After ttl no more callbacks come."""
        actor, start = active(), time.time()
        actor.schedule(self.name, {"dueTime": "0s", "period": "1s", "ttl": "2500ms"})
        check_times(actor.requests, start, 0, 1, 2)

    def times_of_sdks_are_understood(self):
        """SDKs write Go durations, some with parts of zero and either micro sign, ISO 8601, or a date."""
        date = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2))
        times, start = ["1s", "0h0m1s0ms", "0h0m1s0ms0\u00b5s", "0h0m1s0ms0\u03bcs", "1.5s", "PT1S", date], time.time()
        crowd = [Actor() for _ in times]
        check("statuses", [it.schedule(self.name, {"dueTime": due}).status for it, due in zip(crowd, times)], [204] * 7)
        for actor in crowd:
            check_times(actor.wait("PUT"), start, 1)

    def new_settings_replace_the_old(self):
        """Registering the same name again replaces the first."""
        actor, start = active(), time.time()
        actor.schedule(self.name, {"dueTime": "1s", "period": "1s", "data": "old"})
        actor.schedule(self.name, {"dueTime": "2s", "data": "new"})
        check_times(actor.requests, start, 2)
        check("data", json.loads(actor.requests[0].body)["data"], "new")

    def deleted_one_is_silent(self):
        """DELETE stops the callbacks; for an unknown name it is no error."""
        actor = active()
        actor.schedule(self.name, {"dueTime": "0s", "period": "2s"})
        actor.wait("PUT")
        check("statuses", [actor.cancel(self.name).status, actor.cancel(self.name).status], [204, 204])
        time.sleep(3)
        check("callbacks", len(actor.requests), 1)

    def wrong_settings_are_refused(self):
        """Times that cannot be read give 500, JSON of the wrong shape gives 400."""
        for settings in {"dueTime": "soon"}, {"dueTime": "1"}, {"period": "often"}, {"dueTime": "0s", "ttl": "x"}:
            check_error(Actor().schedule(self.name, settings), 500, self.error)
        for settings in "", "[]", {"dueTime": 1}:
            check_error(Actor().schedule(self.name, settings), 400, "ERR_MALFORMED_REQUEST")


class Timers(_Schedules):
    name, callback, error = "timers/t", "timer/t", "ERR_ACTOR_TIMER_CREATE"

    def first_call_comes_at_once(self):
        """Without dueTime a timer begins now; its callback repeats the settings as they were written."""
        actor, start = active(), time.time()
        actor.schedule(self.name, {"period": "R2/PT1S", "callback": "tick"})
        check_times(actor.requests, start, 0, 1)
        check("body", json.loads(actor.requests[0].body), {"callback": "tick", "dueTime": "", "period": "R2/PT1S"})


class Reminders(_Schedules):
    name, callback, error = "reminders/r", "remind/r", "ERR_ACTOR_REMINDER_CREATE"

    def first_call_comes_after_a_period(self):
        """Without dueTime a reminder, unlike a timer, begins after one period; it needs one of the two."""
        actor, start = active(), time.time()
        actor.schedule(self.name, {"period": "R2/PT1S"})
        check_times(actor.requests, start, 1, 2)
        check_error(actor.schedule(self.name, {}), 500, self.error)

    def failed_callback_is_repeated(self):
        """When the callback fails it comes again after a second, until the app answers 200."""
        actor, start = active(), time.time()
        actor.method = lambda request: reply(status=500 if len(actor.requests) < 3 else 200)
        actor.schedule(self.name, {"dueTime": "0s"})
        check_times(actor.requests, start, 0, 1, 2)

    def it_can_be_read(self):
        """GET tells data and dueTime with the actor's type and id; of one that is unknown or over it gives {}."""
        actor = active()
        actor.schedule(self.name, {"dueTime": "1h", "data": {"a": 1}})
        wanted = {"data": {"a": 1}, "dueTime": "1h", "actorType": "plain", "actorID": actor.name}
        answers = [ask("GET", f"/v1.0{actor.path}/reminders/{name}") for name in ("r", "none")]
        check("answers", [(it.status, json.loads(it.body)) for it in answers], [(200, wanted), (200, {})])


class Idle(Cases):
    def actor_is_deactivated(self):
        """An actor without calls for actorIdleTimeout is ended with DELETE /actors/TYPE/ID; a call puts this off."""
        actor = active("brief")
        for _ in range(3):
            time.sleep(IDLE / 2)
            actor.call()
        last, start = actor.wait("DELETE")[0], actor.wait("PUT", 3)[-1].start
        check("request", (last.path, last.body), (actor.path, b""))
        check_times([last], start, IDLE)

    def state_outlives_the_actor(self):
        """After its deactivation an actor's state is still there, and the next call brings the actor back."""
        actor = active("brief")
        actor.save(upsert("k", 1))
        actor.wait("DELETE")
        check("value", actor.read("k").body, b"1")
        check("statuses", [actor.call().status, actor.save(upsert("k", 2)).status], [200, 204])
        actor.wait("DELETE", 2)

    def reminder_wakes_the_actor(self):
        """A reminder comes even though its actor was deactivated before."""
        actor, start = active("brief"), time.time()
        actor.schedule("reminders/r", {"dueTime": f"{IDLE + 2}s"})
        reminders = actor.wait("remind")
        check("requests", [request.verb for request in actor.requests], ["DELETE", "PUT"])
        check_times(reminders, start, IDLE + 2)
        actor.wait("DELETE", 2)


class Busy(Cases):
    alone = True

    def callbacks_wait_for_their_turn(self):
        """Timers and reminders take turns with calls."""
        actor = active()
        actor.method = slow(1)
        call = background.submit(actor.call)
        actor.wait("hello")
        for name in "timers/t", "reminders/r":
            actor.schedule(name, {"dueTime": "0s"})
        actor.wait("PUT", 3)
        check("status of the call", call.result().status, 200)
        wait_until(lambda: all(request.end < float("inf") for request in actor.requests), 15, "the callbacks end")
        check_turns(actor.requests)


class TwoHosts(Cases):
    def call_reaches_the_other_host(self):
        """A call at any sidecar reaches the one host of the actor, and its answer comes back."""
        actor = active(host=1)
        actor.method = lambda request: reply(request.body, headers=[("Content-Type", "text/x"), ("X-Own", "1")])
        for sidecar in 0, 1:
            answer = actor.call(body=b"\0\xff", headers={"X-Own": "2"}, host=sidecar)
            check("answer", (answer.status, answer.body), (200, b"\0\xff"))
            check("headers", [answer.headers[name] for name in ("Content-Type", "X-Own")], ["text/x", "1"])
        check("hosts and headers", [(it.host, it.headers["X-Own"]) for it in actor.requests], [(1, "2")] * 2)

    def calls_from_both_take_turns(self):
        """One at a time holds for the calls of both sidecars together."""
        actor = active(host=1)
        actor.method = slow(0.1)
        calls = [background.submit(actor.call, host=number % 2) for number in range(10)]
        check("statuses", {call.result().status for call in calls}, {200})
        check_turns(actor.requests)


class FailedApp(Cases):
    alone = True

    def its_actors_go_on_elsewhere(self):
        """When an app fails its health check its actors go on at the other host, with state and reminders."""
        actor = active(host=1)
        actor.save(upsert("k", 1))
        actor.schedule("reminders/r", {"dueTime": "0s", "period": "1s"})
        actor.wait("remind")
        apps[1].healthy = False
        try:
            wait_for_host(actor, 0)
            check("value", actor.read("k").body, b"1")
            actor.requests.clear()
            check("hosts of reminders", {request.host for request in actor.wait("remind", 2)}, {0})
        finally:
            apps[1].healthy = True
            wait_until_ready()


class Better(Cases):
    """What daprd 1.16 does otherwise, without an app that could count on it."""
    better = True

    def numbers_keep_all_digits(self):
        """Dapr rounds integers beyond 2^53, and with Redis the keys of objects change places."""
        actor = active()
        value = '{"z":9007199254740993,"a":1.10}'
        ask("POST", f"/v1.0{actor.path}/state", '[{"operation":"upsert","request":{"key":"k","value":%s}}]' % value)
        check("value", actor.read("k").body.decode(), value)

    def any_success_of_the_app_is_one(self):
        """For Dapr only 200 is a success."""
        actor = active()
        for status in 201, 202, 204:
            actor.method = lambda request: reply(status=status)
            check("status", actor.call().status, status)

    def caller_that_gives_up_does_not_end_the_turn(self):
        """With Dapr the next call begins while the app still works on the one whose caller has gone."""
        actor = active()
        actor.method = slow(1.5)
        try:
            actor.call(timeout=0.3)
        except TimeoutError:
            pass
        check("status", actor.call().status, 200)
        check_turns(actor.requests)

    def long_call_is_not_idle(self):
        """Dapr cuts a call that lasts longer than actorIdleTimeout."""
        actor = active("brief")
        actor.method = slow(IDLE + 1)
        check("status", actor.call().status, 200)
        check("requests", [request.verb for request in actor.requests], ["PUT"])

    def timer_ends_with_its_actor(self):
        """With Dapr it goes on and wakes the actor again, unlike its documentation says."""
        actor = active("brief")
        actor.schedule("timers/t", {"dueTime": f"{IDLE + 1}s"})
        actor.wait("DELETE")
        time.sleep(2)
        check("requests", [request.verb for request in actor.requests], ["DELETE"])

    def ids_may_have_any_characters(self):
        """With Dapr a + arrives as a space, and %, ?, # and / break the path; two bars can mix up the state of two actors."""
        for name in "a+b", "50%", "a?b", "a#b", "a/b", "a||b", "\u00e9 \u4e2d":
            actor = Actor(name=name + uuid.uuid4().hex[:4])
            check(f"status for {name}", actor.call().status, 200)
            actor.save(upsert("k", name))
            check(f"state of {name}", json.loads(actor.read("k").body), name)
            actor.schedule("reminders/r", {"dueTime": "0s"})
            actor.wait("remind")

    def app_can_end_reminder_and_timer(self):
        """Dapr's documentation has the header X-DaprReminderCancel for it, and nothing reads it there."""
        actor = active()
        actor.method = lambda request: reply(headers=[("X-DaprReminderCancel", "true")])
        for name in "reminders/r", "timers/t":
            actor.schedule(name, {"dueTime": "0s", "period": "500ms"})
        actor.wait("PUT", 2)
        time.sleep(1.5)
        check("callbacks", len(actor.requests), 2)

    def value_saved_again_without_ttl_stays(self):
        """With Redis it vanishes at the old time."""
        actor = active()
        actor.save(upsert("k", 1, metadata={"ttlInSeconds": "1"}))
        actor.save(upsert("k", 2))
        time.sleep(1.5)
        check("value", actor.read("k").body, b"2")

    def slow_timer_delays_no_other(self):
        """With Dapr all timers of a sidecar run one after another."""
        sleeper, other, released = active(), active(), threading.Event()
        sleeper.method = lambda request: reply(status=200 if released.wait(30) else 500)
        sleeper.schedule("timers/t", {"dueTime": "0s"})
        sleeper.wait("timer")
        other.schedule("timers/t", {"dueTime": "100ms"})
        try:
            other.wait("timer")
        finally:
            released.set()

    def chain_of_calls_has_a_depth(self):
        """maxStackDepth is 3: the fourth call of an actor to itself is an error, and the others end well."""
        def again(request):
            headers = {"Dapr-Reentrancy-Id": request.headers["Dapr-Reentrancy-Id"]}
            return reply(b"%d" % actor.call(headers=headers, timeout=10).status)
        actor = active("shallow")
        actor.method = again
        check("answer", actor.call().status, 200)
        check("calls", len(actor.requests), 3)

    def apps_are_called_by_their_id(self):
        """A request for an app of this id goes to one of its instances, and with Ringside-Key to the owner of the key."""
        answer = ask("GET", "/v1.0/invoke/cases/method/healthz")
        check("status", answer.status, 200)
        hosts = {ask("GET", "/v1.0/invoke/cases/method/healthz", headers={"Ringside-Key": "k"}, host=host)
                 .headers["Ringside-Served-By"] for host in (0, 1)}
        check("instances that serve the key", len(hosts), 1)
        check_error(ask("GET", "/v1.0/invoke/nobody/method/x"), 404, "ERR_DIRECT_INVOKE")

    def other_parts_of_dapr_are_named(self):
        """What ringside does not have gives 501, with what it has instead."""
        for path in "publish/pubsub/topic", "bindings/b", "state/store", "secrets/s/k", "workflows/dapr/w/start":
            check_error(ask("POST", f"/v1.0/{path}", "{}"), 501, "ERR_NOT_IMPLEMENTED")


def run(case):
    """Runs a case and says what is wrong, if anything."""
    try:
        case()
    except Fault as fault:
        return str(fault)
    except Exception as error:
        return f"{type(error).__name__}: {error}; a proper answer was expected"


def all_cases(is_dapr):
    """The cases by name. Those of `Better` are not for daprd."""
    cases = {}
    for group in Cases.__subclasses__() + _Schedules.__subclasses__():
        if group.__name__[0] != "_" and not (is_dapr and group.better):
            for name in dir(group):
                if name[0] != "_" and callable(getattr(group, name)):
                    cases[f"{group.__name__}.{name}"] = getattr(group(), name)
    return cases


def run_all(app_ports, addresses, is_dapr=False, names=None):
    """Runs the cases, or those named, against the sidecars of two apps at these ports. Yields a name and what is wrong."""
    sidecars[:] = addresses
    apps[:] = []
    for port in app_ports:
        apps.append(App(port))
    try:
        wait_until_ready()
        cases = {name: case for name, case in all_cases(is_dapr).items() if not names or name in names}
        with ThreadPoolExecutor(8) as together:
            results = {name: together.submit(run, case) for name, case in cases.items() if not case.__self__.alone}
            for name, result in results.items():
                yield name, result.result()
        for name, case in cases.items():
            if case.__self__.alone:
                yield name, run(case)
        for actor in list(actors.values()):
            for name in actor.schedules:
                actor.cancel(name)
    finally:
        for app in apps:
            app.shutdown()
            app.server_close()
