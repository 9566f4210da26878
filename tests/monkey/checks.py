"""What must hold for each request that an app gets, and for each answer that a client gets."""
import collections
import dataclasses
import datetime
import json
import posixpath
import re
import time
import urllib.parse

from choices import PLAIN
from context import FORWARD_TIMEOUT
from messages import ALARM_PATH, FORGED
from replies import FAILED
from script import JSON_ROUTES, LEARN_ROUTES, REFUSALS, STAY_ROUTES, TURN_ROUTES, Script

# A slow machine or a full app causes these without any fault of ringside.
LOAD_ERRORS = ("timeout", "overloaded", "store_unreachable", "state_unconfirmed")
MOST_ATTEMPTS = 1000  # a request that waits is tried four times a second; only a loop without a pause needs more
TIMER_SLACK = 0.5  # seconds by which ringside's time limit may seem early to the app


def identity(script):
    """What a request and its repeats have in common; None if ringside stores no answer for it."""
    is_stored = (script.repeat != PLAIN and script.verb in ("POST", "PUT", "PATCH", "DELETE")
                 and script.route in (PLAIN, "held", "upgrade", "json", "learn", *STAY_ROUTES, *TURN_ROUTES))
    return (script.key, script.nonce) if is_stored else None


def is_alarm_path(target):
    path = urllib.parse.unquote(target.partition("?")[0]).lower()
    return posixpath.normpath("/" + path.lstrip("/")) == ALARM_PATH.lower()


def seconds_left(asked):
    """Until the deadline of a request at the app; 0 if it names none."""
    return datetime.datetime.fromisoformat(asked["ringside-deadline"]).timestamp() - time.time() if "ringside-deadline" in asked else 0


def check_fields(context, script, fields):
    """The fields or trailers of a request at the app."""
    for name, value in fields:
        if FORGED in value and re.match(r"ringside[^a-z0-9]", name):
            context.fail(f"the app got a client's field {name}", script)


def check_arrival(context, script, target, fields):
    """The head of a request at the app."""
    asked = dict(fields)
    script.arrivals += 1
    check_fields(context, script, fields)
    if script.id and script.listener == "ingress" and (is_alarm_path(target) or script.route == "actor-path"):
        context.fail(f"the app got a client's request for {target}", script)
    key, value = asked.get("ringside-key"), asked.get("ringside-state")
    if key and script.route != "scatter":
        context.check(key == script.key, f"the app got the key {key}", script)
    if script.route in JSON_ROUTES:
        context.check(not script.refusal, f"the app got a request that deserves {script.refusal}", script)
        has_key = script.document not in ("no-field", "no-json", "compressed")
        context.check(bool(key) == has_key, f"the app got the key {key} for this body", script)
    if script.route in LEARN_ROUTES:
        context.check("accept-encoding" not in asked, "the app got Accept-Encoding on a route that learns from bodies", script)
    if value is not None:
        context.check(value.startswith(f"{key}:"), f"the app got the state {value[:40]!r} for the key {key}", script)
        context.check("ringside-state-length" not in asked, "the app got a value and Ringside-State-Length", script)
        if value.endswith(FAILED) and context.choices.is_on("failed-state"):
            context.fail(f"the app got the state {value[:40]!r}, which a failed response had set", script)


def check_holder(context, script, key, member):
    """A request for a learned key reaches the app that has made the key, on any route but one with `spill`."""
    maker = context.makers.get(key)
    if maker and script.route not in ("scatter", "spill", "spill-json"):
        context.counts["uses of learned keys"] += 1
        if maker.turn.member is not member:
            context.fail_if_calm(maker.sent_at, f"{key} was made at {maker.turn.member.name}, and is served by {member.name}", maker, script)


def note_made_key(context, script, answer):
    """A client has the whole answer. If two apps have named the key, nobody knows which of them holds it."""
    is_named = script.made == "made-in-header" or (script.made != PLAIN and script.made_key.encode() in answer.body)
    is_accepted = answer.status < 400 and not script.grpc_code
    if is_named and is_accepted and script.route != "learn-0s" and script.repeat == PLAIN and script.arrivals == 1:
        context.makers[script.made_key] = script


