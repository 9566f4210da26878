"""Knows when the cluster was calm: no injected fault, no change of the ring, no suspicion, and no stalled process.

Some promises hold only then. A busy machine disturbs a cluster too, and the metrics show that a moment later. So a broken
promise is first a doubt, and becomes a violation when the time around it is known to have been calm.
"""
import asyncio
import contextlib
import time

INTERVAL = 0.3  # seconds between two looks at the members
STALL = 0.7  # a look that takes longer shows a stalled daemon or tester; ringside's shortest limits are about a second
BEFORE, AFTER = 1.5, 1.0  # calm seconds that a doubt needs around it
TROUBLE_COUNTERS = ("ring_changes_total", "member_changes_total", "app_changes_total", "gossip_ping_failures_total",
                    "gossip_overslept_total", "breakers_opened_total", "state_store_failures_total")


def trouble(metrics, context):
    """The gauges of a member that differ from those in a sound cluster."""
    if metrics is None:
        return {"metrics": "no answer"}
    size = len(context.members)
    sound = {"ready": 1, "app_up": 1, "state_store_up": int(context.has_store), "ring_servers": size, 'members{status="alive"}': size}
    return {name: metrics[name] for name, value in sound.items() if metrics[name] != value}


class Calm:
    def __init__(self):
        self.doubts = []  # (since, violation)
        self.faults = 0  # injected ones that last
        self.disturbed_at = time.monotonic()
        self.is_slow = False
        self.calm_seconds = 0

    @contextlib.contextmanager
    def fault(self):
        self.faults += 1
        try:
            yield
        finally:
            self.faults -= 1
            self.disturbed_at = time.monotonic()

    async def watch(self, context):
        """Looks at the members until it is cancelled, and decides the doubts."""
        last_counters, last_look = None, time.monotonic()
        while True:
            await asyncio.sleep(INTERVAL)
            began = time.monotonic()
            metrics = await asyncio.gather(*(member.metrics() for member in context.members))
            now = time.monotonic()
            counters = [[each[name] for name in TROUBLE_COUNTERS] for each in metrics if each]
            self.is_slow = now - last_look > INTERVAL + STALL
            if self.faults or self.is_slow or counters != last_counters or any(trouble(each, context) for each in metrics):
                self.disturbed_at = now
            elif now > self.disturbed_at + BEFORE and context.playing:
                self.calm_seconds += now - last_look
            last_counters, last_look = counters, now
            self.doubts = [(since, violation) for since, violation in self.doubts if self.disturbed_at < since - BEFORE]
            for _, violation in self.doubts:
                if violation.at + AFTER < began:
                    context.report(violation)
