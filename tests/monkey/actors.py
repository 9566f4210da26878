"""Dapr's API for actors: clients of listen.dapr, and the app's side of their calls, reminders and timers."""
import asyncio
import contextlib
import json
import random

from choices import PLAIN
from clients import talk
from context import FORWARD_TIMEOUT
from script import grpc_message, plain_script, random_script
from wire import Message, perform

TYPE, CANARY = "monkey", "canary"
ACTORS, CALLS_AT_ONCE = 12, 8
# Each schedule ends by itself, so that the members become idle after the play.
SCHEDULES = [{"dueTime": "0s"}, {"dueTime": "50ms"}, {"dueTime": "0s", "period": "R2/PT1S"},
             {"dueTime": "0s", "period": "1s", "ttl": "2s"}, {"dueTime": "1h"}, {"dueTime": "soon"}]
CONFIG = {"entities": [TYPE], "actorIdleTimeout": "1s", "actorScanInterval": "1s", "drainOngoingCallTimeout": "1s",
          "reentrancy": {"enabled": True}}
MANNERS = ("client", "timeout", "expect", "app", "status", "size")  # the groups of choices that apply to actors


def save(name, value):
    return json.dumps([{"operation": "upsert", "request": {"key": name, "value": value}}]).encode()


def protobuf(*fields):
    """A message whose fields 1, 2 and so on are these strings or messages."""
    def varint(number):
        return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)

    values = [field.encode() if isinstance(field, str) else field for field in fields]
    return b"".join(varint(number << 3 | 2) + varint(len(value)) + value for number, value in enumerate(values, 1))


def over_grpc(script):
    """The same call of Dapr's gRPC API; the script as it is if the tester has none."""
    operation, data = script.path.partition(f"/{script.key}/")[2], script.request_body()
    calls = {"method/run": ("InvokeActor", "run", data),
             "state": ("ExecuteActorStateTransaction", protobuf("upsert", "value", protobuf("", f'"{script.key}"'))),
             "state/value": ("GetActorState", "value")}
    if operation not in calls:
        return script
    method, *fields = calls[operation]
    return script.changed(path=f"/dapr.proto.runtime.v1.Dapr/{method}", method="post", expect=PLAIN, actor_data=data,
                          content=grpc_message(protobuf(TYPE, script.key, *fields)),
                          extra_fields=[("Content-Type", "application/grpc"), ("TE", "trailers")])


