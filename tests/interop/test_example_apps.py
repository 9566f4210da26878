"""The examples that use a library, and an app whose value grows to its limit, through kills and deploys. tests/browser has their pages."""
import collections
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from example_apps import CLIENTS, EXAMPLES, WAIT_SECONDS, ExampleApp
import peers
from socket_case import Closed, WebSocket
from support import run


def post_until_stored(test, path, text, headers=None):
    def is_stored():
        with contextlib.suppress(OSError, http.client.HTTPException, StopIteration):
            return test.ask("POST", path, text, headers).status == 200

    test.wait(is_stored, f"POST {path} succeeds")


def marked_lines(file):
    return len(re.findall(r"(?:#|//) R$", (EXAMPLES / file).read_text(encoding="utf-8"), re.MULTILINE))


class Lines(unittest.TestCase):
    def test_the_guide_has_the_numbers_of_marked_lines(self):
        guide = (EXAMPLES.parent / "guide" / "how-to" / "libraries.md").read_text(encoding="utf-8")
        for file in ("agent/app.py", "saga/main.go", "whiteboard/app.js"):
            self.assertIn(f"{file}) | {marked_lines(file)} |", guide)

    def test_planning_poker_has_at_most_ten_marked_lines(self):
        for file in ("poker/app.py", "poker/app.php"):
            self.assertIn(marked_lines(file), range(1, 11), file)


class Agent(ExampleApp):
    def say(self, chat, question):
        return self.ask("POST", f"/chats/{chat}", question).json()["id"]

    def call(self, question, attempt=0):
        return self.wait(lambda: self.model.calls[question][attempt:], f"the model gets {question}")[0]

    def history(self, chat):
        self.wait(lambda: not self.messages(), "all answers have ended")
        return self.api(f"/v1/stream/model:chat:{chat}/history").json()

    def test_runs_can_be_stopped_and_survive_a_deploy_and_a_kill(self):
        self.start_agent()
        self.check_stops()
        self.check_deploy()
        self.check_kill()

    def check_stops(self):
        runs = [self.say("stop", question) for question in ("button", "operator", "kept")]
        call = self.call("button")
        self.assertEqual(self.ask("POST", f"/chats/stop/stop/{runs[0]}").status, 200)
        self.wait(lambda: call.has_ended, "the stop ends the model's call")
        call = self.call("operator")
        self.assertEqual(self.api(f"/v1/messages/chat:stop/{runs[1]}", "DELETE").status, 204)
        self.wait(lambda: call.has_ended, "the cancellation ends the model's call")
        self.model.finish("kept")
        self.assertEqual(len(self.history("stop")), 2)
        self.assertEqual([(event["id"], event["end"]) for event in self.ask("GET", "/chats/stop/events").json() if "end" in event],
                         [(runs[0], "stopped"), (runs[2], "complete")])
        self.assertEqual([host.name for host in self.hosts if "Traceback" in host.app.log()], [])

    def check_deploy(self):
        """Each host is drained in the middle of an answer, and returns in the middle of the next one."""
        chats = [next(n for n in itertools.count() if self.owner(f"model:chat:{n}") is host) for host in self.hosts]
        questions = {chat: [f"{chat}-{number}" for number in range(6)] for chat in chats}
        for chat in chats:
            for question in questions[chat]:
                self.say(chat, question)
        rounds = zip(*questions.values())

        @contextlib.contextmanager
        def during_answers():
            running = next(rounds)
            for question in running:
                self.call(question)
            yield
            self.model.finish(*running)

        for host in self.hosts:
            with during_answers():
                host.daemon.kill(signal.SIGTERM)
                self.wait(lambda: len(self.entry.ring()["members"]) == 2, "the host has left the ring")
            self.assertEqual(host.daemon.wait(WAIT_SECONDS), 0)
            with during_answers():
                self.launch(host)
        for chat, asked in questions.items():
            self.assertEqual(len(self.history(chat)), 12)
            self.assertEqual([event for event in self.model.order if event[1] in asked],
                             [(edge, question) for question in asked for edge in ("begin", "end")], "one run at a time, and none twice")
            self.assertEqual([self.call(question).messages for question in asked], [1, 3, 5, 7, 9, 11])

    def check_kill(self):
        self.say("kill", "kill")
        self.call("kill")
        self.owner("model:chat:kill").kill()
        self.call("kill", attempt=1)
        self.model.finish("kill")
        self.assertEqual(len(self.history("kill")), 2)


