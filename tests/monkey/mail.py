"""The play with messages: clients that send, cancel, retry and list them, and the app's side of turns and deliveries.

A few new keys form a group, and send messages only to each other. letters.py has the records and judges them after the play.
"""
import asyncio
import contextlib
import datetime
import json
import random
import re
import time
import urllib.parse

from checks import seconds_left, unexpected
from choices import PLAIN
from clients import talk
from letters import REPETITIONS, Letter, Run, commits_in, judge, runs_in
from messages import ALARM_PATH
from replies import FAILED
from script import grpc_message, plain_script
from wire import BROKEN, Message, perform

PLAYERS, ERRANDS = 2, 12  # the latter for each group, so that its values fit a header
LETTERS_OF_A_SINK = 40
KEYS_AT_ONCE = 8
MOST_BYTES = 256 * 1024
ODD_PATHS = ["", "/", "/a%20b/%2F;c=d", "/v1/state/x", "/" + "p" * 1900]
ODD_BODIES = [b"", bytes(range(256)), b"\r\n0\r\n\r\n", b"x" * 70000, b"x" * MOST_BYTES]
ODD_TYPES = [None, "application/json; charset=utf-8", "text/event-stream", "a/" + "b" * 254]
ODD_NAMES = ["n{}", "a b/{}?", "{}%2F", "reminder{}", "{:n<256}"]
# What makes a send invalid, and its error.
INVALID = [*(({"extra_fields": fields}, "bad_request") for fields in (
               [("Ringside-Delay", "soon")], [("Ringside-Delay", "1s"), ("Ringside-Delay", "2s")], [("Ringside-Every", "99ms")],
               [("Ringside-Every", "0s")], [("Ringside-Name", "alarm")], [("Ringside-Name", "n" * 257)], [("Ringside-Alarm", "1s")],
               [("Content-Encoding", "gzip")], [("If-Match", "*")])),
           ({"method": "put"}, "method_not_allowed"), ({"content": b"x" * (MOST_BYTES + 1)}, "body_too_large"),
           ({"target": ALARM_PATH}, "reserved_path"), ({"target": "/" + "p" * 2048}, "bad_request")]
STATUSES = {"fails": [500, 503, 599], "refuses": [302, 400, 410]}
GRPC_STATUSES = {"fails": [2, 10, 14], "refuses": [3, 5, 9]}


def number_in(target):
    """The number of the letter with this target, or None."""
    found = re.search(r"\?letter=(\d+)$", target)
    return found and int(found[1])


