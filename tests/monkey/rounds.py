"""One round: a new cluster, the play, and the checks that nothing is left over afterwards."""
import asyncio
import random
import ssl
import time

from actors import Actors
from apps import App
from calm import trouble
from checks import Turns
from choices import PLAIN
from clients import ask, traffic
from context import FORWARD_TIMEOUT, Context
from faults import Faults
from mail import Mail
from members import Member, settings
from observers import check_spans, operator
from stories import canary, tell_stories
from streaming import Streams

MEMBERS, CANARIES, STORYTELLERS = 3, 3, 2
KEYS_AT_ONCE = 8  # in the last check
# The cluster is idle by then. So a key has less time than elsewhere, and only a few stalls of the machine may cause timeouts.
KEY_SECONDS, TIMEOUTS_MAX = 7 * FORWARD_TIMEOUT, 3 * KEYS_AT_ONCE


def client_tls(certificates, protocol):
    tls = ssl.create_default_context(cafile=certificates / "ca.pem")
    tls.set_alpn_protocols([protocol])
    return tls


class Round:
    def __init__(self, binary, folder, certificates, postgres, receiver, choices, setup, seed):
        self.rng = rng = random.Random(seed)
        self.context = context = Context(choices, setup)
        context.tls = {PLAIN: client_tls(certificates, "http/1.1"), "http2": client_tls(certificates, "h2")}
        context.members = self.members = [Member(context, binary, folder, f"m{number}", receiver, rng) for number in range(MEMBERS)]
        for member in self.members:
            member.seeds = [other.peer for other in self.members]
        store = postgres.store() if postgres else f"file:{folder / 'state.db'}"
        (folder / "ringside.yaml").write_text(settings(context, folder, store, certificates), encoding="utf-8")
        self.receiver = receiver
        self.lasting_ports = {server.port for server in (postgres, receiver) if server}
        self.actors, turns = Actors(context, rng.random()), Turns(context)
        self.streams = Streams(context, rng.random())
        self.mail = Mail(context, self.streams, rng.random())
        self.apps = [App(context, member, turns, self.actors, self.mail, rng.random()) for member in self.members]
        self.faults = Faults(context, self.apps, postgres, folder / "state.db", rng.random())
        self.began = time.monotonic()
        self.timeouts = 0  # in the last check

    async def run(self, seconds):
        """Returns at the end of the round, or at its first violation. The daemons may still be running."""
        context = self.context
        context.spawn(self.all_phases(seconds)).add_done_callback(lambda _: context.ended.set())
        while not context.ended.is_set():
            await asyncio.sleep(0.05)
            for member in self.members:
                member.check_running()
        for app in self.apps:
            if app.server:
                app.server.close()

    async def all_phases(self, seconds):
        for app in self.apps:
            await app.listen()
        await asyncio.gather(*(member.start() for member in self.members))
        await self.context.until(self.unsound_members, "the cluster has not formed")
        for member in self.members:
            member.first_descriptors = member.descriptors(self.lasting_ports)
        await self.play(seconds)
        await self.context.until(self.unsound_members, "the cluster has not recovered")
        await self.mail.check()
        await self.streams.check(self.mail.commits)
        await self.context.until(self.leftovers, "the members are not idle")
        await self.check_keys()
        await asyncio.gather(*(member.stop() for member in self.members))
        if self.receiver:
            check_spans(self.context, self.receiver)

    async def play(self, seconds):
        context, rng = self.context, self.rng
        self.began = time.monotonic()
        watch = context.spawn(context.calm.watch(context))
        players = [traffic(context, rng.random()), self.faults.play(), operator(context, rng.random()),
                   *(canary(context, f"canary{number}", rng.random()) for number in range(CANARIES if context.has_store else 0)),
                   *(tell_stories(context, f"story{number}", rng.random()) for number in range(STORYTELLERS)),
                   *self.mail.players(rng), self.streams.player(rng.random()),
                   *(self.actors.players(rng) if context.setup["kind"] == "dapr" else [])]
        tasks = [context.spawn(player) for player in players]
        await asyncio.sleep(seconds)
        context.playing = False
        await asyncio.wait(tasks)
        while context.calm.doubts:
            await asyncio.sleep(0.1)
        watch.cancel()

    async def unsound_members(self):
        found = {member.name: trouble(await member.metrics(), self.context) for member in self.members}
        return {name: gauges for name, gauges in found.items() if gauges}

    async def leftovers(self):
        for app in self.apps:
            app.close_idle_http2()
        found = {member.name: await member.leftovers(self.lasting_ports) for member in self.members}
        found["at the apps"] = [str(script) for app in self.apps for script in app.running.values()]
        return {where: what for where, what in found.items() if what}

    async def check_keys(self):
        """Every key of the random traffic and the canaries can still be changed."""
        context = self.context
        keys = sorted({script.key for script in context.scripts.values()
                       if script.route != "dapr" and not script.key.startswith("story")})

        async def check_some():
            while keys:
                key = keys.pop()
                await context.until(lambda key=key: self.refusal(key), f"the key {key} is not served", KEY_SECONDS)

        await asyncio.gather(*(check_some() for _ in range(KEYS_AT_ONCE)))

    async def refusal(self, key):
        # A response may not replace a value that fits no header.
        _, deleted = await ask(self.context, self.rng, key, route="state-api", path=f"/v1/state/{key}", method="delete")
        _, answer = await ask(self.context, self.rng, key, listener="ingress", method="post",
                              state="state" if self.context.has_store else PLAIN)
        self.timeouts += [deleted.error, answer.error].count("timeout")
        self.context.check(self.timeouts <= TIMEOUTS_MAX, f"{self.timeouts} requests to an idle cluster have timed out")
        return None if answer.is_ok else str(answer)

    def describe(self):
        def unusual(chosen):
            return " ".join(name for name in chosen.values() if name != PLAIN) or PLAIN

        return "; ".join([unusual(self.context.setup), *(f"{member.name}: {unusual(member.chosen)}" for member in self.members)])

    def report(self):
        """The violation with all that helps to find its cause."""
        violation = self.context.violation
        return "\n".join([
            *(member.last_words() for member in self.members),
            *(f"fault after {at - self.began:.1f} s: {what}" for at, what in self.faults.history[-5:]),
            *(f"script: {script}" for script in violation.scripts),
            f"VIOLATION after {violation.at - self.began:.1f} s: {violation.what}"])