class Actors:
    def __init__(self, context, seed):
        self.context, self.callback_rng = context, random.Random(seed)
        self.canary_lock = asyncio.Lock()  # as in Dapr's SDKs; a handler may outlast its call
        self.canary_saves = 0

    def script(self, rng, actor, path, polite=False, **fixed):
        """A request to listen.dapr."""
        drawn = random_script(self.context, rng, actor)
        manners = {} if polite else {group: getattr(drawn, group) for group in MANNERS}
        return plain_script(rng, actor, listener="dapr", route="dapr", path=f"/v1.0/actors/{TYPE}/{actor}/{path}",
                            **{"actor": PLAIN if polite else self.context.choices.pick(rng, "actor"), **manners, **fixed})

    async def ask(self, member, script):
        return (await talk(self.context, member, [script]))[1]

    def random_request(self, rng):
        actor, choices = f"a{rng.randrange(ACTORS)}", self.context.choices
        schedule = json.dumps({**rng.choice(SCHEDULES), "data": actor}).encode()
        path, fixed = {
            "actor-save": ("state", {"method": "post", "content": save("value", actor)}),
            "actor-read": ("state/value", {}),
            "reminder": (f"reminders/r{rng.randrange(2)}", {"method": "post", "content": schedule}),
            "timer": (f"timers/t{rng.randrange(2)}", {"method": "post", "content": schedule}),
            "actor-cancel": (rng.choice(["reminders/r0", "timers/t0"]), {"method": "delete"}),
        }.get(choices.pick(rng, "operation"), ("method/run", {"method": "post", "body": choices.pick(rng, "body")}))
        if choices.pick(rng, "dapr_api") != PLAIN:
            return over_grpc(self.script(rng, actor, path, protocol="http2", **fixed))
        return self.script(rng, actor, path, protocol=choices.pick(rng, "protocol"), **fixed)

    async def client(self, seed):
        rng = random.Random(seed)
        while await self.context.rest(0.05):
            script = self.random_request(rng)
            answer = await self.ask(rng.choice(self.context.members), script)
            self.context.counts["actor requests"] += 1
            if script.path.endswith("/state/value") and answer.is_ok and answer.body:
                self.context.check(answer.body == f'"{script.key}"'.encode(), f"the state of another actor: {answer}", script)

    async def canary(self, seed):
        """Each confirmed call of the canary has a higher count than the one before."""
        rng, confirmed = random.Random(seed), 0
        while await self.context.rest(0.03):
            script = self.script(rng, CANARY, "method/count", polite=True, method="post")
            answer = await self.ask(rng.choice(self.context.members), script)
            if answer.is_ok:
                self.context.counts["canary actor steps"] += 1
                count = int(answer.body)
                what = f"the canary actor has counted {count} after {confirmed}; it has saved {self.canary_saves} times"
                self.context.check(confirmed < count <= self.canary_saves, what, script)
                confirmed = count

    def players(self, rng):
        return [self.canary(rng.random()), *(self.client(rng.random()) for _ in range(CALLS_AT_ONCE))]

    async def serve(self, app, channel, method, target, asked):
        """The app's side. Returns whether the connection can carry another request."""
        body = bytearray()
        await channel.read_body(body)
        if target == "/dapr/config" or method != "PUT":
            return await respond(channel, 200, json.dumps(CONFIG).encode() if target == "/dapr/config" else b"")
        actor, _, call = target.removeprefix(f"/actors/{TYPE}/").partition("/method/")
        if call == "RingsideActivate":
            return await respond(channel, 500, b"")
        if actor == CANARY:
            return await respond(channel, *await self.count(app.member))
        script = self.context.scripts.get(asked.get("x-request-id"))
        if call.startswith(("remind/", "timer/")):
            self.context.counts["actor callbacks"] += 1
            self.context.check(json.loads(body)["data"] == actor, f"{target} has the data of another actor: {bytes(body)}")
            script = self.script(self.callback_rng, actor, call, polite=not self.context.playing)
        elif script:
            data = script.request_body() if script.actor_data is None else script.actor_data
            self.context.check(script.key == actor and body == data, f"{target} got another call", script)
        else:
            self.context.fail(f"the app got {target}, which nobody has sent: {asked}")
            return False
        await self.work(app.member, script, asked)
        is_last = script.app != PLAIN
        message = Message([("X-Nonce", script.nonce), *([("Connection", "close")] if is_last else [])], script.answer_body(),
                          None if script.code in (204, 304) else "length", status=script.code,
                          head_only=script.code in (204, 304))
        if not await perform(channel, channel.pieces(message), script.app, script):
            # ringside would wait ten times FORWARD_TIMEOUT, which is longer than a round.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(channel.wait_for_end(), 2 * FORWARD_TIMEOUT)
            return False
        return not is_last

    async def work(self, member, script, asked):
        rng = random.Random(script.nonce)
        if script.actor == "actor-saves":
            await self.ask(member, self.script(rng, script.key, "state", method="post", content=save("value", script.key)))
        elif script.actor == "actor-calls" and script.depth < 2:
            chain = [(name, value) for name, value in asked.items() if name == "dapr-reentrancy-id" and rng.random() < 0.8]
            callee = rng.choice([script.key, f"a{rng.randrange(ACTORS)}"])
            await self.ask(member, self.script(rng, callee, "method/run", method="post", depth=script.depth + 1,
                                               extra_fields=chain))

    async def count(self, member):
        """Reads, adds one and saves, as an SDK does. Returns the status and the body of the answer."""
        async with self.canary_lock:
            read = await self.ask(member, self.script(self.callback_rng, CANARY, "state/count", polite=True))
            if not read.is_ok:
                return 500, b""
            count = int(read.body or 0) + 1
            self.canary_saves += 1
            saving = self.script(self.callback_rng, CANARY, "state", polite=True, method="post", content=save("count", count))
            return 200 if (await self.ask(member, saving)).is_ok else 500, str(count).encode()


async def respond(channel, status, body):
    return await perform(channel, channel.pieces(Message([], body, "length", status=status)), PLAIN, None)
