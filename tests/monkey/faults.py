"""What happens to the cluster while the clients play: one fault at a time, every few seconds."""
import asyncio
import contextlib
import random
import signal
import sqlite3
import time

from choices import PLAIN

LENGTHS = [0.05, 0.3, 1.5, 3.5]  # seconds; the last is longer than forward.timeout and drain.timeout
FIRST_LOCK = 0.5  # seconds
CALM_SHARE, LONGEST_WAIT_FOR_CALM = 0.4, 4


class Faults:
    """Has a method for each choice of `fault`."""

    def __init__(self, context, apps, postgres, file, seed):
        self.context, self.apps, self.postgres, self.file = context, apps, postgres, file
        self.rng = random.Random(seed)
        self.history = []  # (time, description)

    async def play(self):
        began = time.monotonic()
        if self.context.has_store and "lock" in self.context.choices.weights["fault"]:
            # Only a silent store shows a response that leaves too early. The start of a round is not calm anyway.
            with self.context.calm.fault():
                await self.lock(None, FIRST_LOCK)
        while await self.pause(began):
            fault = self.context.choices.pick(self.rng, "fault")
            member, length = self.rng.choice(self.context.members), self.rng.choice(LENGTHS)
            if fault == PLAIN:
                return
            if fault in ("lock", "store-restart") and not self.context.has_store:
                continue
            self.context.counts[fault] += 1
            self.history.append((time.monotonic(), f"{fault} ({member.name}, {length} s)"))
            with contextlib.nullcontext() if fault == "reload" else self.context.calm.fault():
                await getattr(self, fault.replace("-", "_"))(member, length)

    async def pause(self, began):
        """Lasts longer while the checks that need a calm cluster lack their time. Returns whether the play goes on."""
        await self.context.rest(self.rng.uniform(1, 4))
        latest = time.monotonic() + LONGEST_WAIT_FOR_CALM
        while self.context.playing and time.monotonic() < latest:
            if self.context.calm.calm_seconds > CALM_SHARE * (time.monotonic() - began):
                break
            await asyncio.sleep(0.1)
        return self.context.playing

    async def reload(self, member, _length):
        member.daemon.kill(signal.SIGHUP)

    async def drain(self, member, length):
        await member.order("POST", "/v1/drain")
        await asyncio.sleep(length)
        await member.order("DELETE", "/v1/drain")

    async def restart(self, member, _length):
        await member.stop()
        await member.start()

    async def restart_all(self, _member, _length):
        """The ring becomes empty while the members leave."""
        await asyncio.gather(*(member.stop() for member in self.context.members))
        await asyncio.gather(*(member.start() for member in self.context.members))

    async def kill(self, member, _length):
        await member.stop(signal.SIGKILL)
        await member.start()

    async def lock(self, _member, length):
        """The store does not answer."""
        if self.postgres:
            self.postgres.pause()
            try:
                await self.store_is_silent(length)
            finally:
                self.postgres.resume()
            return
        with contextlib.closing(sqlite3.connect(self.file, timeout=0)) as store:
            for _ in range(200):  # the members' own transactions may leave no gap
                with contextlib.suppress(sqlite3.OperationalError):
                    store.execute("BEGIN IMMEDIATE")
                    await self.store_is_silent(length)
                    return
                await asyncio.sleep(0.005)

    async def store_is_silent(self, length):
        self.context.store_silent_since = time.monotonic()
        await asyncio.sleep(length)
        self.context.store_silent_since = None

    async def store_restart(self, member, length):
        if not self.postgres:
            await self.lock(member, length)
            return
        await asyncio.to_thread(self.postgres.stop)
        await self.store_is_silent(length)
        self.postgres.start()  # not in a thread, because the server dies with the thread that has started it

    async def cut(self, member, length):
        """Drops messages between the member and one or all others, in one direction or in both."""
        others = [other for other in self.context.members if other is not member]
        links = [(member, other) for other in self.rng.sample(others, self.rng.randint(1, len(others)))]
        if self.rng.random() < 0.7:
            links += [(receiver, sender) for sender, receiver in links]
        await self.spoil(links, {"drop": True}, length)

    async def delay(self, member, length):
        links = [(member, other) for other in self.context.members if other is not member]
        await self.spoil(links, {"delay": self.rng.choice(["20ms", "400ms"])}, length)

    @staticmethod
    async def spoil(links, how, length):
        for sender, receiver in links:
            await sender.order("PUT", f"/v1/faults/{receiver.peer}", how)
        await asyncio.sleep(length)
        for sender, receiver in links:
            await sender.order("DELETE", f"/v1/faults/{receiver.peer}")

    async def app_disconnect(self, member, _length):
        """The app resets all its connections, as when its server replaces a process."""
        self.apps[self.context.members.index(member)].disconnect()