@unittest.skipUnless(shutil.which("go"), "there is no Go compiler")
class Saga(ExampleApp):
    KINDS = [{"Card": "good", "Address": "Köln 🏠"}] * 3 + [{"Card": "declined"}, {"Card": "silent"}, {"Card": "good"}]

    def test_its_own_tests_pass_without_a_daemon(self):
        subprocess.run(["go", "test"], cwd=EXAMPLES / "saga", check=True)

    def test_stock_and_payments_fit_the_orders_after_a_kill_and_a_deploy(self):
        def value(key):
            return answer.json() if (answer := self.api(f"/v1/state/{key}")).status == 200 else None

        def place(number):
            post_until_stored(self, f"/orders/{number}", json.dumps({"Item": "tea", **self.KINDS[number % 6]}))

        def settle():
            self.wait(lambda: [message.get("name") for message in self.messages()] == ["nightly"], "only the nightly job waits")

        subprocess.run(["go", "build", "-buildvcs=false", "-o", self.folder / "saga"], cwd=EXAMPLES / "saga", check=True)
        self.start_example("saga", f"{self.folder}/saga")
        self.api("/v1/state/stock:tea", "PUT", '{"Free": 1000}')
        with ThreadPoolExecutor(4) as pool:
            for first, host in zip(range(0, 600, 150), [self.owner("stock:tea"), *self.hosts]):
                placed = [pool.submit(place, number) for number in range(first, first + 150)]
                placed[50].result()
                if first:
                    self.drain(host)
                else:
                    host.kill()
                self.launch(host)
                for each in placed:
                    each.result()
        silent = {f"order:{number}": "pay" for number in range(4, 600, 6)}
        self.wait(lambda: self.ask("GET", "/admin").json() == silent, "only the silent payments are open")
        self.api("/v1/send/open-orders/nightly", "POST")
        settle()
        self.assertEqual(self.api("/v1/stream/open-orders/reports").json()[-1], {"Open": silent})
        self.assertEqual(self.messages()[0]["cron"], "0 2 * * * Europe/Berlin")

        # A short timeout would also end good orders on a slow machine. So the test makes the alarms due.
        self.assertEqual({row["key"] for row in self.api("/v1/state?prefix=order:").json()["keys"] if "alarm" in row}, silent.keys())
        for key in silent:
            self.entry.get(f"/v1/state/{key}", method="PUT", body=json.dumps(value(key)), headers={"Ringside-Alarm": "0s"})
        self.wait(lambda: self.ask("GET", "/admin").json() == {}, "all orders end")
        settle()
        self.assertEqual(collections.Counter((value(f"order:{n}")["Step"], value(f"pay:order:{n}")) for n in range(600)),
                         {("done", "charged"): 300, ("failed", "refunded"): 200, ("failed", None): 100})
        self.assertEqual(value("stock:tea"), {"Free": 700, "Held": {}})


class Leaderboard(ExampleApp):
    def submit(self, player, score):
        return self.ask("PUT", f"/boards/b/players/{quote(player)}", json.dumps(score), {"Content-Type": "application/json"})

    def check_ranks(self, best):
        order = sorted(best, key=lambda player: (-best[player], player))
        rows = [{"rank": rank, "player": player, "score": best[player]} for rank, player in enumerate(order, 1)]
        self.assertEqual(self.ask("GET", "/boards/b/top").json(), rows[:10])
        self.assertEqual(self.ask("GET", "/boards/b/top?limit=100").json(), rows)
        for index, player in enumerate(order):
            self.assertEqual(self.ask("GET", f"/boards/b/players/{quote(player)}").json(),
                             {"rank": index + 1, "around": rows[max(index - 2, 0):index + 3]})
        self.assertEqual(self.api("/v1/items/board:b?count=true").json(), {"count": 2 * len(best)})

    def test_ranks_match_the_best_scores_after_concurrent_updates_and_a_kill(self):
        def submit_until_stored(player, score):
            def is_stored():
                with contextlib.suppress(OSError, http.client.HTTPException):
                    return self.submit(player, score).status == 200

            self.wait(is_stored, f"the score of {player} is stored")

        path = os.pathsep.join(map(str, [peers.need("libraries/python"), CLIENTS / "python", EXAMPLES / "leaderboard"]))
        self.start_example("leaderboard", f"PYTHONPATH='{path}' {sys.executable} -B -m uvicorn app:app --port $1")
        self.check_ranks({})

        # Few distinct scores make ties, and their different lengths need the padding.
        rng, players = random.Random(1), ["ann", "ann b", "Zoë", "a+b&c", *(f"p{number}" for number in range(20))]
        scores = [(rng.choice(players), rng.choice([0, 7, 9, 10, 85, 100, 2000])) for _ in range(120)]
        scores += [("first", 999_999_999), ("last", 0)]
        owner = self.owner("board:b")
        with ThreadPoolExecutor(4) as pool:
            submitted = [pool.submit(submit_until_stored, *each) for each in scores]
            submitted[40].result()
            owner.kill()
            for each in submitted:
                each.result()
        best = dict(sorted(scores))  # each player's highest score comes last
        self.check_ranks(best)

        for player, score in (("ann", -1), ("ann", 10**9), ("ann", "many"), ("x" * 65, 1)):
            self.assertEqual(self.submit(player, score).status, 422, (player, score))
        self.assertEqual(self.submit("first", 5).json(), {"best": 999_999_999})
        self.assertEqual([self.ask(method, "/boards/b/players/first").status for method in ("DELETE", "DELETE", "GET")], [204, 404, 404])
        del best["first"]
        self.check_ranks(best)


