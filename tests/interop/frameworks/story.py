"""What must hold for the users of every framework while hosts come and go.

Users are played by programs, which are started with a URL, a name for their group and what they work on (lobbies, documents).
For each line on its standard input such a program prints a JSON list of its users: name, `id` in the app, `thing` it works on,
host and room that serve it, number of steps so far, and `troubles` since the last line. Before it answers `verify`, it looks
closely; after `rest`, its users do nothing more.
An app prints `gone ID` when it learns that a user has gone.
"""
import itertools
import json
import os
import pathlib
import subprocess
import sys
import time

from hosts import WAIT_SECONDS

HERE = pathlib.Path(__file__).resolve().parent
STEPS = 8  # how often each user does something after every change


class Group:
    """A program with some users."""

    numbers = itertools.count(1)

    def __init__(self, client, url, things=()):
        self.name = f"group{next(self.numbers)}"
        self.child = subprocess.Popen([*client, url, self.name, *things], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.troubles, self.users = {}, []

    def look(self, how="look"):
        print(how, file=self.child.stdin, flush=True)
        self.users = json.loads(self.child.stdout.readline())
        for user in self.users:
            self.troubles.setdefault(user["name"], []).extend(user["troubles"])
        return self.users

    def steps(self):
        return {user["name"]: user["steps"] for user in self.look()}

    def hosts(self):
        return {user["host"] for user in self.look()}

    def places(self):
        """Where each thing is."""
        return {user["thing"]: (user["host"], user.get("room")) for user in self.look()}

    def end(self):
        """As when the users' machines lose their power: nobody says goodbye."""
        self.child.kill()
        self.child.wait()


class Checks:
    """Prints `ok` and FAIL lines."""

    def __init__(self):
        self.failed = 0

    def __call__(self, what, seen, wanted=True):
        self.failed += seen != wanted
        print(f"{'ok  ' if seen == wanted else 'FAIL'} {what}" + ("" if seen == wanted else f": {seen!r}, not {wanted!r}"), flush=True)

    def end(self):
        sys.stdout.flush()
        os._exit(self.failed > 0)  # without waiting for threads and for users who are still there


check = Checks()


def python(packages, program):
    """The command that runs a program of ours with these packages."""
    path = os.pathsep.join([os.environ[f"PACKAGES_{packages.upper()}"], os.environ["PYTHONPATH"]])
    return ["env", f"PYTHONPATH={path}", sys.executable, HERE / program]


def go_on(groups, steps=STEPS):
    """Waits until each user has done so much more; returns what went wrong: {user: troubles}."""
    before = [group.steps() for group in groups]
    end, slow = time.monotonic() + WAIT_SECONDS, True
    while slow and time.monotonic() < end:
        time.sleep(0.1)
        slow = [name for group, old in zip(groups, before) for name, now in group.steps().items() if now < old[name] + steps]
    found = {name: ["stands still"] for name in slow or []}
    for group in groups:
        group.look("verify")
        for name, troubles in group.troubles.items():
            if troubles:
                found[name] = [*found.get(name, []), *troubles[:3]]
        group.troubles = {}
    return found


def story(hosts, client, things=(), outlives=False, notices=True, streams=False):
    """`things` are keys that users share; without any, each user has a session. `outlives`: what users do survives the death of a
    host. `notices`: the app prints who has gone. `streams`: a session begins with a stream, which leaves its entry only if that
    has many."""
    groups = []

    def come(series="", url=None):
        groups.append(Group(client, url or hosts.url, [thing + series for thing in things]))
        return groups[-1]

    def new_until(what, good):
        """New users come until this is true of one group. Where a session begins is chance."""
        for number in range(20):
            group = come(f"-{what}-{number}")
            troubles = go_on([group], 1)
            assert not troubles, troubles
            if good(group):
                return group
            if not streams:  # otherwise they stay, so that the entries fill up
                groups.pop().end()
        return None

    def all_is_well(when, url=None):
        check(f"{when}: all users go on", go_on(groups), {})
        guests = come(url=url)
        check(f"{when}: others come", go_on([guests], 2), {})
        if things:
            check(f"{when}: they find what they look for", guests.places(), first.places())
        ids = {user["id"] for user in groups.pop().look("rest")}
        guests.end()
        if notices:
            end = time.monotonic() + WAIT_SECONDS / 2
            while (left := {each for each in ids if f"gone {each}\n" not in hosts.log()}) and time.monotonic() < end:
                time.sleep(0.1)
            check(f"{when}: the app knows that they have gone", left, set())

    first = new_until("first", lambda group: len(group.hosts()) > 1) if not things else come()
    all_is_well("three hosts")
    places = first.hosts()
    check("they are at several hosts", len(places) > 1)
    drained = min(places)
    hosts.drain(drained)
    all_is_well("a host is drained")
    new = come("-new")
    check("new users come", go_on([new], 2), {})
    check("they begin elsewhere", drained in new.hosts(), False)
    hosts.back(drained)
    all_is_well("it comes back")
    hosts.join("d")
    all_is_well("a fourth host joins", hosts.entry("d"))
    check("new users begin there too", new_until("later", lambda group: "d" in group.hosts()) is not None)
    its_users = {user["name"] for group in groups for user in group.look() if user["host"] == "d"}
    hosts.kill("d")
    troubles = go_on(groups)
    who = {name for name, what in troubles.items() if "stands still" not in what}
    check("it is killed: only its own users notice, and go on elsewhere", who, set() if outlives else its_users)
    check("nobody has trouble after that", go_on(groups, 2), {})
    for group in groups:
        group.end()
