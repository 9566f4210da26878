"""A script says what the client and the app do with one request. The app finds it by the request's X-Request-Id."""
import json
import struct
import types

from choices import PLAIN, REQUEST

PAUSES = [0, 0, 0.001, 0.005, 0.02, 0.1, 0.3]
OTHER_STATUSES = [201, 206, 302, 401, 404, 408, 421, 429, 500, 503]
GRPC_ERRORS = [2, 5, 9, 13, 14]
TURN_ROUTES = ("turn-exclusive", "turn-body")
STAY_ROUTES = ("stay", "stay-0s", "stay-200ms")
LEARN_ROUTES = ("learn", "learn-new", "learn-0s")  # only the first has a key in its requests
JSON_ROUTES = ("json", "spill-json")
# What stands in for the routes that a cluster cannot have.
WITH_STORE = {"spill": PLAIN, "spill-json": "json"}
WITHOUT_STORE = {"turn-exclusive": "spill", "turn-body": "spill", "alarm-path": "spill-json", "state-api": PLAIN}
REFUSALS = {"no-field": "missing_key", "no-json": "missing_key", "field-twice": "bad_key", "compressed": "bad_key",
            "too-large": "body_too_large"}
SEARCHED_BYTES = 1 << 20
DEFAULTS = {
    "listener": "api",
    "protocol": PLAIN,
    "security": PLAIN,
    "depth": 0,  # of calls among keys
    "callers": None,  # the value of Ringside-Call-Chain
    "calling_keys": (),  # the keys of the requests in that chain
    "work": 0,  # seconds that the app needs before it answers
    "upgrade": None,
    "salt": 0,  # changes the body of a repeat, but not its length
    "credential": None,  # a header that tells a repeat from the first request
    "extra_fields": (),
    "path": None,  # replaces the path that the route gives
    "content": None,  # replaces the body of the request
    "actor_data": None,  # what the actor gets, if that is not the body of the request
    "stream": None,  # the value of Ringside-Stream in the app's response
    "outboxes": (),  # of an alarm or a message: the keys that may be storing it
    "stored_at": None,  # the earliest time at which they may have stored it
    "follows": False,  # the request waits for a stream's appends, until its client leaves
    "on_answer": None,  # gets the script and the answer, and replaces the checks of a successful answer
    "id": None,  # this and the following belong to one sending of the script
    "sent_at": None,
    "arrivals": 0,  # at an app; a run also needs the whole body
    "runs": 0,
    "refused": False,
    "confirmed_at": None,  # when its client got the app's success, which was no replay
    "turn": None,  # the checks.Arrival of its latest arrival at an app
    "call_succeeded": False,
}


class Script(types.SimpleNamespace):
    """Has an attribute for each group of choices.REQUEST and each of DEFAULTS, and these:

    nonce: names the request and its repeats. stage: the piece of a message at which a client or app misbehaves.
    pause: seconds. code, grpc_code: the app's status. request_units, answer_units: sizes of the bodies.
    """

    def changed(self, **changes):
        return Script(**{**vars(self), **changes})

    def __str__(self):
        unusual = {name: value for name, value in vars(self).items() if value not in (PLAIN, None, (), 0) and name not in ("turn", "on_answer")}
        return json.dumps(unusual, default=lambda content: repr(content[:200]))

    @property
    def verb(self):
        return "GET" if self.method == PLAIN else self.method.upper()

    @property
    def is_grpc(self):
        return self.rpc != PLAIN

    @property
    def erases(self):
        return self.route == "state-api" and self.verb == "POST" and self.erase != PLAIN

    @property
    def is_held(self):
        return self.verb == "GET" and (self.route == "held" or self.accept != PLAIN)

    @property
    def takes_turn(self):
        """A GET with the offset of a stream takes one only if its route says so (config/guide/reference/streams.md)."""
        is_reader = self.verb == "GET" and "?offset=" in (self.path or "")
        return not (self.is_held or is_reader) or self.route in TURN_ROUTES

    @property
    def has_transaction(self):
        """Whether the calls of its handler surely join its turn."""
        return not self.is_held and self.route not in ("held", "scatter")

    @property
    def surely_fails(self):
        """Whether the head of the app's response shows a failure."""
        return self.grpc_status == "trailers-only" if self.is_grpc else self.code >= 500

    @property
    def may_share_turn(self):
        return self.verb in ("GET", "HEAD") and not self.upgrade and self.route not in TURN_ROUTES

    @property
    def may_never_end(self):
        """Whether ringside has no time limit for the request or its answer."""
        return (self.is_held or self.follows or self.route == "held" or self.answer == "event-stream"
                or (self.is_grpc and self.app == "app-hang"))

    @property
    def variant(self):
        """What distinguishes requests with the same Idempotency-Key. The app puts it into its answer."""
        return f"{self.salt if self.request_units else 0}/{self.credential}"

    @property
    def made_key(self):
        """The new key that the response names on a route with `learn`."""
        return f"{self.key.partition('-made')[0]}-made{self.nonce}"

    @property
    def refusal(self):
        """The error that the body deserves on a route with a key in JSON, or None."""
        is_strict = self.route == "json" or (self.route == "spill-json" and self.document == "field-twice")
        return REFUSALS.get(self.document) if is_strict else None

    def json_around(self, padding):
        field = f'"key": "{self.key}"'
        fields = {"no-field": f'"other": {{{field}}}', "field-twice": f'{field}, "key": "k0"'}.get(self.document, field)
        parts = [f'"padding": "{padding}{" " * SEARCHED_BYTES if self.document == "too-large" else ""}"', f'"params": {{{fields}}}']
        text = f"{{{', '.join(reversed(parts) if self.document in ('key-first', 'too-large') else parts)}}}"
        return (text[:-1] if self.stage % 2 else text[1:]) if self.document == "no-json" else text

    def request_body(self):
        if self.content is not None:
            return self.content
        body = f"{self.key}:{self.nonce}{self.salt};".encode() * self.request_units
        if self.route in JSON_ROUTES:
            # Only the choice `too-large` may exceed the limit, however long the key is.
            return self.json_around(body.decode()[:SEARCHED_BYTES - 1024]).encode()
        return grpc_message(body) if self.is_grpc else body

    def answer_body(self):
        if self.is_grpc:
            return b"" if self.grpc_status == "trailers-only" else grpc_message(self.nonce.encode() * self.answer_units)
        if self.made == "made-in-json":
            return json.dumps({"id": self.made_key, "padding": self.nonce * self.answer_units}).encode()
        if self.made == "made-in-event":
            return f'data: {{}}\n\ndata: {{"id": "{self.made_key}"}}\n\ndata: {self.nonce * self.answer_units}\n\n'.encode()
        websocket_frame = b"\x82\x08" if self.code == 101 else b""
        return (websocket_frame + self.nonce.encode()) * self.answer_units