@unittest.skipUnless(shutil.which("node"), "node is missing here")
class Whiteboard(ExampleApp):
    SHAPE = {"kind": "box", "colour": "#000000", "x": 1, "y": 2, "width": 3, "height": 4}

    def join(self):
        socket = WebSocket(self, self.entry.ingress_port, "/boards/b/ws")
        self.assertEqual(socket.response(), (101, None))
        self.assertEqual(json.loads(socket.next()), {"type": "reload"})
        return socket

    def shapes(self):
        return {item["name"]: item["json"] for item in self.api("/v1/items/board:b").json()["items"]}

    def alarms(self):
        return [row["key"] for row in self.api("/v1/state").json()["keys"] if "alarm" in row]

    def fire_alarm(self):
        self.wait(self.alarms, "a visitor who left has set the alarm")
        self.wait(lambda: [each.get("name") for each in self.api("/v1/messages?key=board:b").json()["messages"]] == ["alarm"],
                  "no close event is left that would postpone it")
        self.entry.get("/v1/state/board:b", method="PUT", body="0", headers={"Ringside-Alarm": "0s"})
        self.wait(lambda: not self.alarms(), "the alarm has been handled")

    def test_invalid_edits_are_refused_and_only_an_abandoned_board_is_deleted(self):
        self.start_example("whiteboard", self.node_command(EXAMPLES / "whiteboard" / "app.js"))
        ann, put = self.join(), {"type": "put", "id": "a", "shape": self.SHAPE}
        ann.send(json.dumps({**put, "shape": {**self.SHAPE, "unknown": 1}}))
        self.assertEqual(json.loads(ann.next()), put)

        invalid = [None, {"type": "load", "after": 1}, {"type": "delete"}, {**put, "id": ""}, {**put, "shape": None},
                   *({**put, "shape": {**self.SHAPE, **field}} for field in ({"width": 0}, {"x": "1"}, {"colour": "url(x)"}, {"kind": "star"}))]
        for text in ["{", *map(json.dumps, invalid)]:
            socket = self.join()
            socket.send(text)
            self.assertIsInstance(socket.next(), Closed, text)
            socket.vanish()
        self.wait(lambda: len(self.api("/v1/sockets/board:b").json()["sockets"]) == 1, "only Ann is left")
        self.fire_alarm()
        self.assertEqual(self.shapes(), {"shape/a": self.SHAPE})

        ann.vanish()
        self.fire_alarm()
        self.assertEqual(self.shapes(), {})


@unittest.skipUnless(shutil.which("node"), "node is missing here")
class Talks(ExampleApp):
    def post(self, talk, lines):
        for line in lines:
            self.assertEqual(self.ask("POST", f"/talks/{talk}", line).status, 200)
            self.lines[talk].append(line)

    def check_lines(self, expected):
        self.assertEqual({talk: self.ask("GET", f"/talks/{talk}").json() for talk in expected}, expected)

    def deploy(self, form):
        def write():
            while not deployed.wait(0.05):  # the pace of the client
                lines.append(str(len(lines)))
                post_until_stored(self, "/talks/deployed", lines[-1], {"Idempotency-Key": lines[-1]})

        self.command, lines, deployed = f"FORM={form} {self.node}", self.lines["deployed"], threading.Event()
        with ThreadPoolExecutor() as pool:
            writing = pool.submit(write)
            try:
                self.roll()
            finally:
                deployed.set()
            writing.result()
        self.check_lines(self.lines)

    def test_no_line_is_lost_while_a_conversation_grows_and_changes_its_form(self):
        talks = pathlib.Path(__file__).resolve().parent / "libraries" / "talks"
        self.node, self.lines = self.node_command(talks / "app.cjs"), collections.defaultdict(list)
        self.start_example(talks, self.node)
        self.post("cyrillic", ["ж" * 100] * 50)
        self.post("latin", ["a" * 100] * 50 + ["x" * 50_000] * 20)
        self.assertEqual(self.ask("POST", "/talks/latin", "x" * 50_000).body, b"state_too_large")
        self.api("/v1/state/talk:mended", "PUT", '["mended by hand"]\n')
        self.lines["mended"] = ["mended by hand"]
        self.check_lines(self.lines)

        self.deploy("stream")
        self.post("latin", ["y" * 50_000] * 30)
        self.deploy("value")

        backup, kept = f"file:{self.folder}/backup.db", {talk: list(self.lines[talk]) for talk in ("latin", "cyrillic", "new")}
        self.assertEqual(run("state", "copy", self.store, backup, timeout=WAIT_SECONDS)[0], 0)
        for talk in kept:
            self.post(talk, ["after the backup"])
        for host in self.hosts:
            self.drain(host)
        self.assertEqual(run("state", "copy", backup, self.store, "--replace", timeout=WAIT_SECONDS)[0], 0)
        self.launch(*self.hosts)
        self.check_lines(kept)
