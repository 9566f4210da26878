"""The option `queues`, which limits the concurrency and the rate of queues across the cluster, and the operator's tools for queues."""
import bisect
import collections
import datetime
import itertools
import json
import random
import signal
import threading
import time

import pytest

from keys.test_shared_turns import at_once
from processes import anonymous_bytes, cpu_seconds
from senders import PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, outcome, respond, send
from support import sanitized, wait_until

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
PATIENCE = 180  # seconds: a bound, not an expectation
PER_TURN = 100  # jobs whose effects fit into a header


def queues(host, query=""):
    return {queue["name"]: queue for queue in call(host, "GET", f"/v1/queues{query}").json()["queues"]}


class Jobs:
    """The handler of some jobs, which records when they run."""

    def __init__(self, takes=0.0):
        self.takes, self.lock = takes, threading.Lock()
        self.running, self.most, self.starts, self.done, self.hosts = 0, 0, [], set(), collections.Counter()

    def __call__(self, request):
        with self.lock:
            self.running += 1
            self.most = max(self.most, self.running)
            bisect.insort(self.starts, self.start_of(request))
            self.hosts[request.host.name] += 1
        time.sleep(self.takes)  # the job's work
        with self.lock:
            self.running -= 1
            self.done.add(request.id)

    def start_of(self, _request):
        return time.monotonic()

    def most_within(self, seconds):
        starts = list(self.starts)
        return max(bisect.bisect_left(starts, start + seconds) - index for index, start in enumerate(starts))


class JobsTimedByMembers(Jobs):
    """If this process stalls, the jobs that arrive in the meantime look like a burst. Their deadlines show when they really
    started, apart from a constant offset."""

    def start_of(self, request):
        return datetime.datetime.fromisoformat(request.headers["Ringside-Deadline"]).timestamp()


class Limited(OwnMembers):
    def configure(self, limits):
        (self.folder / "new.yaml").write_text(f"queues: {limits}\n")
        return (self.folder / "new.yaml").replace(self.folder / "ringside.yaml")

    def start_with(self, names, limits, *flags):
        self.hosts = self.start(names, "-c", self.configure(limits), *flags)
        return self.hosts

    def reload(self, limits):
        self.configure(limits)
        for host in self.hosts:
            self.assertEqual(call(host, "POST", "/v1/reload").status, 200)

    def enqueue(self, queue, handler, count, **headers):
        """Each job has a key of its own, so all members have some."""
        keys = [self.key(handler=handler) for _ in range(count)]
        at_once(lambda part: [self.sent(send(self.a, key, Ringside_Queue=queue, **headers)) for key in keys[part::4]], range(4))
        return keys

    def pause(self, queue):
        self.ringside("queues", "--pause", queue)

    def wait_done(self, jobs, count):
        wait_until(lambda: len(jobs.done) >= count, PATIENCE, f"{count} jobs are done")


