"""What watches a cluster while it plays: an operator who asks about keys, and the receiver of the spans."""
import random
import time

from choices import PLAIN

KEY_STEPS = ("body", "turn", "queue", "app", "commit", "response")


async def operator(context, seed):
    """The answers about a key come from requests that are running, on other workers and members."""
    rng = random.Random(seed)
    while context.choices.is_on("operator") and await context.rest(0.2):
        key = next((script.key for script in reversed(context.scripts.values()) if script.route != "dapr"), "k0")
        path = rng.choice(["/v1/cluster", f"/v1/keys/{key}", f"/v1/keys/{key}", f"/v1/lookup/{key}?at={rng.randrange(1, 20)}s"])
        member, asked_at = rng.choice(context.members), time.monotonic()
        answer = await member.call("GET", path)
        if not answer:  # the member is stopped
            continue
        context.counts["questions"] += 1
        is_too_early = answer.status == 404 and "?at=" in path
        is_joining = asked_at < member.ready_at and answer.status == 503 and answer.json()["code"] == "not_joined"
        context.check(answer.status == 200 or is_too_early or is_joining, f"GET {path}: {answer.status} {answer.body}")
        for request in answer.json().get("requests", []):
            script = context.scripts.get(request["request_id"])
            is_right = request["step"] in KEY_STEPS and (not script or script.key == key or script.route == "scatter")
            context.check(is_right, f"GET {path} lists {request}", script)


def check_spans(context, receiver):
    context.counts["spans"] = len(receiver.spans)
    context.check(receiver.posts or all(member.chosen["tracing"] == PLAIN for member in context.members), "no member has sent spans")
    for flaw in receiver.flaws():
        context.fail(flaw)
    for span in receiver.spans:
        script = context.scripts.get(span.attributes.get("ringside.request_id"))
        if script and script.route not in ("scatter", "dapr"):
            context.check(span.attributes.get("ringside.key", script.key) == script.key, f"a span has another key: {span}", script)
            context.check(script.caller != "unsampled", f"an unsampled request has a span: {span}", script)
            context.check(script.caller != "sampled" or span.trace == script.nonce * 4, f"a span is in another trace: {span}", script)
