"""The clients: one connection with its scripts, and the random traffic."""
import asyncio
import collections
import contextlib
import random
import time

import http1
import http2
from checks import check_answer
from choices import CONNECTION, PLAIN
from context import FORWARD_TIMEOUT, WAIT_SECONDS
from messages import request
from script import STAY_ROUTES, plain_script, random_script
from wire import BROKEN, Answer, Malformed, connect, end_connection, perform

KEYS = 300
CONNECTIONS_A_SECOND = 110
CONNECTIONS_AT_ONCE = 100  # a slow binary gets fewer requests instead of longer queues
CREDENTIALS = ["Authorization", "Cookie", "X-Api-Key", "X-Tenant"]
DIFFER_IN_REPEATS = ("client", "app", "timeout", "pause", "expect", "security")


async def talk(context, member, scripts, at_once=False):
    """Sends the requests on one connection, and checks the answers. Returns the last script that was sent, and its answer."""
    first = scripts[0]
    port = member.ports[first.listener, first.security]
    try:
        async with asyncio.timeout(WAIT_SECONDS):
            reader, writer = await connect(port, context.tls[first.protocol] if first.security == "tls" else None)
    except BROKEN:
        return context.register(first), Answer()
    try:
        speak = talk_http2 if first.protocol == "http2" else talk_http1
        return await speak(context, reader, writer, scripts, at_once)
    finally:
        end_connection(writer, "reset" if at_once else "close")  # a FIN could wait behind requests that nobody reads


def start_sending(context, channel, scripts, may_continue):
    """The first script says how the client behaves."""
    messages = [request(script, context.cookies) for script in scripts]
    pieces = [piece for message in messages for piece in channel.pieces(message)]
    waits = scripts[0].expect != PLAIN and messages[0].body
    return context.spawn(perform(channel, pieces, scripts[0].client, scripts[0], may_continue if waits else None))


async def receive(context, channel, script, may_continue, may_never_end):
    answer = Answer()
    leaves_after = FORWARD_TIMEOUT + 1 if script.stage == 0 else 1
    try:
        await asyncio.sleep(script.pause * 12 if script.client == "not-reading" else 0)
        async with asyncio.timeout(leaves_after if may_never_end else WAIT_SECONDS):
            with contextlib.suppress(*BROKEN):
                await channel.read_answer(script, answer, may_continue)
    except TimeoutError:
        answer.was_left = True
        context.check(may_never_end, f"no complete answer within {WAIT_SECONDS} s: {answer}", script)
    except Malformed as error:
        context.fail(f"a malformed answer: {error}", script)
    check_answer(context, script, answer)
    if script.on_answer:
        script.on_answer(script, answer)
    return answer


async def talk_http1(context, reader, writer, scripts, pipelined):
    channel, may_continue = http1.Channel(reader, writer), asyncio.Event()
    may_never_end = pipelined and any(script.may_never_end for script in scripts)
    if pipelined:
        scripts = [context.register(script) for script in scripts]
        sender = start_sending(context, channel, scripts, may_continue)
    for script in scripts:
        if not pipelined:
            script, may_continue = context.register(script), asyncio.Event()
            sender = start_sending(context, channel, [script], may_continue)
        answer = await receive(context, channel, script, may_continue, may_never_end or script.may_never_end)
        if not answer.whole or answer.fields.get("connection") == "close":
            break
        if not pipelined and not await has_sent_all(sender):
            break
    sender.cancel()
    return script, answer


async def has_sent_all(sender):
    await asyncio.wait([sender], timeout=FORWARD_TIMEOUT)
    return sender.done() and sender.result()


async def talk_http2(context, reader, writer, scripts, at_once):
    connection = http2.Connection(reader, writer)

    async def read_frames():
        try:
            await connection.run()
        except Malformed as error:
            context.fail(f"malformed HTTP/2 for a client: {error}", *scripts)

    async def exchange(script):
        script, stream, may_continue = context.register(script), http2.Stream(connection), asyncio.Event()
        sender = start_sending(context, stream, [script], may_continue)
        answer = await receive(context, stream, script, may_continue, script.may_never_end)
        sender.cancel()
        stream.end("reset")
        return script, answer

    frames = context.spawn(read_frames())
    try:
        results = await asyncio.gather(*map(exchange, scripts)) if at_once else [await exchange(each) for each in scripts]
    finally:
        frames.cancel()
    return results[-1]


def polite_way(context, rng):
    """A listener and a protocol for well-behaved requests, as arguments of ask()."""
    way = {group: context.choices.pick(rng, group) for group in ("listener", "protocol", "security")}
    way["listener"] = "api" if way["listener"] == "api" else "ingress"
    if context.setup["kind"] == "grpc" and context.choices.pick(rng, "rpc") != PLAIN:
        way.update(protocol="http2", rpc="grpc-call", place=context.choices.pick(rng, "place"))
    return way


async def ask(context, rng, key, **fixed):
    """Sends one well-behaved request to any member. Returns its script and its answer."""
    return await talk(context, rng.choice(context.members), [plain_script(rng, key, **fixed)])


def repeat_of(first, script, rng):
    """The request `first` again, with the manners of `script`."""
    repeat = first.changed(**{name: getattr(script, name) for name in DIFFER_IN_REPEATS})
    if script.repeat == "repeat-other-body":
        repeat.salt = 1
    if script.repeat == "repeat-other-header":
        repeat.credential = rng.choice(CREDENTIALS)
    return repeat


def twins_of(scripts):
    """The scripts for a second connection. One that is no repeat gets its own nonce, or two apps would make the same key."""
    return [each.changed(nonce=f"{int(each.nonce, 16) ^ 1:08x}") if each.repeat == PLAIN else each for each in scripts]


def draw_connection(context, rng, number, earlier):
    """The scripts of one connection, and whether they are sent at once."""
    way = {group: context.choices.pick(rng, group) for group in CONNECTION}
    way["listener"] = "api" if way["listener"] == "api" else "ingress"
    reuse = way.pop("reuse")
    repeatable = earlier[way["listener"], way["protocol"]]
    scripts = []
    for _ in range(1 if reuse == PLAIN else rng.randint(2, 5)):
        key = f"k{(number // 10 + rng.randrange(12)) % KEYS}"  # a few keys at a time, so that requests meet
        script = random_script(context, rng, key, **way)
        if (script.subject != PLAIN or script.route == "learn") and script.route not in STAY_ROUTES:
            script.key = next((made for made in reversed(context.makers) if not made.startswith("story")), key)
        if script.repeat.startswith("repeat") and repeatable:
            script = repeat_of(rng.choice(repeatable), script, rng)
        scripts.append(script)
    repeatable.extend(script for script in scripts if script.repeat != PLAIN)
    return scripts, reuse == "pipeline"


async def traffic(context, seed):
    """Opens connections with random scripts until the end of play, and waits for their end."""
    rng, number, connections = random.Random(seed), 0, set()
    earlier = collections.defaultdict(lambda: collections.deque(maxlen=30))
    while context.playing:
        began = time.monotonic()
        if len(connections) < CONNECTIONS_AT_ONCE and not context.calm.is_slow:
            scripts, at_once = draw_connection(context, rng, number, earlier)
            number += 1
            for each in [scripts, twins_of(scripts)] if scripts[0].repeat == "twins" else [scripts]:
                connection = context.spawn(talk(context, rng.choice(context.members), each, at_once))
                connections.add(connection)
                connection.add_done_callback(connections.discard)
        await asyncio.sleep(began + 1 / CONNECTIONS_A_SECOND - time.monotonic())
    if connections:
        await asyncio.wait(connections)