class Stable(Limited):
    def test_five_members_share_a_concurrency_and_never_exceed_it(self):
        self.start_with("abcde", '[{match: "export:*", concurrency: 3}, {match: serial, concurrency: 1}]')
        all_jobs = {"export:ann": (Jobs(0.1), 3), "export:bob": (Jobs(0.1), 3), "serial": (Jobs(0.01), 1)}
        self.pause("*")
        for queue, (jobs, _) in all_jobs.items():
            self.enqueue(queue, jobs, 100)
        self.ringside("queues", "--resume", "*")
        for queue, (jobs, concurrency) in all_jobs.items():
            self.wait_done(jobs, 100)
            self.assertEqual((jobs.most, len(jobs.starts), len(jobs.hosts)), (concurrency, 100, 5), queue)

    def measure_rate(self, per_second, seconds):
        self.start_with("abcde", f"[{{match: api, rate: {per_second}/1s}}]")
        jobs, count = JobsTimedByMembers(), per_second * seconds
        self.pause("api")
        self.enqueue("api", jobs, count + 2 * per_second)
        self.ringside("queues", "--resume", "api")
        self.wait_done(jobs, count + per_second + 1)
        measured = count / (jobs.starts[count + per_second] - jobs.starts[per_second])
        self.assertAlmostEqual(measured, per_second, delta=0.05 * per_second)
        self.assertLessEqual(jobs.most_within(1), per_second + 6 * (1 + per_second // 10))

    def test_five_members_meet_a_rate(self):
        self.measure_rate(10, seconds=15)

    @pytest.mark.nightly
    def test_five_members_meet_a_high_rate_for_a_minute(self):
        self.measure_rate(100, seconds=60)

    def test_waiting_is_no_attempt_and_no_write_and_a_reload_applies_to_waiting_jobs(self):
        self.start_with("ab", "[{match: q, rate: 1/1h}]")
        jobs = Jobs(0.05)
        keys = self.enqueue("q", jobs, 30, Ringside_Max_Attempts="1")
        self.wait(lambda: queues(self.a)["q"]["due"] == 29, "one job has run")
        versions = self.sql("SELECT sum(version) FROM ringside_state")
        self.wait(lambda: queues(self.a)["q"]["oldest_due_seconds"] >= 4, "the others have waited")
        self.assertEqual((len(jobs.starts), self.sql("SELECT sum(version) FROM ringside_state")), (1, versions))

        hold = Hold(self)
        self.apps.handlers.update(dict.fromkeys(keys, hold))
        self.reload("[{match: q, concurrency: 4}]")
        self.wait(lambda: len(hold.requests) >= 4, "four jobs run")
        self.assertEqual((queues(self.a)["q"]["concurrency"], len(hold.requests)), (4, 4))
        self.reload("[]")
        self.wait(lambda: len(hold.requests) == 29, "all jobs run")
        self.assertEqual({request.headers["Ringside-Attempt"] for request in hold.requests}, {"1"})

    def test_a_reload_limits_jobs_that_are_waiting_for_the_app(self):
        self.start_with("a", "[]", "--app-max-concurrency", "4")
        hold, jobs = Hold(self), Jobs()
        keys = self.enqueue("q", hold, 40)
        hold.arrived()
        self.reload("[{match: q, rate: 1/1h}]")
        self.apps.handlers.update(dict.fromkeys(keys, jobs))
        hold.release()
        self.wait(lambda: queues(self.a)["q"]["oldest_due_seconds"] >= 4, "the jobs have waited")
        self.assertGreater(queues(self.a)["q"]["due"], 25)  # a few were already on their way

    def line_up(self, count):
        """Returns a key for which this many jobs of the queue q are waiting, and the Hold of the first."""
        hold = Hold(self)
        receiver = self.key(handler=hold)
        for _ in range(count):
            self.assertEqual(self.turn(self.key(), respond({"send": receiver, "path": "/q", "timeout": "1h"})).status, 200)
        hold.arrived()
        return receiver, hold

    def test_a_reload_limits_jobs_that_are_waiting_for_their_receiver(self):
        self.check_reload_from("[]")

    def test_a_reload_lowers_the_rate_of_jobs_that_are_waiting_for_their_receiver(self):
        self.check_reload_from("[{match: q, rate: 1000/1s}]")

    def check_reload_from(self, limits):
        self.start_with("a", limits)
        _, hold = self.line_up(40)
        self.reload("[{match: q, rate: 1/1h}]")
        hold.release()
        self.wait(lambda: (queue := queues(self.a)["q"])["due"] == 0 or queue["oldest_due_seconds"] >= 4, "the jobs have waited")
        self.assertGreater(queues(self.a)["q"]["due"], 25)  # eight were already on their way

    def test_a_key_that_hangs_does_not_stop_a_queue_with_a_rate(self):
        self.start_with("a", "[{match: q, rate: 9/1s}]")
        self.line_up(12)
        self.enqueue("q", jobs := Jobs(), 1)
        self.wait(lambda: jobs.done, "the job for another key has run")

    def test_the_jobs_for_a_busy_key_take_only_one_of_their_queues_permits(self):
        self.start_with("a", "[{match: q, concurrency: 2}]")
        receiver, hold = self.line_up(12)
        self.enqueue("q", jobs := Jobs(), 1)
        self.wait(lambda: jobs.done, "the job for another key has run")
        hold.release()
        self.wait(lambda: len(self.bodies(receiver)) == 12, "the other jobs have run")

    def test_a_job_returns_its_permit_while_its_key_is_busy(self):
        _, b = self.start_with("ab", "[{match: q, concurrency: 1}]")
        for owner in (self.a, b):
            hold = Hold(self)
            busy, sender = self.key(owner, handler=hold), self.key(self.a)
            self.sent(send(self.a, busy, path="/export", Ringside_Timeout="1h"))
            hold.arrived()
            self.assertEqual(self.turn(sender, respond({"send": busy, "path": "/q", "timeout": "1h"})).status, 200)
            self.wait(lambda: "turn" in self.steps(busy), "the job waits for its key")
            self.enqueue("q", jobs := Jobs(), 1)
            self.wait(lambda: jobs.done, "the job for another key has run")
            hold.release()
            self.wait_states(sender)
            self.assertEqual([request.headers["Ringside-Attempt"] for request in hold.requests], ["1", "1"])

    def test_a_job_that_has_waited_without_its_permit_keeps_its_place_at_its_key(self):
        self.start_with("a", "[{match: q, concurrency: 1}]")
        first, later, jobs = Hold(self), [], Jobs()
        busy = self.key(handler=lambda request: jobs(request) if request.path == "/q" else first(request) if not first.requests else
                        later.append(hold := Hold(self)) or hold(request))
        self.in_background(self.post, busy)
        first.arrived()
        self.sent(send(self.a, busy, path="/q"))
        self.wait(lambda: "turn" in self.steps(busy), "the job waits for its key")
        self.enqueue("q", other := Jobs(), 1)
        self.wait(lambda: other.done, "the job has returned its permit")
        answers = [self.in_background(self.post, busy) for _ in range(3)]
        self.wait(lambda: self.steps(busy).count("turn") >= 3, "three requests are waiting behind it")
        first.release()
        self.wait(lambda: later, "a request has its turn")
        if not jobs.done:  # the machine was too slow for the reservation, but the job still goes before the other two
            self.wait(lambda: self.steps(busy).count("turn") == 3, "the job is back")
        later[0].release()
        self.wait(lambda: jobs.done, "the job has run")
        self.wait(lambda: [hold.release() for hold in later] and all(answer.done() for answer in answers), "the requests have ended")

    def test_a_job_gets_the_turn_of_a_key_that_is_never_free(self):
        self.start_with("a", "[{match: q, concurrency: 1}]")
        jobs, slow = Jobs(), Jobs(takes=0.7)
        busy = self.key(handler=lambda request: (jobs if request.path == "/q" else slow)(request))

        def keep_busy():
            while not jobs.done and not self.apps.errors:
                self.post(busy)

        clients = [self.in_background(keep_busy) for _ in range(3)]
        self.wait(lambda: self.steps(busy).count("turn") == 2, "requests are lined up")
        self.pause("q")
        for _ in range(20):
            self.assertEqual(self.turn(self.key(), respond({"send": busy, "path": "/q"})).status, 200)
        self.ringside("queues", "--resume", "q")
        before = len(slow.starts)
        self.wait(lambda: all(client.done() for client in clients), "a job has run")
        self.assertLess(len(slow.starts) - before, 30)  # if each job had to wait a round first, it would be 60 or more

    def test_expired_jobs_do_not_use_up_a_rate(self):
        a, b = self.start_with("ab", "[{match: q, rate: 1/1h}]")
        for owner, options in itertools.product((a, b), ({}, {"on_dead": "/refund"})):
            sender = self.key(a, respond())
            self.turn(sender, respond({"send": self.key(owner), "path": "/q", "deadline": "2020-01-01T00:00:00Z", **options}))
            self.wait_states(sender, *["dead"] * len(options))
        self.enqueue("q", jobs := Jobs(), 1)
        self.wait(lambda: jobs.done, "the job without a deadline has run")

    def test_a_job_that_has_waited_for_its_receiver_does_not_queue_again(self):
        self.start_with("a", "[{match: q, concurrency: 2}]")
        receiver, hold = self.line_up(2)
        others = Hold(self)
        self.enqueue("q", others, 40)
        others.arrived()
        started_before = []
        self.apps.handlers[receiver] = lambda _: started_before.append(len(others.requests))
        hold.release()
        self.wait(lambda: started_before or len(others.requests) == 2, "the next job has started")
        others.release()
        self.assertLess(self.wait(lambda: started_before, "the receiver's second job has run")[0], 20)

    def test_a_member_that_hangs_does_not_stop_a_queue_with_a_rate(self):
        a, b = self.start_with("ab", "[{match: q, rate: 9/1s}]", *PATIENT)
        hold, jobs = Hold(self), Jobs()
        for path, count in [("/other", 16)] * 9 + [("/q", 4)]:
            effects = ({"send": self.key(b, hold), "path": path, "timeout": "1h"} for _ in range(count))
            self.assertEqual(self.turn(self.key(a), respond(*effects)).status, 200)
        self.sent(send(a, self.key(a, jobs), Ringside_Queue="q"))
        self.wait(lambda: jobs.done, "the job for the healthy member has run")

    def test_a_429_pauses_jobs_that_are_waiting_for_their_receiver(self):
        self.start_with("a", "[{match: q, rate: 1000/1s}]")
        receiver, hold = self.line_up(40)
        self.apps.handlers[receiver] = respond(status=429, Retry_After="3600")
        hold.release()
        self.wait(lambda: (queue := queues(self.a)["q"])["due"] == 0 or queue["oldest_due_seconds"] >= 4, "the jobs have waited")
        self.assertEqual(len(self.bodies(receiver)), 2)

    def test_a_job_that_waits_for_its_receiver_and_a_limit_delays_no_other_queue_of_its_sender(self):
        self.start_with("a", "[{match: q, concurrency: 2}]")
        receiver, hold = self.line_up(1)
        sender = self.key()
        self.turn(sender, respond({"send": receiver, "path": "/q", "delay": "1ms"}))
        self.wait(lambda: queues(self.a)["q"]["oldest_due_seconds"] >= 2, "the second job has waited")
        self.pause_by_429("q")
        self.apps.handlers[receiver] = respond()
        hold.release()
        self.assertEqual(self.turn(sender, respond({"send": receiver, "path": "/other"})).status, 200)
        self.wait(lambda: "/other" in [request.path for request in self.apps.requests[receiver]], "the job of the other queue has run")

    def pause_by_429(self, queue):
        self.enqueue(queue, respond(status=429, Retry_After="3600"), 1)
        self.wait(lambda: queues(self.a)[queue]["state"] == "throttled", "the queue is throttled")

    def test_a_429_pauses_a_limited_queue_on_all_members(self):
        self.start_with("abc", '[{match: "api:*", concurrency: 1}]')
        jobs, other = Jobs(), Jobs()
        self.enqueue("api:x", respond(status=429, Retry_After="5"), 1, Ringside_Max_Attempts="1")
        throttled = self.wait(lambda: (queue := queues(self.a)["api:x"])["state"] == "throttled" and queue, "the queue is throttled")
        self.assertIn("throttled_until", throttled)
        self.enqueue("api:x", jobs, 20)
        self.enqueue("api:y", other, 20)
        self.wait_done(other, 20)
        has_started = bool(jobs.starts)
        self.assertFalse(has_started and queues(self.a)["api:x"]["state"] == "throttled")
        self.wait_done(jobs, 20)

    def test_a_stalled_app_does_not_save_up_a_rate(self):
        self.start_with("a", "[{match: api, rate: 5/1s}]", "--app-max-concurrency", "4")
        hold, jobs = Hold(self), Jobs()
        keys = self.enqueue("api", hold, 40)
        self.wait(lambda: queues(self.a)["api"]["oldest_due_seconds"] >= 5, "the app has stalled for a while")
        self.apps.handlers.update(dict.fromkeys(keys, jobs))
        hold.release()
        self.wait_done(jobs, 15)
        self.assertLessEqual(jobs.most_within(1), 5 + 2)


class Changes(Limited):
    """The victims include the owners of both queues."""

    def play(self, sig, rounds):
        """Returns the jobs of a queue with a concurrency of 3, and of one with a rate of 5 a second."""
        limits = "[{match: few, concurrency: 3}, {match: slow, rate: 5/1s}]"
        # Flap damping would keep an owner out of the ring for minutes after its first few kills.
        hosts = {host.name: host for host in self.start_with("abcde", limits, "--gossip-damping-enabled=false")}
        few, slow, chance, total = Jobs(0.3), Jobs(), random.Random(1), 0
        for queue in itertools.islice(itertools.cycle(["few", "slow", None]), rounds):
            self.enqueue("few", few, 50)
            self.enqueue("slow", slow, 25)
            total += 25
            victim = hosts[self.a.owner(queue) if queue else chance.choice("abcde")]
            victim.daemon.kill(sig)
            victim.daemon.wait(PATIENCE)
            progress = len(few.done), len(slow.done)
            self.wait_done(few, min(progress[0] + 6, 2 * total - 25))
            self.wait_done(slow, min(progress[1] + 3, total - 12))
            victim.start_daemon()
            self.cluster.wait_ready(victim, PATIENCE)
            self.cluster.wait_agreed(PATIENCE)
        self.wait_done(few, 2 * total)
        self.wait_done(slow, total)
        # The rate, a permit saved up by each member, and one each for the catching up and the two changes of the owner.
        self.assertLessEqual(slow.most_within(2), 10 + 5 + 3)
        return few

    def test_rolling_restarts_keep_the_limits(self):
        self.assertEqual(self.play(signal.SIGTERM, rounds=3).most, 3)

    def test_kills_keep_the_limits_within_their_bound(self):
        self.assertLessEqual(self.play(signal.SIGKILL, rounds=3).most, 2 * 3)

    @pytest.mark.nightly
    def test_30_rolling_restarts_keep_the_limits(self):
        self.assertEqual(self.play(signal.SIGTERM, rounds=30).most, 3)

    @pytest.mark.nightly
    def test_30_kills_keep_the_limits_within_their_bound(self):
        self.assertLessEqual(self.play(signal.SIGKILL, rounds=30).most, 2 * 3)

    def test_a_new_owner_counts_the_jobs_that_are_running(self):
        hosts = self.start_with("abc", "[{match: q, concurrency: 2}]")
        owner = next(host for host in hosts if host.name == self.a.owner("q"))
        self.a, other = (host for host in hosts if host is not owner)
        hold, jobs = Hold(self), Jobs(0.1)
        self.sent(send(self.a, self.key(self.a, hold), Ringside_Queue="q"))
        hold.arrived()
        owner.daemon.kill()
        self.cluster.wait_agreed(PATIENCE, [self.a, other])
        self.enqueue("q", jobs, 20)
        self.wait_done(jobs, 20)
        self.assertEqual(jobs.most, 1)

    def test_a_gateway_without_a_store_does_not_hold_up_a_new_owner(self):
        self.hosts = [self.add("a", "-c", self.configure("[{match: q, concurrency: 1}]")), self.cluster.add("gateway")]
        self.a, jobs = self.hosts[0], Jobs()
        self.restart(*self.hosts)
        self.enqueue("q", jobs, 1)
        wait_until(lambda: jobs.done, 7, "the job runs before the owner would give up on the gateway")


class ManyQueues(Limited):
    def run_queues(self, count):
        """Runs a job in each of so many new queues."""
        jobs = Jobs()
        for _ in range(count // PER_TURN):
            keys = [self.key(handler=jobs) for _ in range(PER_TURN)]
            effects = [{"send": key, "path": "/", "queue": f"tenant:{key}"} for key in keys]
            self.assertEqual(self.post(self.key(handler=respond(*effects))).status, 200)
        self.wait_done(jobs, count)

    def play(self, count):
        hosts = self.start_with("abcde", '[{match: "tenant:*", concurrency: 2, rate: 10/1s}]', "--state-memory", "1MiB")
        idle = self.cpu_while_idle()
        for _ in range(2):  # even without queues, the members' bounded histories and caches keep growing for about 20,000 jobs
            self.run_queues(count)
        before = sum(anonymous_bytes(host.daemon.pid) for host in hosts)
        self.run_queues(count)
        if not sanitized():
            self.assertLess(sum(anonymous_bytes(host.daemon.pid) for host in hosts) - before, (16 << 20) + 1024 * count)
        self.assertIn("2 at once, 10/1s", self.ringside("queues", "tenant:"))
        wait_until(lambda: self.cpu_while_idle() < 1.5 * idle + 0.1, PATIENCE, "the members are as idle as before")

    def cpu_while_idle(self):
        before = sum(cpu_seconds(host.daemon.pid) for host in self.hosts)
        time.sleep(3)  # the time to measure
        return sum(cpu_seconds(host.daemon.pid) for host in self.hosts) - before

    def test_idle_queues_cost_nothing(self):
        self.play(500)

    @pytest.mark.nightly
    def test_10000_idle_queues_cost_nothing(self):
        self.play(10_000)


class Tools:
    def test_queues_are_listed_with_their_depth_age_and_rate(self):
        prefix, hold = self.key() + "/%_", Hold(self)
        self.sent(send(self.a, self.key(self.a, respond(status=400)), Ringside_Queue=prefix + "a"))
        self.sent(send(self.a, self.key(self.b, respond(status=503, Retry_After="3600")), Ringside_Queue=prefix + "a"))
        self.sent(send(self.a, self.key(), Ringside_Queue=prefix + "a", Ringside_Delay="1h"))
        self.sent(send(self.a, held := self.key(self.b, hold), Ringside_Queue=prefix + "b"))
        self.sent(send(self.a, self.key(), Ringside_Queue=prefix + "c"))

        def listed():
            return [json.loads(line) for line in self.ringside("queues", prefix, "-o", "jsonl").splitlines()]

        def counts():
            return [(each["name"][-1], each["due"], each["scheduled"], each["failing"], each["dead"], each["started_last_minute"],
                     each["oldest_due_seconds"] > 0) for each in listed()]

        self.wait(lambda: counts() == [("a", 0, 2, 1, 1, 2, False), ("b", 1, 0, 0, 0, 1, True), ("c", 0, 0, 0, 0, 1, False)], "the counts")
        self.assertRegex(self.ringside("queues", prefix + "b"), r"QUEUE +STATE +DUE +AGE +RATE .*\n\S+b +active +1 +\d+s +1/1m +0 +0 +0 +-\n")
        self.assertEqual([json.loads(line)["key"] for line in self.ringside("messages", "--queue", prefix + "b", "-o", "jsonl").splitlines()], [held])
        names, path = [], "/v1/queues?limit=1"
        while path:
            page = call(self.b, "GET", path).json()
            names, path = names + [each["name"] for each in page["queues"]], page.get("next")
        self.assertEqual([name for name in names if name.startswith(prefix)], [prefix + last for last in "abc"])

    def test_a_paused_queue_waits_until_it_is_resumed(self):
        prefix, keys = self.key() + ":", [self.key(self.a), self.key(self.b)]
        self.ringside("queues", "--pause", prefix + "*")
        self.assertEqual(call(self.b, "GET", "/v1/pauses").json(), {"paths": [], "queues": [prefix + "*"]})
        self.assertIn("ringside queues --resume", self.wait(lambda: "paused" in (text := self.ringside("status")) and text, "the warning"))
        for key in keys:
            self.sent(send(self.a, key, b"1", Ringside_Queue=prefix + "x"))
            self.sent(send(self.a, key, b"2", Ringside_Delay="10ms"))  # without a delay it would keep its order
            self.wait_value(key, b"2")
            self.wait_states(key, "paused")
        self.assertEqual(queues(self.b)[prefix + "x"]["state"], "paused")
        self.assertIn("is not paused", self.ringside("queues", "--resume", prefix + "x", code=4))
        self.ringside("queues", "--resume", prefix + "*")
        for key in keys:
            self.wait_value(key, b"21")

    def test_mistakes_are_refused(self):
        for method, path, expected in (("PUT", "/v1/pauses?queue=a*b", 400), ("PUT", "/v1/pauses?queue=ringside:alarms", 400),
                                       ("PUT", "/v1/pauses?name=a", 400), ("PUT", "/v1/pauses/a?queue=a", 400), ("GET", "/v1/queues?name=a", 400),
                                       ("POST", "/v1/queues", 405), ("POST", "/v1/deliveries/permits", 404)):
            self.assertEqual(outcome(call(self.a, method, path))[0], expected, path)


class ToolsWithFile(Tools, SharedMembers):
    pass


class ToolsWithServer(Tools, SharedMembersOnServer):
    pass
