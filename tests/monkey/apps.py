"""The app of a member. It runs in the tester's process, and does with each request what its script says."""
import asyncio
import contextlib
import random
import time

import http1
import http2
import replies
from checks import Arrival, check_arrival, check_fields, check_holder, check_run, seconds_left
from choices import PLAIN
from clients import KEYS, talk
from context import FORWARD_TIMEOUT
from mail import number_in
from script import plain_script, random_script
from wire import BROKEN, Malformed, Message, end_connection, narrow_socket, perform

DEEPEST_CALL = 2
USUAL_INTERIMS = 3  # ringside may give up a request with more


class App:
    def __init__(self, context, member, turns, actors, mail, seed):
        self.context, self.member, self.turns, self.actors, self.mail = context, member, turns, actors, mail
        self.alarm_rng = random.Random(seed)
        self.speaks_http2 = context.setup["kind"] == "grpc"
        self.server = None
        self.writers, self.http2_connections = set(), set()
        self.running = {}  # task -> script, or the target of a request without one

    async def listen(self):
        listener = narrow_socket()
        listener.bind(("127.0.0.1", self.member.app_port))
        self.server = await asyncio.start_server(lambda *ends: self.context.spawn(self.accept(*ends)),
                                                 sock=listener, backlog=1024)

    def disconnect(self):
        for writer in self.writers:
            end_connection(writer, "reset")

    def close_idle_http2(self):
        """ringside keeps these for ever, so they would look like a leak."""
        for connection in self.http2_connections:
            if not connection.streams:
                connection.writer.close()

    async def accept(self, reader, writer):
        self.writers.add(writer)
        try:
            await (self.serve_http2(reader, writer) if self.speaks_http2 else self.serve_http1(reader, writer))
        except BROKEN:
            pass
        except Malformed as error:
            self.context.fail(f"the app of {self.member.name} got a malformed request: {error}")
        finally:
            self.writers.discard(writer)
            writer.close()

    async def serve_http1(self, reader, writer):
        channel, goes_on = http1.Channel(reader, writer), True
        while goes_on:
            (method, target, _), fields = await channel.read_head()
            goes_on = await self.serve(channel, method, target, fields)

    async def serve_http2(self, reader, writer):
        async def serve_stream(stream, fields):
            with contextlib.suppress(*BROKEN):
                await self.serve(stream, dict(fields)[":method"], dict(fields)[":path"], fields)
            stream.reset()

        connection = http2.Connection(reader, writer, lambda *request: self.context.spawn(serve_stream(*request)))
        self.http2_connections.add(connection)
        try:
            await connection.run()
        finally:
            self.http2_connections.discard(connection)

    async def serve(self, channel, method, target, fields):
        """Returns whether the connection can carry another request."""
        asked = dict(fields)
        script = self.context.scripts.get(asked.get("x-request-id"))
        self.running[asyncio.current_task()] = script or target
        try:
            if target.startswith(("/actors/", "/dapr/")) and not (script and script.listener == "ingress"):
                return await self.actors.serve(self, channel, method, target, asked)
            letter = None if (number := number_in(target)) is None else self.mail.letters[number]
            if letter:
                self.context.check((method, target) == ("POST", letter.target), f"the app got {method} {target} for {letter}")
            if letter and letter.is_random:
                self.mail.check_delivery(letter, asked)
            elif letter or (script and script.route == "mail"):
                check_arrival(self.context, script or plain_script(self.alarm_rng, letter.receiver), target, fields)
                return await self.mail.serve(self.member, channel, asked, script, letter)
            elif not script and "ringside-alarm" not in asked:
                self.context.check(target == "/", f"the app got {method} {target}, which nobody has sent: {asked}")
                return await perform(channel, channel.pieces(Message([], framing="length", status=200)), PLAIN, None)
            script = self.running[asyncio.current_task()] = script or self.alarm_script(asked, letter)
            check_arrival(self.context, script, target, fields)
            check_holder(self.context, script, asked.get("ringside-key"), self.member)
            return await self.follow(script, channel, method, asked)
        finally:
            del self.running[asyncio.current_task()]

    def alarm_script(self, asked, letter):
        """Also for a message to a key of the random traffic. Its later attempts succeed, because the pauses between them double."""
        key, is_grpc = asked["ringside-key"], asked.get("content-type", "").startswith("application/grpc")
        self.context.counts["alarms"] += not letter
        is_story = key.startswith("story")
        if is_story:  # a gRPC response that stalls behind its head counts as a stream, whose fields take effect
            self.context.fail_if_calm(time.monotonic() - FORWARD_TIMEOUT, f"{key} got the alarm of a failed response")
        fixed = {"route": "alarm", "method": "post", "body": PLAIN, "repeat": PLAIN, "rpc": "grpc-call" if is_grpc else PLAIN}
        if self.context.playing and not is_story and not (letter and letter.arrivals > 1):
            script = random_script(self.context, self.alarm_rng, key, **fixed)
        else:
            script = plain_script(self.alarm_rng, key, **fixed)
        # The alarm may have waited for its turn. Only its deadline tells since when.
        script.sent_at = time.monotonic() + min(0, seconds_left(asked) - FORWARD_TIMEOUT)
        script.outboxes = tuple(letter.outboxes) if letter else (key,)
        script.stored_at = time.monotonic() - (time.time() - letter.made_at) if letter else script.sent_at
        return script

    async def follow(self, script, channel, method, asked):
        context, key, rng = self.context, asked.get("ringside-key"), random.Random(script.nonce)
        turn = script.turn = Arrival(key, self.member, script)
        if script.app != "early-answer":
            if "expect" in asked and script.stage > 0:
                await channel.send_interim(100)
            body = bytearray()
            await channel.read_body(body)
            check_fields(context, script, channel.trailers)
            if script.route != "alarm":
                check_run(context, script, asked, body)
            self.turns.begin(turn)
        if script.call.startswith(("send-", "append-")):
            if key and self.mail.is_on and context.playing:
                await self.mail.send_from_script(self.member, script, asked)
        elif script.call != PLAIN and script.depth < DEEPEST_CALL and key:
            _, answer = await talk(context, self.member, [self.call_script(script, key, asked, rng)])
            script.call_succeeded = answer.is_ok
        if script.work:
            await asyncio.sleep(script.work)
        if script.interim != PLAIN:
            status, times = rng.choice([100, 102, 103]), rng.choice([1, 1, USUAL_INTERIMS, 40])
            if times > USUAL_INTERIMS:
                self.turns.end(turn)
            for _ in range(times):
                await channel.send_interim(status)
        message = replies.reply(script, method, asked, rng)
        is_last = replies.closes_connection(script, asked, context.choices)
        if is_last and script.code != 101:
            message.fields.append(("Connection", "close"))
        whole = await perform(channel, channel.pieces(message), replies.behaviour(script, method, context.choices), script,
                              on_begin=lambda: self.turns.answer_begins(turn), on_last=lambda: self.turns.end(turn))
        if turn.is_answering:
            self.turns.end(turn)
        has_unread_body = script.app == "early-answer" and message.framing and not self.speaks_http2
        if not whole or script.code == 101 or has_unread_body:
            await channel.wait_for_end()  # it is up to ringside to end this
        return whole and not is_last and script.code != 101

    def call_script(self, script, key, asked, rng):
        """The request that the app sends to its ringside while it serves `script`."""
        fixed = {"depth": script.depth + 1, "route": PLAIN}
        if script.chain != PLAIN and "ringside-call-chain" in asked:
            fixed.update(callers=asked["ringside-call-chain"], calling_keys=(*script.calling_keys, key))
        if script.call == "read-state":
            return plain_script(rng, key, **{**fixed, "route": "state-api", "path": f"/v1/state/{key}"})
        if script.call == "put-state":
            fixed.update(route="state-api", method="put", body="small-body")
            if "callers" in fixed and script.has_transaction and script.surely_fails:
                fixed["content"] = f"{key}:{script.nonce}{replies.FAILED}".encode()
        if script.call == "call-other":
            key = f"k{(int(key[1:].partition('-')[0]) + rng.choice([-1, 1])) % KEYS}"
        return random_script(self.context, rng, key, **fixed)
