"""The request that a client sends for a script."""
import json
import random

from choices import PLAIN
from script import LEARN_ROUTES
from wire import Message

ALARM_PATH = "/monkey.Keys/Alarm"  # a method of gRPC, so that it suits all apps
# An app server may decode and normalise each of these to ALARM_PATH.
ALARM_SPELLINGS = [ALARM_PATH, f"{ALARM_PATH}?x=1", f"{ALARM_PATH}/", f"/{ALARM_PATH}", f"/.{ALARM_PATH}", f"/x/..{ALARM_PATH}",
                   ALARM_PATH.replace("m", "%6d"), ALARM_PATH.upper()]
ACTOR_PATHS = ["/actors/monkey/a0/method/remind/r0", "/actors/monkey/a0/method/timer/t0", "/actors/monkey/a0", "/dapr/config"]
FORGED = "forged"
FORGED_NAMES = ["State", "State-Version", "State-Length", "Alarm", "Call-Chain", "Owner-Since", "From", "App-Token", "Unknown"]
TRACE_FLAGS = {"sampled": "01", "unsampled": "00", "bad-traceparent": "x"}
CONDITIONS = [("If-Match", "*"), ("If-None-Match", "*"), ("If-Match", '"1-abcdef"')]


def target(script, rng):
    if script.path:
        return script.path
    if script.route == "alarm-path":
        return rng.choice(ALARM_SPELLINGS)
    if script.route == "actor-path":
        return rng.choice(ACTOR_PATHS)
    if script.route in ("learn-new", "learn-0s"):
        return "/learn/" if script.route == "learn-new" else "/learn-0s/"
    if script.listener == "ingress":
        return f"/{script.route}/{script.key}"
    if script.route == "state-api":
        return f"/v1/state/{script.key}{'?erase=true' if script.verb == 'POST' and script.erase != PLAIN else ''}"
    return f"/v1/route/{script.key}/x"


def forged_field(rng):
    name = f"Ringside-{rng.choice(FORGED_NAMES)}".replace("-", rng.choice("--__."))
    return rng.choice([str, str.lower, str.upper])(name), FORGED


def scatter_question(script):
    question = {"path": "/x", "method": script.verb, "headers": {"X-Request-Id": script.id}, "timeout": "500ms",
                "min_coverage": 1 + script.stage % 2}
    if script.chain != PLAIN:
        question["keys"] = [script.key, "k0"]
    if script.request_units:
        question["body"] = script.request_body().decode()
    return json.dumps(question).encode()


def request(script, cookies):
    rng = random.Random(script.nonce)  # a repeat gets the same spellings
    message = Message([("Host", "localhost"), ("X-Request-Id", script.id), *script.extra_fields], script.request_body(),
                      method=script.verb, target=target(script, rng))
    if script.route == "scatter":
        message.method, message.target, message.body = "POST", "/v1/scatter", scatter_question(script)
    message.framing = "chunked" if script.body == "chunked-body" or script.is_grpc else "length" if message.body else None
    if script.body == "chunked-body" and script.stage % 3 == 0 and not script.is_grpc:
        message.trailers.append(("X-Trailer", "1"))

    fields = message.fields
    if script.route in ("alarm-path", "actor-path"):
        fields.append(("X-Key", script.key))
    if script.document == "compressed":
        fields.append(("Content-Encoding", "gzip"))  # it is not, so ringside would find the key if it looked
    if script.route in LEARN_ROUTES:
        fields.append(("Accept-Encoding", "gzip"))
    if script.route == "session" and script.key in cookies:
        fields.append(("Cookie", cookies[script.key]))
    if script.route == "state-api" and not script.path and script.stage < len(CONDITIONS):
        fields.append(CONDITIONS[script.stage])
    if script.upgrade:
        fields += [("Connection", "Upgrade"), ("Upgrade", script.upgrade),
                   ("Sec-WebSocket-Key", "A" * 22 + "=="), ("Sec-WebSocket-Version", 13)]
    if script.is_grpc:
        fields += [("Content-Type", "application/grpc"), ("TE", "trailers")]
    if script.repeat != PLAIN:
        fields.append(("Idempotency-Key", script.nonce))
    if script.credential:
        fields.append((script.credential, "user=stranger"))
    if script.timeout != PLAIN:
        milliseconds = 3 ** script.stage
        fields.append(("grpc-timeout", f"{milliseconds}m") if script.is_grpc else ("Ringside-Timeout", f"{milliseconds}ms"))
    if script.caller != PLAIN:
        fields.append(("traceparent", f"00-{script.nonce * 4}-{script.nonce * 2}-{TRACE_FLAGS[script.caller]}"))
    if script.expect != PLAIN and message.body:
        fields.append(("Expect", "100-continue"))
    if script.accept != PLAIN:
        fields.append(("Accept", "text/event-stream"))
    if script.callers:
        fields.append(("Ringside-Call-Chain", script.callers))
    if script.forgery != PLAIN and script.listener == "ingress":
        (message.trailers or fields).append(forged_field(rng))
    return message