def grpc_message(payload):
    return struct.pack(">BI", 0, len(payload)) + payload


def plain_script(rng, key, **fixed):
    """A script with the ordinary behaviour in all groups but the fixed ones."""
    return complete(rng, key, dict.fromkeys(REQUEST, PLAIN), fixed)


def random_script(context, rng, key, **fixed):
    drawn = {group: context.choices.pick(rng, group) for group in REQUEST}
    script = {**DEFAULTS, **drawn, **fixed}
    route = fixed.get("route", drawn[script["listener"]])
    has_grpc_apps = context.setup["kind"] == "grpc"
    if route == "actor-path" and context.setup["kind"] != "dapr":
        route = PLAIN
    route = (WITH_STORE if context.has_store else WITHOUT_STORE).get(route, route)
    if not has_grpc_apps or script["protocol"] != "http2" or route in ("state-api", "scatter", *JSON_ROUTES):
        drawn["rpc"] = PLAIN
    if script["switch"] != PLAIN and script["protocol"] == PLAIN and route in ("upgrade", "session", *STAY_ROUTES, *LEARN_ROUTES):
        drawn.update(method=PLAIN, body=PLAIN, upgrade=rng.choice(["websocket", "websocket", "other"]))
        if script["status"] == PLAIN and not has_grpc_apps:  # an app with HTTP/2 never sees the Upgrade header
            drawn["code"] = 101
            for _ in range(3):  # tunnels are rare, and they can end in more ways than a response
                if drawn["app"] == PLAIN:
                    drawn["app"] = context.choices.pick(rng, "app")
    if not context.has_store:
        drawn.update(state=PLAIN, ttl=PLAIN, alarm=PLAIN)
    return complete(rng, key, drawn, {"route": route, **fixed})


def complete(rng, key, chosen, fixed):
    """Adds the numbers that follow from the choices."""
    script = Script(**{**DEFAULTS, "key": key, "route": PLAIN, "nonce": f"{rng.getrandbits(32):08x}",
                       "stage": rng.randrange(6), "pause": rng.choice(PAUSES), **chosen, **fixed})
    if script.is_grpc:
        script.method, script.status, script.expect = "post", PLAIN, PLAIN
        script.answer = "empty" if script.answer == "empty" else PLAIN
    if script.route not in JSON_ROUTES:
        script.document = PLAIN
    if script.route not in LEARN_ROUTES:
        script.made = PLAIN
    elif script.made != PLAIN and (script.is_grpc or script.upgrade or script.answer == "empty"):
        script.made = "made-in-header"
    elif script.made == "made-in-event":
        script.answer = "event-stream"
    elif script.made == "made-in-json" and script.answer == "event-stream":
        script.made = "made-in-event"
    statuses = {PLAIN: [200], "no-content": [204, 304], "other-status": OTHER_STATUSES}[script.status]
    sizes = [0] if script.answer == "empty" else [1, 3, 200] if script.size == PLAIN else [7000, 30000, 90000]
    request_units = {PLAIN: 0, "small-body": 2, "large-body": 40000 >> script.stage, "chunked-body": 5 ** script.stage - 1}
    numbers = {"code": rng.choice(statuses), "answer_units": rng.choice(sizes), "request_units": request_units[script.body],
               "grpc_code": rng.choice(GRPC_ERRORS) if script.is_grpc and script.grpc_status != PLAIN else 0}
    return Script(**{**numbers, **vars(script)})