def check_run(context, script, asked, body):
    """A request whose body the app has read."""
    script.runs += 1
    if body != script.request_body():
        context.fail(f"the app got a wrong body of {len(body)} bytes, with {asked}", script)
    context.check(not script.refused, f"the app ran a request whose client had got {script.refused} with `executed: no`", script)
    if script.verb in ("POST", "PATCH") and script.repeat == PLAIN and script.route != "scatter":
        context.check(script.runs == 1, "a request that must not run twice has run again", script)
    first, settled_at = context.settled.get(identity(script), (None, None))
    if first and settled_at < script.sent_at:  # a former owner may run it once more, and its change is refused
        context.fail_if_calm(script.sent_at, "a repeat ran though the response to the first request was stored", first, script)


def check_answer(context, script, answer):
    outcome = answer.error or ("tunnels" if answer.status == 101 else "served" if answer.whole else "broken off")
    context.counts.update(["requests", outcome])
    context.check(int(answer.fields.get("ringside-forward-attempts", 0)) < MOST_ATTEMPTS, f"a request was tried in a loop: {answer}", script)
    if answer.is_ok and answer.fields.get("ringside-repeat") != "replayed" and script.route != "scatter":
        script.confirmed_at = time.monotonic()
    if answer.error:
        check_error(context, script, answer)
    elif script.route == "state-api":
        is_value = answer.status == 200 and script.verb == "GET" and answer.whole and answer.body
        context.check(not is_value or answer.body.startswith(f"{script.key}:".encode()), f"another state: {answer}", script)
    elif script.route == "scatter":
        for line in map(json.loads, answer.body.splitlines() if answer.whole else []):
            is_own = script.answer_body().startswith(line.get("body", "").encode())
            context.check(is_own, f"scatter has the answer of another request: {str(line)[:200]}", script)
    elif script.route == "dapr":
        nonce = answer.fields.get("x-nonce", script.nonce)
        context.check(nonce == script.nonce, f"the answer of another request: {answer}", script)
    elif answer.status and script.route not in ("page", "mail") and not script.on_answer:
        check_answer_of_app(context, script, answer)


def check_error(context, script, answer):
    context.check(answer.fields.get("x-request-id", script.id) == script.id, f"the error of another request: {answer}", script)
    context.check(answer.error != "internal", f"an internal error: {answer}", script)
    if answer.status < 300 and "grpc-status" not in answer.fields:
        is_socket = script.upgrade == "websocket" if answer.status == 101 else script.accept != PLAIN and script.verb == "GET"
        context.check(is_socket and script.listener == "ingress", f"an error looks like a success, but turns no socket away: {answer}", script)
    if script.route in JSON_ROUTES and answer.error in REFUSALS.values():
        context.check(answer.error == script.refusal, f"the body deserves {script.refusal or 'no error'}: {answer}", script)
    # The error of a read that follows the app's Ringside-Stream speaks only of that read.
    if answer.fields.get("ringside-executed") == "no" and not script.stream:
        script.refused = answer.error
        context.check(not script.runs, f"`executed: no`, but the app ran it: {answer}", script)


def check_answer_of_app(context, script, answer):
    fields = answer.fields
    is_own = (answer.status, fields.get("x-nonce"), fields.get("x-variant")) == (script.code, script.nonce, script.variant)
    context.check(is_own, f"the answer of another request: {answer}", script)
    leaked = [name for name in fields if name in ("ringside-state", "ringside-state-ttl", "ringside-alarm")]
    context.check(not leaked, f"the client got the app's {leaked}", script)
    is_complete = answer.whole
    if script.is_grpc and is_complete and fields.get("grpc-status") != str(script.grpc_code):
        # ringside ends a call that breaks off with a status of its own.
        context.check(fields.get("grpc-status", "0") != "0", f"a wrong gRPC status: {answer}", script)
        is_complete = False
    may_be_short = (not is_complete or script.verb == "HEAD" or answer.status in (204, 304) or script.grpc_code
                    or script.answer in ("event-stream", "until-close"))
    expected = script.answer_body()
    is_right = expected.startswith(answer.body) if may_be_short else expected == answer.body
    context.check(is_right, f"a wrong body of {len(answer.body)} bytes: {answer}", script)
    if is_complete and script.turn and script.turn.intruder and fields.get("ringside-repeat") != "replayed":
        intruder = script.turn.intruder
        context.fail_if_calm(min(script.sent_at, intruder.sent_at), f"a request of {script.key} began during an answer with `turn: body`",
                             script, intruder)
    if is_complete:
        note_made_key(context, script, answer)
    if "set-cookie" in fields:
        context.cookies[script.key] = fields["set-cookie"].split(";")[0]
    # A refusal is stored only if its key has a row, so only a replay shows that it is.
    is_final = (answer.status < 400 or fields.get("ringside-repeat") == "replayed") and not script.grpc_code
    if context.has_store and identity(script) and is_complete and is_final:
        context.settled.setdefault(identity(script), (script, time.monotonic()))