class Mail:
    def __init__(self, context, streams, seed):
        self.context, self.streams, self.rng = context, streams, random.Random(seed)
        self.pick = context.choices.pick
        self.is_on = context.has_store and context.choices.is_on("messages")
        self.letters, self.runs = [], []  # by their numbers
        self.groups = {}  # of each key: the keys of its group, and their letters
        self.handlers = 0  # that are running
        self.listed = None  # the latest listing after the play
        self.commits = {}  # known after the play

    # --- calls of the API

    async def call(self, rng, key, run=None, **fixed):
        """A call with a run goes to that run's member, and has its chain. Returns the script and the answer."""
        way = {group: self.pick(rng, group) for group in ("protocol", "security")}
        script = plain_script(rng, key, **{"route": "page", "callers": run and run.chain, **way, **fixed})
        return await talk(self.context, run.member if run else rng.choice(self.context.members), [script])

    def draw_letter(self, rng, receiver, **known):
        """Returns a new letter, and the fields of its send."""
        letter = Letter(len(self.letters), receiver, **known)
        self.letters.append(letter)
        self.groups.get(receiver, ([], []))[1].append(letter)
        content, timing, name = (self.pick(rng, group) for group in ("content", "timing", "naming"))
        if content == "odd-content":
            letter.path, letter.body, letter.type = rng.choice(ODD_PATHS), rng.choice(ODD_BODIES), rng.choice(ODD_TYPES)
        elif content == "grpc-content" and self.context.setup["kind"] == "grpc":
            letter.body, letter.type = grpc_message(letter.body), "application/grpc"
        fields = [("Content-Type", letter.type)] if letter.type else []
        if letter.is_random:  # nobody would end its repetitions
            return letter, fields
        if timing == "far-message":
            letter.is_far = True
            fields.append(("Ringside-Delay", rng.choice(["1h", "1h30m", "2200-01-01T00:00:00+02:00"])))
        elif timing == "delayed" or (timing == "repeating" and rng.random() < 0.5):
            letter.delay = rng.choice([0, 0.05, 0.299871, 1.2])
            then = datetime.datetime.fromtimestamp(letter.made_at + letter.delay, datetime.UTC).isoformat()
            fields.append(("Ringside-Delay", rng.choice([f"{letter.delay}s", then] if letter.delay else ["0s", "2020-01-01T00:00:00Z"])))
        if timing == "repeating":
            letter.every = rng.choice([0.1, 0.25])
            fields.append(("Ringside-Every", f"{letter.every}s"))
        if name != PLAIN:
            letter.name = "shared" if name == "shared-name" else rng.choice(ODD_NAMES).format(letter.number)
            fields.append(("Ringside-Name", letter.name))
        return letter, fields

    async def send(self, rng, receiver, run=None, **known):
        """Returns whether the caller knows what has become of the send."""
        letter, fields = self.draw_letter(rng, receiver, run=run, **known)
        fixed = {"method": "post", "extra_fields": fields, "content": letter.body, "body": rng.choice([PLAIN, PLAIN, "chunked-body"]),
                 "expect": self.pick(rng, "expect"), "nonce": f"{rng.getrandbits(32):08x}"}
        manner, deserved = PLAIN if letter.is_late else self.pick(rng, "sending"), None
        if manner == "invalid-send":
            flaw, deserved = rng.choice(INVALID)
            fixed.update(flaw)
            letter.path = fixed.pop("target", letter.path)
        elif manner == "sent-twice":
            fixed["repeat"] = "idempotency"
        for _ in range(1 + (manner == "sent-twice")):
            script, answer = await self.call(rng, receiver, run, path=f"/v1/send/{receiver}{letter.path}?letter={letter.number}", **fixed)
            letter.scripts.append(script)
            letter.may_be_stored |= not deserved and not script.refused and answer.error != "turn_aborted"
            if answer.status == 202 and answer.whole:
                self.context.check(not deserved, f"a send that deserves {deserved} was accepted", script)
                self.accepted(letter, json.loads(answer.body))
            elif answer.error == "turn_aborted" and run:
                if run.request and run.request.confirmed_at and run.request.confirmed_at < script.sent_at and run.request.arrivals == 1:
                    self.context.fail_if_calm(run.request.sent_at, "a call after a committed turn got turn_aborted", run.request, script)
            elif answer.error == "response_not_stored" and self.context.may_have_erased(letter.outboxes, letter.scripts[0].sent_at):
                self.context.counts["repeats of an erased send"] += 1
            elif not deserved or (answer.error and answer.error != deserved):  # a reset can overtake an early refusal
                unexpected(self.context, script.sent_at, script, answer, f"a send did not get {deserved or 202}")
        return bool(deserved) or answer.status == 202 and answer.whole

    def accepted(self, letter, said):
        context = self.context
        context.counts["messages"] += not letter.id
        context.check(letter.id in (None, said["id"]), f"a repeated send has made another message: {said}", *letter.scripts)
        context.check(said["key"] in letter.outboxes, f"a message is not in the outbox of {letter.outboxes}: {said}", *letter.scripts)
        letter.id, letter.outbox, letter.accepted_at = said["id"], said["key"], letter.accepted_at or time.time()

    async def change(self, rng, letter, run=None, retries=False):
        """Cancels or retries a letter. Returns whether the caller knows the result."""
        which = urllib.parse.quote(letter.name, safe="") if letter.name not in (None, "shared") and rng.random() < 0.5 else letter.id
        if retries:
            letter.may_return = True
        else:
            letter.cancels.setdefault(run, False)
        script, answer = await self.call(rng, letter.outbox, run, method="post" if retries else "delete",
                                         path=f"/v1/messages/{letter.outbox}/{which}{'/retry' if retries else ''}")
        is_done = answer.status == (202 if run else 204)
        if is_done:
            self.context.counts["retries" if retries else "cancels"] += 1
            if not retries:
                letter.cancels[run] = True
        elif answer.error not in ("not_found", run and "turn_aborted"):
            unexpected(self.context, script.sent_at, script, answer, "a cancel or retry has failed")
        return is_done or answer.error == "not_found"

    async def change_any(self, rng, key, run=None, retries=False):
        letters = [each for each in self.groups[key][1] if each.outbox == key]
        letters = [each for each in letters if each.failures] if retries else letters
        return not letters or await self.change(rng, rng.choice(letters), run, retries)

    async def listing(self, rng, path):
        """The messages of one page, and the path of the next. Returns None if the call fails."""
        script, answer = await self.call(rng, "story", path=path)
        if not answer.is_ok:
            return unexpected(self.context, script.sent_at, script, answer, "the messages are not listed")
        page = json.loads(answer.body)
        for entry in page["messages"]:
            self.context.check("failing=true" not in path or entry["state"] != "waiting", f"{path} lists {entry}", script)
            if (number := number_in(entry.get("path", ""))) is not None:
                letter = self.letters[number]
                is_right = ((entry["receiver"], entry["path"], entry.get("name")) == (letter.receiver, letter.target, letter.name)
                            and letter.outbox in (None, entry["key"]) and not (letter.run and letter.run.must_abort))
                self.context.check(is_right, f"{path} lists {entry} for {letter}", *letter.scripts)
        return page["messages"], page.get("next")

    # --- the clients

    def players(self, rng):
        return [self.player(f"story-mail{number}", rng.random()) for number in range(PLAYERS if self.is_on else 0)]

    async def player(self, prefix, seed):
        rng, errands = random.Random(seed), []
        while self.context.playing:
            keys = [f"{prefix}-{len(errands)}{suffix}" for suffix in "abc"[:rng.randint(1, 3)]]
            self.groups.update(dict.fromkeys(keys, (keys, [])))
            for _ in range(ERRANDS):
                errands.append(self.context.spawn(self.errand(random.Random(rng.random()), rng.choice(keys))))
                await asyncio.sleep(rng.choice([0, 0, 0.02, 0.5]) + self.context.calm.is_slow)
                if not self.context.playing:
                    break
        await asyncio.gather(*errands)

    async def errand(self, rng, key):
        errand = self.pick(rng, "errand")
        if errand == "send-outside":
            await self.send(rng, key)
        elif errand in ("cancel-outside", "retry-outside"):
            await self.change_any(rng, key, retries=errand == "retry-outside")
        elif errand == "listing":
            await self.listing(rng, "/v1/messages?" + rng.choice([f"key={key}", f"key={key}&failing=true", "failing=true", "limit=5"]))
        else:
            listener, path = rng.choice([("api", f"/v1/route/{key}/x"), ("ingress", f"/plain/{key}")])
            script = plain_script(rng, key, route="mail", listener=listener, path=path, method="post", protocol=self.pick(rng, "protocol"),
                                  repeat=rng.choice([PLAIN, PLAIN, "idempotency"]))
            for _ in range(1 + (script.repeat != PLAIN)):
                await talk(self.context, rng.choice(self.context.members), [script])

    async def send_from_script(self, member, script, asked):
        """The handler of a random request sends a message or appends to a stream, whatever else its script makes it do."""
        key, run, rng = asked["ringside-key"], None, random.Random(self.rng.random())  # a second run needs another Idempotency-Key
        if script.chain != PLAIN and "ringside-call-chain" in asked:
            run = Run(None, key, member, asked["ringside-call-chain"], request=script, has_turn=script.has_transaction,
                      must_abort=script.has_transaction and script.surely_fails)
        if script.call == "append-to-stream":
            await self.streams.append_from_handler(rng, key, run)
            return
        if script.call == "send-to-random":
            await self.send(rng, rng.choice([key, f"k{rng.randrange(20)}"]), run, is_random=True)
            return
        sink = f"story-sink{len(self.letters) // LETTERS_OF_A_SINK}"
        self.groups.setdefault(sink, ([sink], []))
        await self.send(rng, sink, run)

    # --- the app

    def check_delivery(self, letter, asked, body=None):
        context, run = self.context, letter.run
        context.counts["deliveries"] += 1
        letter.arrivals += 1
        senders = [None] if not run else [run.key, None] if letter.is_late or not run.has_turn else [run.key]
        is_right = ((asked.get("ringside-key"), asked.get("content-type")) == (letter.receiver, letter.type) and body in (None, letter.body)
                    and asked.get("ringside-sender") in senders and (letter.every or letter.id in (None, asked.get("ringside-message-id"))))
        context.check(is_right, f"the app got {asked} and {len(body or '')} bytes for {letter}", *letter.scripts)
        context.check(not (run and run.must_abort), f"the app got a message of an aborted turn: {letter}", *letter.scripts)
        delay = 0 if letter.every and letter.name == "shared" else letter.delay or 0  # it may keep the time of the one that it replaces
        context.check(not letter.is_far and time.time() > letter.made_at + delay - 0.01, f"{letter} came early", *letter.scripts)
        if letter.refused_id == asked.get("ringside-message-id") and not letter.may_return:
            context.fail_if_calm(letter.refused_at, f"a dead message was delivered again: {letter}", *letter.scripts)

    def ending_of(self, rng, letter, earlier):
        """`earlier`: the committed runs of the key. A letter fails at most twice, because the pauses between its attempts double."""
        if letter and letter.every and sum(self.runs[each].letter is letter for each in earlier) >= REPETITIONS:
            return "refuses"
        if not self.context.playing or (letter and letter.failures >= 2):
            return PLAIN
        ending = self.pick(rng, "ending")
        return PLAIN if letter and letter.every and ending == "refuses" else ending

    async def serve(self, member, channel, asked, request, letter):
        """Handles a client's request or a delivery. Returns whether the connection can carry another request."""
        self.handlers += 1
        try:
            body = bytearray()
            await channel.read_body(body)
            if letter:
                self.check_delivery(letter, asked, body)
            else:
                request.runs += 1
            return await self.handle(member, channel, asked, request, letter)
        finally:
            self.handlers -= 1

    async def handle(self, member, channel, asked, request, letter):
        rng, earlier = random.Random(self.rng.random()), runs_in(asked.get("ringside-state", ""))
        run = Run(len(self.runs), asked["ringside-key"], member, asked["ringside-call-chain"], request, letter, asked.get("ringside-message-id"))
        self.runs.append(run)
        value = f"{run.key}:{','.join(map(str, [*earlier, run.number]))}"
        ending = self.ending_of(rng, letter, earlier)
        puts = ending == "saves-twice" or self.pick(rng, "saving") != PLAIN
        if not await self.work(rng, run, value if puts else None):
            ending = "fails"
        run.must_abort = ending != PLAIN and (bool(letter) or ending != "refuses")  # 4xx commits, unless it answers a delivery
        if letter and run.must_abort:
            letter.failures += 1
        if letter and ending == "refuses":
            if not letter.refused_at:
                letter.refused_at, letter.refused_id = run.began_at, run.message_id
            elif letter.every:  # a schedule outlives its dead runs
                outbox = asked.get("ringside-sender", run.key)
                await self.call(rng, outbox, method="delete", path=f"/v1/messages/{outbox}/{run.message_id}")
            letter.may_return |= seconds_left(asked) < 1  # ringside may give this attempt up before it has the refusal
        with contextlib.suppress(*BROKEN):
            if ending == "crashes":
                channel.end(rng.choice(["close", "reset"]))
            elif ending == "hangs":
                await channel.wait_for_end()
            else:
                saved = [("Ringside-State", value)] if not puts or ending == "saves-twice" else []
                await perform(channel, channel.pieces(response(rng, letter, ending, saved, value)), PLAIN, None)
        if self.context.playing and (late := self.pick(rng, "afterwards")) != PLAIN:
            self.handlers += 1
            self.context.spawn(self.call_late(rng, run, late))
        return ending not in ("crashes", "hangs")

    async def work(self, rng, run, value):
        """Makes the calls of a turn. Returns whether all have succeeded; a handler that does not know that has to fail."""
        steps = rng.choice([0, 0, 0, 0, 1] if run.letter else [0, 1, 2, 4]) if self.context.playing else 0
        for _ in range(steps):
            step = self.pick(rng, "step")
            if not await (self.send(rng, rng.choice(self.groups[run.key][0]), run) if step == PLAIN else
                          self.streams.append_from_handler(rng, run.key, run) if step == "append-inside" else
                          self.change_any(rng, run.key, run, retries=step == "retry-inside")):
                return False
        if value is None:
            return True
        script, answer = await self.call(rng, run.key, run, path=f"/v1/state/{run.key}", method="put", content=value.encode())
        self.context.check(not answer.is_ok, f"a PUT has not joined its turn: {answer}", script)
        if answer.status != 202:
            return False
        if rng.random() < 0.3:
            _, read = await self.call(rng, run.key, run, path=f"/v1/state/{run.key}")
            run.has_missed_put = read.error == "no_state" or (read.is_ok and read.body != value.encode())
        return True

    async def call_late(self, rng, run, late):
        """The handler goes on after its turn."""
        try:
            await asyncio.sleep(rng.choice([0, 0.002, 0.1]))
            self.context.counts["late calls"] += 1
            if late == "late-send":
                await self.send(rng, rng.choice(self.groups[run.key][0]), run, is_late=True)
            elif late == "late-append":
                await self.streams.append_from_handler(rng, run.key, run, is_late=True)
            elif run.must_abort:
                script, answer = await self.call(rng, run.key, run, path=f"/v1/state/{run.key}", method="put",
                                                 content=f"{run.key}:{FAILED}".encode())
                self.context.check(not answer.is_ok, f"a PUT of an aborted turn was stored: {answer}", script)
        finally:
            self.handlers -= 1

    # --- after the play

    async def undelivered(self):
        """Retries dead letters. The pages are no snapshot, so the result counts only if two listings are equal."""
        entries, path = [], "/v1/messages?limit=50"
        while path:
            if not (page := await self.listing(self.rng, path)):
                return "the messages are not listed"
            entries, path = entries + page[0], page[1]
        listed = [(self.letters[number], entry) for entry in entries if (number := number_in(entry.get("path", ""))) is not None]
        waiting = [(letter, entry) for letter, entry in listed if not letter.is_far and not (letter.every and entry["state"] == "dead")]
        for letter, entry in waiting:
            if entry["state"] == "dead":
                letter.id, letter.outbox = entry["id"], entry["key"]
                await self.change(self.rng, letter, retries=True)
        before, self.listed = self.listed, listed
        return [entry for _, entry in waiting[:5]] or (self.handlers and "handlers are running") or (before != listed and "the list changes")

    async def check(self):
        if not self.is_on:
            return
        await self.context.until(self.undelivered, "messages are not delivered")
        keys, values = list(self.groups), {}

        async def unread(key):
            """A turn that changes the value has seen the stored one. A mere read could come from memory."""
            _, answer = await self.call(self.rng, key, route="mail", path=f"/v1/route/{key}/x", method="post")
            values[key] = answer.body.decode()
            return None if answer.is_ok else str(answer)

        async def read_some():
            while keys:
                await self.context.until(lambda key=keys.pop(): unread(key), "a key with messages is not served")

        await asyncio.gather(*(read_some() for _ in range(KEYS_AT_ONCE)))
        self.commits = commits_in(values, self.runs)
        judge(self.context, self.letters, self.runs, self.commits, self.listed)


def response(rng, letter, ending, fields, value):
    if letter and letter.type == "application/grpc":
        status = [("grpc-status", rng.choice(GRPC_STATUSES.get(ending, [0])))]
        head, trailers = rng.choice([(fields, status), ([], status + fields)])
        return Message([("Content-Type", letter.type), *head], grpc_message(b""), "chunked", trailers, status=200)
    retried = [404, 405, 408, 429] if letter and ending == "fails" else []
    statuses = [404, 410] if ending == "refuses" and not letter else STATUSES.get(ending, [200, 202] if letter else [200])
    return Message(fields, value.encode(), "length", status=rng.choice(statuses + retried))
