"""What the parts of one round share: tasks, scripts, counts, and the first violation."""
import asyncio
import collections
import contextlib
import dataclasses
import math
import time
import traceback

from calm import Calm

FORWARD_TIMEOUT = 3  # seconds; short, so that requests often meet it
WAIT_SECONDS = 60  # seconds for anything that has to end; twenty times FORWARD_TIMEOUT, so that only a hang exceeds it


@dataclasses.dataclass
class Violation:
    what: str
    scripts: tuple
    at: float = dataclasses.field(default_factory=time.monotonic)


class Context:
    def __init__(self, choices, setup):
        self.choices, self.setup = choices, setup
        self.has_store = setup["store"] != "no-store"
        self.members = []
        self.tls = {}  # the clients' SSLContext for each choice of `protocol`
        self.calm = Calm()
        self.playing = True
        self.counts = collections.Counter()
        self.scripts = {}  # by request id; the end of the round frees them
        self.cookies = {}  # of sessions, by key
        self.makers = {}  # of each learned key, the script whose response has named it
        self.ended_stays = collections.deque(maxlen=20)  # (member, key) of keys with a short `pin` that nobody uses any more
        self.settled = {}  # requests whose final response is stored, by checks.identity()
        self.store_silent_since = None  # while a fault keeps the store from writing
        self.violation = None
        self.ended = asyncio.Event()
        self.tasks = set()

    def fail(self, what, *scripts):
        self.report(Violation(what, scripts))

    def report(self, violation):
        if not self.ended.is_set():
            self.violation = violation
            self.ended.set()

    def check(self, holds, what, *scripts):
        if not holds:
            self.fail(what, *scripts)

    def fail_if_calm(self, since, what, *scripts):
        """Reports a violation later, unless the cluster turns out to have been disturbed between `since` and now."""
        self.counts["doubts"] += 1
        self.calm.doubts.append((since, Violation(what, scripts)))

    def register(self, script):
        """A copy of the script for one sending, with a request id of its own."""
        sent = script.changed(id=f"monkey-{len(self.scripts)}", sent_at=time.monotonic(), arrivals=0, runs=0, refused=False, turn=None,
                              confirmed_at=None)
        self.scripts[sent.id] = sent
        return sent

    def may_have_erased(self, keys, since):
        """Whether a client may have erased one of these keys between `since` and now."""
        return any(script.erases and script.key in keys and (script.confirmed_at or math.inf) > since for script in self.scripts.values())

    def spawn(self, work):
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.task_ended)
        return task

    def task_ended(self, task):
        self.tasks.discard(task)
        if not task.cancelled() and task.exception():
            self.fail("an error of the tester itself:\n" + "".join(traceback.format_exception(task.exception())))

    async def until(self, obstacle, what, timeout=WAIT_SECONDS):
        """Waits until the coroutine function `obstacle` returns nothing. The round ends if that takes too long."""
        deadline = time.monotonic() + timeout
        while found := await obstacle():
            if time.monotonic() > deadline:
                self.fail(f"{what} after {timeout} s: {found}")
                raise asyncio.CancelledError
            await asyncio.sleep(0.1)

    async def rest(self, seconds):
        """Sleeps, but not beyond the end of play. Returns whether the play goes on."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while self.playing:
                    await asyncio.sleep(0.1)
        return self.playing