def unexpected(context, since, script, answer, what):
    """Reports an answer that a well-behaved request should not get, unless load or a disturbance explains it."""
    if answer.was_left:  # a client may leave after a second, and a slow disk can take longer
        return
    if answer.error not in LOAD_ERRORS and time.monotonic() < script.sent_at + FORWARD_TIMEOUT - TIMER_SLACK:
        context.fail_if_calm(since, f"{what}: {answer}", script)
    # Nobody else uses its key, and only app.max_concurrency lets other keys delay it.
    elif answer.error in ("timeout", "overloaded") and not script.runs and context.setup["limit"] == PLAIN:
        context.fail_if_calm(since, f"{what}, and has not reached the app: {answer}", script)


@dataclasses.dataclass(eq=False)
class Arrival:
    """One arrival of a request at an app."""
    key: str | None
    member: object
    script: Script
    began_at: float = dataclasses.field(default_factory=time.monotonic)
    answered_at: float = 0
    is_answering: bool = False
    intruder: Script | None = None  # a request that began during the answer, on a route with `turn: body`


class Turns:
    """Finds two requests of one key that are inside the apps at the same time, unless both are reads that may share a turn.

    A turn lasts until the app begins its response or ends its connection, or until forward.timeout. It goes on when ringside
    closes the connection, because the handler of a real app does not notice that. But erasing a key aborts the deliveries from
    its outbox, and the next turn doesn't wait for an aborted one (config/guide/reference/jobs.md).

    With `turn: body` it lasts until the last piece of the response, unless ringside gives the response up. The app cannot know that
    in time. So an intruder is only noted here, and is a violation if the client gets the whole response.
    """

    def __init__(self, context):
        self.context = context
        self.running = collections.defaultdict(list)  # the turns of each key

    def begin(self, turn):
        """The app has the whole request. An upload that breaks off has no handler that could go on."""
        key, script = turn.key, turn.script
        has_turns = self.context.has_store and self.context.choices.is_on("turns")
        if not key or not script.takes_turn or key in script.calling_keys or not has_turns:
            return
        # The time limit includes the wait for the turn, so it is counted from the moment at which the client began.
        expired = time.monotonic() - FORWARD_TIMEOUT + TIMER_SLACK
        others = [each for each in self.running[key] if each.is_answering or each.script.sent_at > expired]
        for other in others:
            self.check_beside(other, turn)
        self.running[key] = [*others, turn]

    def check_beside(self, earlier, turn):
        other, script = earlier.script, turn.script
        if earlier.is_answering:
            earlier.intruder = script
        elif other.may_share_turn and script.may_share_turn and other is not script:
            self.context.counts["shared turns"] += 1
        elif other.outboxes and self.context.may_have_erased(other.outboxes, other.stored_at):
            self.context.counts["turns beside an aborted one"] += 1
        else:
            what = f"two requests of {turn.key} are inside the apps, at {earlier.member.name} and {turn.member.name}"
            self.context.fail_if_calm(min(other.sent_at, script.sent_at), what, other, script)

    def answer_begins(self, turn):
        turn.is_answering, turn.answered_at = True, turn.answered_at or time.monotonic()
        if turn.script.route != "turn-body":
            self.end(turn)

    def end(self, turn):
        if turn in self.running[turn.key]:
            self.running[turn.key].remove(turn)
