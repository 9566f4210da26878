"""What the tester knows of its messages (letters), and what must hold for them after the play, whatever the faults were.

Each run of a handler appends its number to its key's value. So the last value tells which turns were committed, and in which order.
The effect of a letter is a committed run of its receiver.
"""
import collections
import dataclasses
import itertools
import time

REPETITIONS = 3  # the receiver of a repeating letter refuses the next one, and cancels the one after that


@dataclasses.dataclass(eq=False)
class Run:
    """One run of a handler."""
    number: int | None  # None: of a random request, whose key's value tells nothing
    key: str
    member: object
    chain: str
    request: object = None  # the script of a client's request
    letter: object = None  # of a delivery
    message_id: str | None = None
    has_turn: bool = True  # False: its calls may be stored on their own
    must_abort: bool = False  # known when the handler ends
    has_missed_put: bool = False  # a GET has not seen the PUT before it, so the turn must have ended
    began_at: float = dataclasses.field(default_factory=time.monotonic)

    def __str__(self):
        return f"run {self.number} of {self.key} at {self.member.name}"


@dataclasses.dataclass(eq=False)
class Letter:
    number: int
    receiver: str
    run: Run | None = None  # whose chain the send has
    is_late: bool = False  # sent after the end of that run
    is_random: bool = False  # its receiver follows a random script, so its effect is unknown
    path: str = "/letter"
    body: bytes = b"hello"
    type: str | None = "text/plain"
    name: str | None = None
    delay: float | None = None
    every: float | None = None
    is_far: bool = False  # not due within the round
    made_at: float = dataclasses.field(default_factory=time.time)
    scripts: list = dataclasses.field(default_factory=list)  # of its sends
    may_be_stored: bool = False
    id: str | None = None  # this and the next two are known once a send is accepted
    outbox: str | None = None
    accepted_at: float | None = None
    arrivals: int = 0
    failures: int = 0  # of its handlers
    refused_at: float | None = None
    refused_id: str | None = None  # of the first refused repetition
    may_return: bool = False  # after a refusal, for example by a retry
    cancels: dict = dataclasses.field(default_factory=dict)  # whether one was accepted, by its run; None: outside a turn

    @property
    def target(self):
        return f"{self.path or '/'}?letter={self.number}"

    @property
    def outboxes(self):
        """The keys under which it may be stored."""
        if not self.run:
            return {self.receiver}
        return {self.run.key, self.receiver} if self.is_late or not self.run.has_turn else {self.run.key}

    @property
    def keeps_order(self):
        return self.delay is None and not (self.every or self.is_far or self.is_late or self.refused_at or self.cancels or self.name == "shared")

    def __str__(self):
        return (f"letter {self.number} ({self.id}) to {self.receiver}, {'after' if self.is_late else 'of'} {self.run or 'no turn'}, "
                f"with {self.arrivals} arrivals and the cancels {[(str(run), done) for run, done in self.cancels.items()]}")


def runs_in(value):
    return [int(number) for number in value.partition(":")[2].split(",") if number.isdigit()]


def commits_in(values, runs):
    """The place of each committed run among those of its key."""
    return {runs[number]: place for value in values.values() for place, number in enumerate(runs_in(value))}


def judge(context, letters, runs, places, listed):
    """`places`: from commits_in(). `listed`: each letter that is still stored, with its entry."""
    erased = {script.key for script in context.scripts.values() if script.route == "state-api" and script.verb == "POST"}

    def is_committed(run):
        """None: unknown. An erasure may have removed the messages of a random request."""
        if run is None or run.number is not None:
            return run is None or run in places
        is_sure = run.request.confirmed_at and run.request.arrivals == 1 and run.key not in erased
        return False if run.must_abort else True if is_sure else None

    check_runs(context, runs, places)
    effects = collections.defaultdict(list)
    for run in places:
        effects[run.letter].append(run)
    stored = collections.Counter(letter for letter, _ in listed)
    shared = collections.Counter((key, letter.receiver) for letter in letters if letter.name == "shared" for key in letter.outboxes)
    for letter in letters:
        if letter.is_random:
            continue
        found = stored[letter] if letter.is_far else len(effects[letter])
        may_be_replaced = letter.name == "shared" and any(shared[key, letter.receiver] > 1 for key in letter.outboxes)
        least, most = bounds(letter, is_committed, may_be_replaced)
        context.counts["messages with an effect"] += bool(effects[letter])
        context.counts["messages of aborted turns"] += bool(letter.id) and is_committed(letter.run) is False
        what = f"is stored {found} times" if letter.is_far else f"has had {found} effects"
        context.check(least <= found <= most, f"a message {what} instead of {least} to {most}: {letter}", *letter.scripts)
        ids = [run.message_id for run in effects[letter]]
        context.check(len(set(ids)) == len(ids), f"a repetition has had two effects: {letter}, {ids}", *letter.scripts)
    names = collections.Counter((entry["key"], entry["receiver"], entry["name"]) for _, entry in listed
                                if "name" in entry and entry["state"] != "dead")
    context.check(max(names.values(), default=1) == 1, f"an outbox has two messages of one name and receiver: {names.most_common(1)}")
    check_order(context, [letter for letter in letters if letter.keeps_order and effects[letter]], effects, places)


def bounds(letter, is_committed, may_be_replaced):
    """The least and the most effects of a letter. For one that is not due yet: how often it is stored."""
    cancels = {run: is_accepted for run, is_accepted in letter.cancels.items() if is_committed(run)}
    is_gone = any(is_accepted and (letter.is_far or (run and run is letter.run)) for run, is_accepted in cancels.items())
    if not letter.may_be_stored or is_committed(letter.run) is False or is_gone:
        return 0, 0
    most = REPETITIONS if letter.every else 1
    is_sure = letter.accepted_at and is_committed(letter.run) and not cancels and not may_be_replaced
    return most if is_sure else 0, most


def check_runs(context, runs, places):
    requests = collections.defaultdict(list)  # a request and its repeat have one nonce
    for run in runs:
        scripts = [run.request] if run.request else run.letter.scripts
        context.check(not (run.must_abort and run in places), f"a turn that has failed was committed: {run}", *scripts)
        context.check(not (run.has_missed_put and run in places), f"a GET has not seen the PUT of its turn: {run}", *scripts)
        if run.request:
            requests[run.key, run.request.nonce].append(run)
    for same in requests.values():
        committed, scripts = sum(run in places for run in same), [run.request for run in same]
        least = any(script.confirmed_at for script in scripts)
        context.check(least <= committed <= 1, f"a request of {same[0].key} was committed {committed} times", *scripts)


def check_order(context, letters, effects, places):
    """Letters of turns have the order of their commits. Others are ordered if one was accepted before the other was sent."""
    pairs = collections.defaultdict(list)
    for letter in letters:
        if not letter.run or letter.run in places:
            pairs[letter.run and letter.run.key, letter.receiver].append(letter)
    for (sender, _), same in pairs.items():
        same.sort(key=lambda letter: places[effects[letter][0]])
        for first, second in itertools.combinations(same, 2):
            context.counts["ordered pairs"] += 1
            if sender:
                overtakes = (places[first.run], first.number) > (places[second.run], second.number)
            else:
                overtakes = second.accepted_at and second.accepted_at < first.made_at
            context.check(not overtakes, f"{first} has overtaken {second}", *first.scripts, *second.scripts)
