"""What the tester knows of its streams, and what must hold for them, whatever the faults were.

The data of an append begins with its number. So each response tells the places of some appends, and all responses must agree.
A stream that is created again under its name is another life of its Log. The first part of an offset names the life.
"""
import base64
import collections
import dataclasses
import itertools
import json
import math
import random
import re
import time
import urllib.parse

TEXT, JSON, BINARY = "text/plain", "application/json", "application/octet-stream"
NUMBER = re.compile(rb"\D{1,5}(\d{1,9})\D")
LONGEST_NUMBER = 15  # bytes of such a match


class Wrong(Exception):
    """A promise is broken."""


def require(holds, what):
    if not holds:
        raise Wrong(what)


@dataclasses.dataclass(eq=False)
class Append:
    number: int
    data: bytes  # as a reader gets it; in JSON with the comma behind it
    run: object = None  # the letters.Run whose chain it has
    is_late: bool = False  # sent after the end of that run
    once_a_life: bool = False  # a new life does not recognise its repeat
    chances: int = 0  # its sendings that may have been stored
    made_at: float = dataclasses.field(default_factory=time.monotonic)
    accepted_at: float = math.inf
    scripts: list = dataclasses.field(default_factory=list)

    def __str__(self):
        return f"append {self.number} of {len(self.data)} bytes, {'after' if self.is_late else 'of'} {self.run or 'no turn'}"


@dataclasses.dataclass
class Life:
    places: dict = dataclasses.field(default_factory=dict)  # where each append begins
    ends: dict = dataclasses.field(default_factory=dict)  # when each position was first given as an offset
    closed_at: int | None = None  # a position
    removed_at: float = math.inf  # when its deletion or erasure was confirmed


@dataclasses.dataclass
class Page:
    """A response, or one event of it."""
    end: str
    data: bytes = b""
    is_closed: bool = False
    is_up_to_date: bool = False
    is_whole: bool = True


def position(offset):
    return int(offset.partition("-")[2], 16)


def pages_in(answer):
    """The pages of a response with a stream's data, as far as it has arrived."""
    fields = answer.fields
    if fields.get("content-type") != "text/event-stream":
        require("stream-next-offset" in fields, "a read has no offset")
        return [Page(fields["stream-next-offset"], bytes(answer.body), "stream-closed" in fields, "stream-up-to-date" in fields, answer.whole)]
    pages = []
    *events, rest = bytes(answer.body).split(b"\n\n")
    require(not answer.whole or not rest.strip(b":\n"), "a response ends inside an event")
    for event in events:
        lines = collections.defaultdict(list)
        for name, _, value in (line.partition(b":") for line in event.split(b"\n")):
            lines[name].append(value.removeprefix(b" "))
        data = b"\n".join(lines[b"data"])
        require(lines[b"event"] in ([b"data"], [b"control"]) and len(lines[b"id"]) == 1, f"a malformed event: {event[:100]}")
        if lines[b"event"] == [b"data"]:
            pages.append(Page(lines[b"id"][0].decode(), base64.b64decode(data) if "stream-sse-data-encoding" in fields else data))
        else:
            said = json.loads(data)
            pages.append(Page(said["streamNextOffset"], b"", "streamClosed" in said, "upToDate" in said))
    return pages


