"""A backlog of jobs must not keep requests, other queues or alarms waiting, and waiting must cost no writes."""
import collections
import contextlib
import sqlite3
import threading

import pytest

from senders import CRASH, PATIENT, Hold, OwnMembers, call, cancel, respond, send
from stores import slice_of
from support import metric

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Gate:
    """The handler of all keys. Each job for /export waits until the test lets one more finish."""

    def __init__(self, test):
        self.permits, self.lock = threading.Semaphore(0), threading.Lock()
        self.running, self.most, self.paths = collections.Counter(), collections.Counter(), []
        test.addCleanup(self.let_finish, 100_000)
        handle = test.apps.handle
        test.apps.handle = lambda request: self.handle(request) or handle(request)

    def handle(self, request):
        self.paths.append(request.path)
        if request.path != "/export":
            return None
        with self.lock:
            self.running[request.host.name] += 1
            self.most[request.host.name] = max(self.most[request.host.name], self.running[request.host.name])
        self.permits.acquire()
        with self.lock:
            self.running[request.host.name] -= 1
        return 200

    def let_finish(self, count):
        self.permits.release(count)

    def begun(self):
        return self.paths.count("/export")


class Backlogs(OwnMembers):
    def setUp(self):
        super().setUp()
        self.gate = Gate(self)

    def export(self, count, owner=None):
        """Each job is in the outbox of its own key."""
        for _ in range(count):
            self.sent(send(self.a, self.key(owner), path="/export"))

    def fan_out(self, sender, receivers):
        self.assertEqual(self.turn(sender, respond(*({"send": key, "path": "/export"} for key in receivers))).status, 200)

    def wait_begun(self, count):
        self.wait(lambda: self.gate.begun() >= count, f"{count} jobs have begun")

    def wait_path(self, path):
        self.wait(lambda: path in self.gate.paths, f"the app has got {path}")

    def test_jobs_leave_a_slot_for_requests(self):
        self.start("a", "--app-max-concurrency", "4", *PATIENT)
        self.export(20)
        self.wait_begun(3)
        self.assertEqual([self.post(self.key()).status for _ in range(10)], [200] * 10)
        self.assertEqual(self.gate.begun(), 3)

    def test_the_queues_of_many_tenants_share_one_turn(self):
        self.start("a", "--app-max-concurrency", "2", *PATIENT)
        for tenant in range(60):
            self.sent(send(self.a, self.key(), path="/export", Ringside_Queue=f"export:{tenant}"))
        self.wait_begun(1)
        self.sent(send(self.a, self.key(), path="/code"))
        for count in range(2, 61):
            self.gate.let_finish(1)
            self.wait_begun(count)
        self.wait_path("/code")
        self.assertLess(self.gate.paths.index("/code"), 30)  # nine were already on their way

    def test_a_job_goes_ahead_of_a_backlog_while_requests_leave_one_slot_for_jobs(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        hold = Hold(self)
        for _ in range(7):
            self.in_background(self.post, self.key(handler=hold))
        self.wait(lambda: len(hold.requests) == 7, "the requests are running")
        self.export(20)
        self.wait(lambda: metric(self.a, "ringside_app_queue") == 5, "five jobs are next in line")
        self.sent(send(self.a, self.key(), path="/code"))
        self.wait(lambda: metric(self.a, "ringside_app_queue") == 6, "the other job is in line too")
        self.gate.let_finish(1)
        self.wait_path("/code")

    def test_a_job_does_not_wait_for_the_long_job_that_has_the_only_slot_for_jobs(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        first, others = Hold(self), Hold(self)
        for hold in [first] + [others] * 6:
            self.in_background(self.post, self.key(handler=hold))
        self.wait(lambda: len(first.requests + others.requests) == 7, "the requests are running")
        self.export(20)
        self.wait_begun(1)
        self.sent(send(self.a, self.key(), path="/code"))
        self.in_background(self.post, self.key(handler=others))
        self.wait(lambda: metric(self.a, "ringside_app_queue") == 7, "the other job and one more request are in line")
        first.release()
        self.wait_path("/code")
        self.assertEqual(self.gate.begun(), 1)

    def calling(self, handler, before=lambda: None):
        """Returns a handler that calls a new key with the given one."""
        callee = self.key(handler=handler)
        return lambda request: (before(), call(request.host, "POST", f"/v1/route/{callee}/", **request.chain).status)[1]

    def test_jobs_whose_calls_make_calls_do_not_deadlock(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        together = threading.Barrier(6)
        keys = [self.key(handler=self.calling(self.calling(respond()), together.wait)) for _ in range(6)]
        for key in keys:
            self.sent(send(self.a, key))
        for key in keys:
            self.wait_states(key)
        self.assertEqual([len(self.bodies(key)) for key in keys], [1] * 6)

    def test_the_calls_of_jobs_leave_a_slot_for_requests(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        together, hold = threading.Barrier(6), Hold(self)
        for _ in range(6):
            self.sent(send(self.a, self.key(handler=self.calling(hold, together.wait))))
        self.wait(lambda: len(hold.requests) + metric(self.a, "ringside_app_queue") == 6, "all jobs have made their calls")
        self.assertEqual(self.post(self.key()).status, 200)

    def test_a_backlog_of_jobs_with_slow_calls_leaves_a_slot_for_another_queue(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        self.assertEqual(self.post(self.key(handler=self.calling(respond()))).status, 200)
        all_sent, hold = threading.Event(), Hold(self)
        self.addCleanup(all_sent.set)
        for _ in range(20):
            self.sent(send(self.a, self.key(handler=self.calling(hold, all_sent.wait))))
        all_sent.set()
        self.wait(lambda: hold.requests and metric(self.a, "ringside_app_queue") == 5, "the running jobs have made their calls")
        self.sent(send(self.a, self.key(), path="/code"))
        self.wait_path("/code")

    def test_requests_that_make_calls_do_not_wait_for_a_backlog(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        self.export(20)
        self.wait_begun(6)
        self.assertEqual(self.post(self.key(handler=self.calling(respond()))).status, 200)
        holds = [Hold(self, after=self.calling(respond())) for _ in range(2)]
        answers = [self.in_background(self.post, self.key(handler=hold)) for hold in holds]
        self.wait(lambda: sum(len(hold.requests) for hold in holds) + metric(self.a, "ringside_app_queue") == 2, "both have arrived")
        for hold in holds:
            hold.release()
        self.assertEqual([answer.result().status for answer in answers], [200, 200])

    def test_a_call_is_not_stuck_behind_a_request_that_leaves_the_last_slot_to_it(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        self.export(20)
        self.wait_begun(6)
        self.assertEqual(self.post(self.key(handler=self.calling(respond()))).status, 200)
        shared = self.key()
        hold = Hold(self, after=lambda request: call(self.a, "POST", f"/v1/route/{shared}/", **request.chain).status)
        first = self.in_background(self.post, self.key(handler=hold))
        hold.arrived()
        second = self.in_background(self.post, shared)
        self.wait(lambda: self.steps(shared) == ["queue"], "the second request has its key's turn, but no slot")
        hold.release()
        self.assertEqual((first.result().status, second.result().status), (200, 200))

    def test_the_parallel_calls_of_one_job_wait_for_each_other(self):
        self.start("a", "--app-max-concurrency", "4", *PATIENT)
        hold, answers = Hold(self), []
        callees = [self.key(handler=hold) for _ in range(10)]

        def fan_out(request):
            calls = [self.in_background(call, self.a, "POST", f"/v1/route/{key}/", **request.chain) for key in callees]
            answers.extend([each.result().status for each in calls])

        self.sent(send(self.a, self.key(handler=fan_out)))
        self.wait(lambda: len(hold.requests) + metric(self.a, "ringside_app_queue") == 10, "all calls have arrived")
        self.assertEqual(self.post(self.key()).status, 200)
        late = self.in_background(self.post, self.key(handler=hold))
        self.wait(lambda: len(hold.requests) == 3, "the last slot is taken")
        self.assertEqual(self.post(self.key(), Ringside_Timeout="1s").status, 503)  # the calls have waited longer than that
        hold.release()
        self.assertEqual((self.wait(lambda: answers, "the job is done"), late.result().status), ([200] * 10, 200))

    def test_a_call_is_refused_if_every_handler_is_waiting_for_one(self):
        self.start("a", "--app-max-concurrency", "4", *PATIENT)
        shared, together, answers = self.key(), threading.Barrier(4), []

        def handler(request):
            together.wait()
            answers.append(call(self.a, "POST", f"/v1/route/{shared}/", **request.chain))

        for _ in range(3):
            self.sent(send(self.a, self.key(handler=handler)))
        self.assertEqual(self.post(self.key(handler=handler)).status, 200)
        self.wait(lambda: len(answers) == 4, "all calls have ended")
        self.assertEqual(sorted(answer.status for answer in answers), [200, 200, 200, 503])
        self.assertIn(b"waiting for calls", max(answers, key=lambda answer: answer.status).body)

    def test_a_call_without_a_chain_gets_the_slot_that_is_kept_for_calls(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        self.export(20)
        self.wait_begun(6)
        self.assertEqual(self.post(self.key(handler=self.calling(respond()))).status, 200)
        self.assertEqual(self.post(self.key(handler=lambda _: self.post(self.key()).status)).status, 200)

    def test_cancelled_jobs_keep_their_slots_while_their_handlers_run(self):
        self.start("a", "--app-max-concurrency", "4", *PATIENT)
        jobs = {key: self.sent(send(self.a, key, path="/export")) for key in (self.key() for _ in range(3))}
        self.wait_begun(3)
        self.export(3)
        for key, job in jobs.items():
            self.assertEqual(cancel(self.a, key, job).status, 204)
            self.assertEqual(self.post(key).status, 200)  # the job's turn has ended
        self.assertEqual(self.gate.begun(), 3)
        self.gate.let_finish(3)
        self.wait_begun(6)

    def test_jobs_that_time_out_keep_their_slots_while_their_handlers_run(self):
        _, b = self.start("ab", "--app-max-concurrency", "4", *PATIENT)
        sender, receivers = self.key(self.a), [self.key(b) for _ in range(6)]
        self.turn(sender, respond(*({"send": key, "path": "/export", "timeout": "500ms"} for key in receivers)))
        self.wait(lambda: sum(each.get("failures", 0) for each in self.listed(sender)) >= 3, "three jobs have timed out")
        self.assertEqual([self.post(key).status for key in receivers], [200] * 6)
        self.assertEqual(self.gate.begun(), 3)
        self.gate.let_finish(100)
        self.wait_states(sender)

    def test_other_jobs_continue_during_the_extra_attempt_of_a_job_that_closes_its_connection(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        hold = Hold(self, after=lambda _: CRASH)
        key = self.key(handler=lambda request: CRASH if request.headers["Ringside-Attempt"] == "1" else hold(request))
        self.sent(send(self.a, key, Ringside_Max_Attempts="1", Ringside_Timeout="1h"))
        hold.arrived()
        self.sent(send(self.a, self.key(), path="/code"))
        self.wait_path("/code")

    def test_an_isolated_retry_does_not_lose_its_slot_to_the_jobs_that_wait_for_it(self):
        self.start("a", "--app-max-concurrency", "2", *PATIENT)
        hold = Hold(self, after=lambda _: CRASH)
        keys = [self.key(handler=lambda request: CRASH if request.headers["Ringside-Attempt"] == "1" else hold(request)) for _ in range(2)]
        for key in keys:
            self.sent(send(self.a, key, Ringside_Max_Attempts="1"))
        hold.arrived()
        self.sent(send(self.a, self.key(), path="/code"))
        hold.release()
        self.wait_path("/code")
        for key in keys:
            self.wait_states(key, "dead")

    def test_a_job_that_waits_for_a_slot_does_not_block_its_key(self):
        self.start("a", "--app-max-concurrency", "2", *PATIENT)
        self.export(1)
        self.wait_begun(1)
        key = self.key()
        self.sent(send(self.a, key, path="/export"))
        self.wait(lambda: self.steps(key) == ["queue"], "the job waits for a slot")
        self.assertEqual(self.post(key).status, 200)

    def test_the_jobs_of_many_queues_for_one_key_leave_the_slots_to_others(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        busy = self.key()
        for queue in range(8):
            self.turn(self.key(), respond({"send": busy, "path": "/export", "queue": f"q{queue}"}))
        self.wait(lambda: len(self.steps(busy)) == 8, "all jobs have arrived")
        self.assertNotIn("queue", self.steps(busy))

    def test_a_request_waits_for_a_job_to_end_and_goes_before_the_backlog(self):
        self.start("a", "--app-max-concurrency", "1", "--forward-queue-wait", "1ms", *PATIENT)
        self.export(20)
        self.wait_begun(1)
        key = self.key()
        answer = self.in_background(self.post, key)
        self.wait(lambda: answer.done() or self.steps(key) == ["queue"], "the request waits for a slot")
        self.gate.let_finish(1)
        self.assertEqual(answer.result().status, 200)

    def test_a_job_in_another_queue_and_an_alarm_start_while_a_backlog_holds_its_slots(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT)
        self.export(100)
        self.wait_begun(6)
        self.sent(send(self.a, self.key(), path="/code"))
        self.assertEqual(self.turn(self.key(), respond(Ringside_Alarm="1ms")).status, 200)
        for path in ("/code", "/alarm"):
            self.wait_path(path)
        self.assertEqual(self.gate.begun(), 6)

    def test_a_fan_out_to_another_member_does_not_hold_up_the_other_jobs_of_its_senders(self):
        _, b = self.start("ab", "--app-max-concurrency", "8", *PATIENT)
        senders = [self.key(self.a) for _ in range(12)]
        for sender in senders:
            self.fan_out(sender, [self.key(b) for _ in range(20)])
        self.wait_begun(6)
        self.assertEqual(self.turn(senders[-1], respond({"send": self.key(b), "path": "/code"})).status, 200)
        self.wait_path("/code")
        self.assertEqual(self.gate.begun(), 6)

    def test_a_stored_backlog_that_overflows_the_memory_hides_no_other_queue(self):
        self.start("a", "--app-max-concurrency", "8", *PATIENT, store=f"file:{self.folder}/state.db")
        self.a.kill()
        self.store_jobs([(f"row:{number}", "export") for number in range(60_000)] + [("user", "code")])
        self.restart(self.a)
        self.wait_path("/code")
        self.assertLessEqual(self.gate.begun(), 6)

    def store_jobs(self, jobs):
        """Writes overdue jobs straight into the store, each due after the one before it."""
        rows = [{"key": key, "slice": slice_of(key), "due": 1000 + number, "id": f"{1000 + number:012x}{number + 1:020x}", "queue": queue,
                 "request": f"\n/{queue}\n\n\n".encode()} for number, (key, queue) in enumerate(jobs)]
        with contextlib.closing(sqlite3.connect(self.folder / "state.db")) as store, store:
            store.executemany("INSERT INTO ringside_state (key, version, was, type, expires, changed, slice, next_message) "
                              "VALUES (:key, 1 << 24, 0, '', 0, 0, :slice, :due)", rows)
            store.executemany("INSERT INTO ringside_messages (key, slice, number, id, receiver, request, due, every, failures, failing_since, queue) "
                              "VALUES (:key, :slice, 1, :id, :key, :request, :due, 0, 0, 0, :queue)", rows)

    def test_the_receiver_limits_its_jobs_however_many_members_send(self):
        hosts = self.start("abcd", "--app-max-concurrency", "8", *PATIENT)
        for host in hosts[1:]:
            self.fan_out(self.key(host), [self.key(self.a) for _ in range(16)])
        self.wait(lambda: metric(self.a, "ringside_app_requests_open") == 48, "all deliveries have reached their member")
        self.gate.let_finish(48)
        self.wait_begun(48)
        self.assertEqual(self.gate.most, {"a": 6})

    def test_without_max_concurrency_an_app_gets_64_jobs_of_a_queue_at_once(self):
        hosts = self.start("abc", *PATIENT)
        call(self.a, "PUT", "/v1/pauses/export")
        for host in hosts[1:] * 4:
            self.fan_out(self.key(host), [self.key(self.a) for _ in range(16)])
        call(self.a, "DELETE", "/v1/pauses/export")
        self.wait_begun(64)
        self.gate.let_finish(128)
        self.wait_begun(128)
        self.assertEqual(self.gate.most, {"a": 64})

    def test_an_overloaded_member_holds_up_only_the_jobs_for_itself(self):
        self.start("a", *PATIENT)
        self.restart(b := self.add("b", "--forward-in-flight", "1", *PATIENT))
        hold = Hold(self)
        self.in_background(self.post, self.key(b, handler=hold))
        hold.arrived()
        for _ in range(80):
            self.fan_out(self.key(self.a), [self.key(b) for _ in range(16)])
        self.wait(lambda: metric(b, 'ringside_errors_total{executed="no"}') >= 1000, "the member has refused many deliveries")
        self.sent(send(self.a, self.key(self.a), path="/code"))
        self.wait_path("/code")

    def test_jobs_that_time_out_while_they_wait_are_not_written_again(self):
        _, b = self.start("ab", "--app-max-concurrency", "2", *PATIENT)
        self.export(1, b)
        self.wait_begun(1)
        sender = self.key(self.a)
        effects = [{"send": self.key(b), "path": "/export", "timeout": "200ms"} for _ in range(10)]
        self.assertEqual(self.turn(sender, respond(*effects)).status, 200)
        before = metric(self.a, 'ringside_state_writes_total{result="stored"}')
        self.wait(lambda: metric(b, 'ringside_errors_total{executed="no"}') >= 20, "each job has been turned down twice")
        self.assertEqual(metric(self.a, 'ringside_state_writes_total{result="stored"}'), before)
        self.assertEqual(self.listed(sender, "attempts"), [None] * 10)
