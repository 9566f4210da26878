"""The response that an app sends for a script."""
from choices import PLAIN
from wire import Message

FAILED = "!failed"  # ends a value that must never be stored
TTLS = ["1ms", "200ms", "1h", "1m30s"]
ALARMS = ["0s", "20ms", "1s", "0.299871s", "2020-01-01T00:00:00Z"]
LAST_ON_CONNECTION = ("early-answer", "app-close", "app-reset", "app-half-close")


def fails_with_its_fields(script):
    """Whether ringside knows of the failure when it reads the fields. A long gRPC stream shows its status too late."""
    if script.is_grpc:
        return script.grpc_status == "trailers-only" or (script.grpc_code != 0 and script.place == "in-trailers")
    return script.code >= 500


def ringside_fields(script, key, value, rng):
    if script.state == "count":
        new = f"{key}:{int(value.partition(':')[2] or 0) + 1}"
    else:
        new = f"{key}:{script.nonce}{FAILED if fails_with_its_fields(script) else ''}"
    states = {PLAIN: [], "state": [new], "count": [new], "state-empty": [""], "state-large": [new * 500],
              "state-twice": [new, f"{key}:2{new}"]}
    ttls = {PLAIN: [], "ttl": [rng.choice(TTLS)], "ttl-invalid": ["soon"], "ttl-twice": ["1h", "2h"]}
    alarms = {PLAIN: [], "alarm": [rng.choice(ALARMS)], "alarm-off": ["off"], "alarm-invalid": ["tomorrow"],
              "alarm-twice": ["1h", "2h"], "far-alarm": ["1h"]}
    return [*(("Ringside-State", each) for each in states[script.state]),
            *(("Ringside-State-TTL", each) for each in ttls[script.ttl]),
            *(("Ringside-Alarm", each) for each in alarms[script.alarm])]


def reply(script, method, asked, rng):
    """`asked` has the fields of the request. The X- fields of the response tell the client what the app has seen."""
    value = asked.get("ringside-state", "")
    seen = [("X-Nonce", script.nonce), ("X-Variant", script.variant), ("X-Value", value[:40] or "none"),
            ("X-Length", asked.get("ringside-state-length", "none"))]
    if script.made == "made-in-header":
        seen.append(("X-Made", script.made_key))
    own = ringside_fields(script, asked.get("ringside-key", "none"), value, rng)
    if script.stream:
        own.append(("Ringside-Stream", script.stream))
    if script.is_grpc:
        return grpc_reply(script, seen, own)
    content_type = "text/event-stream" if script.answer == "event-stream" else "text/plain"
    message = Message([*seen, ("Content-Type", content_type), *own], script.answer_body(), status=script.code,
                      head_only=method == "HEAD" or script.code in (204, 304))
    if script.code == 101:
        message.fields += [("Connection", "Upgrade"), ("Upgrade", script.upgrade)]
    elif script.code not in (204, 304):
        message.framing = {PLAIN: "length", "empty": "length", "until-close": None}.get(script.answer, "chunked")
        message.trailers = [("X-Trailer", "1")] if script.stage % 3 == 0 else []
    return message


def grpc_reply(script, seen, own):
    head, status = [("Content-Type", "application/grpc"), *seen], [("grpc-status", script.grpc_code)]
    if script.grpc_status == "trailers-only":
        return Message(head + own + status, status=200, head_only=True)
    if script.place == "in-trailers":
        return Message(head, script.answer_body(), "chunked", status + own, status=200)
    return Message(head + own, script.answer_body(), "chunked", status, status=200)


def closes_connection(script, asked, choices):
    """Whether an HTTP/1 app announces that the connection ends. Otherwise its end could hit an innocent request."""
    return (script.app in LAST_ON_CONNECTION or script.answer == "until-close" or "close" in asked.get("connection", "")
            or (script.answer == "empty" and not choices.is_on("kept-empty")))


def behaviour(script, method, choices):
    """How the app sends the response, without what the switches forbid."""
    is_endless_post = (script.answer == "event-stream" or script.is_grpc) and script.app == "app-hang" and method != "GET"
    if (script.code == 101 and not choices.is_on("short-tunnel")) or (is_endless_post and not choices.is_on("endless-post")):
        return PLAIN
    return script.app