class Log:
    """One name of a stream. A mortal one may be deleted, be erased or expire, so it need not keep its appends."""
    numbers = itertools.count()  # shared, so that the data of another stream is recognised

    def __init__(self, key, name, content_type, is_mortal):
        self.key, self.type, self.is_mortal = key, content_type, is_mortal
        self.name = "/" + urllib.parse.quote(name, safe="")
        self.path = f"/v1/stream/{key}{self.name if name else ''}"
        self.settings = []  # fields of its PUT
        self.expires = math.inf  # by the wall clock
        self.may_be_closed = False
        self.first_seen_at = math.inf
        self.appends = {}  # by number
        self.lives = collections.defaultdict(Life)
        self.offsets = []  # that responses have given

    def new_append(self, size, **known):
        number = next(self.numbers)
        noise = random.Random(number).randbytes(size)
        form = {TEXT: " %d\n\n  data: é%s\n".encode(), JSON: b'{"n":%d, "p":"%s"},', BINARY: b"\0%d\r\n%s"}[self.type]
        self.appends[number] = Append(number, form % (number, noise if self.type == BINARY else noise.hex()[:size].encode()), **known)
        return self.appends[number]

    def life_of(self, offset):
        return self.lives[offset.partition("-")[0]]

    def note_end(self, offset, is_closed=False):
        life, end = self.life_of(offset), position(offset)
        require(self.is_mortal or len(self.lives) == 1, "a stream has begun again")
        self.first_seen_at = min(self.first_seen_at, time.monotonic())
        if end not in life.ends:
            life.ends[end] = time.monotonic()
            self.offsets.append(offset)
        if is_closed:
            require(self.may_be_closed, "a stream is closed that nobody has closed")
            life.closed_at = end if life.closed_at is None else min(end, life.closed_at)
        require(life.closed_at in (None, max(life.ends)), f"a stream was closed at {life.closed_at}, and reaches {max(life.ends)}")

    def note_place(self, append, life, start):
        require(life.places.setdefault(append, start) == start, f"{append} is there twice, at {life.places[append]} and at {start}")

    def note_removal(self, sent_at):
        for life in self.lives.values():
            if min(life.ends.values(), default=math.inf) < sent_at:
                life.removed_at = min(life.removed_at, time.monotonic())

    def appends_in(self, page):
        data, at, found = page.data, 0, []
        if self.type == JSON and data:
            require(data.startswith(b"[") and (data.endswith(b"]") or not page.is_whole), "JSON messages are not in an array")
            data = b"" if data == b"[]" else data[1:-1] + data[-1:].replace(b"]", b",")
        while len(data) - at > (0 if page.is_whole else LONGEST_NUMBER):
            named = NUMBER.match(data, at)
            append = named and self.appends.get(int(named[1]))
            require(append, f"a reader got data that nobody has appended: {data[at:at + 60]}")
            expected = append.data if page.is_whole else append.data[:len(data) - at]
            require(data.startswith(expected, at), f"a reader got a damaged {append}")
            found.append(append)
            at += len(append.data)
        return found

    def note_page(self, offset, page):
        """`offset`: where the reader was. Returns the page's appends."""
        self.note_end(page.end, page.is_closed)
        life, appends = self.life_of(page.end), self.appends_in(page)
        if offset == "now" and not page.is_whole:
            return appends
        require(offset in ("-1", "now") or self.life_of(offset) is life, f"a reader at {offset} got another stream's {page.end}")
        size = sum(len(append.data) for append in appends)
        start = 0 if offset == "-1" else position(page.end) - size if offset == "now" else position(offset)
        require(not page.is_whole or start + size == position(page.end), f"a reader got {size} bytes between {offset} and {page.end}")
        for append in appends:
            self.note_place(append, life, start)
            start += len(append.data)
        return appends

    def is_stale(self, page, asked_at):
        """Whether a client had seen a later state before the read began."""
        life = self.life_of(page.end)
        return life.removed_at < asked_at or (page.is_up_to_date and any(end > position(page.end) and at < asked_at for end, at in life.ends.items()))

    def judge(self, last, commits):
        """`last`: the offset up to which the closed stream was read after the play; None if there was no stream.

        `commits`: the place of each committed run among those of its key.
        """
        require(last or self.is_mortal or not self.lives, "a stream is lost")
        require(not last or self.life_of(last).removed_at == math.inf, "a stream is there after its removal")
        for append in self.appends.values():
            run, found = append.run, sum(append in life.places for life in self.lives.values())
            is_aborted = run and (run.must_abort if run.number is None else run not in commits)
            require(not (found and is_aborted), f"the append of an aborted turn is stored: {append}")
            require(not found or append.chances, f"a refused append is stored: {append}")
            require(found <= 1 or append.once_a_life, f"{append} is in {found} streams")
            is_confirmed = append.accepted_at < math.inf and (not run or run in commits)
            require(found or self.is_mortal or not is_confirmed, f"a confirmed append is lost: {append}")
        for life in self.lives.values():
            check_order(life, commits)


def check_order(life, commits):
    appends = sorted(life.places, key=life.places.get)
    for first, second in itertools.pairwise(appends):
        require(life.places[first] + len(first.data) <= life.places[second], f"the stream has forked: {first} overlaps {second}")
    for append, start in life.places.items():
        require(not any(start < end < start + len(append.data) for end in life.ends), f"an offset is inside {append}")
    for first, second in itertools.combinations(appends, 2):
        if first.run in commits and second.run in commits and not first.is_late and not second.is_late:
            overtakes = (commits[first.run], first.number) > (commits[second.run], second.number)
        else:  # an append that is stored in each life may have been accepted in an earlier one
            overtakes = not second.run and not second.once_a_life and second.accepted_at < first.made_at
        require(not overtakes, f"{first} has overtaken {second}")
