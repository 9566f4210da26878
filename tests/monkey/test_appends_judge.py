"""The random tester's judge of streams accepts right histories, and names what is wrong with others."""
import pathlib
import sys
import time
import unittest
from types import SimpleNamespace

sys.path.append(str(pathlib.Path(__file__).resolve().parent))
from appends import BINARY, JSON, TEXT, Log, Page, Wrong, pages_in  # noqa: E402
from letters import Run  # noqa: E402


def offset(*appends, life="a"):
    return f"{life}-{sum(len(append.data) for append in appends):x}"


def new_run(number):
    return Run(number, "k", SimpleNamespace(name="m0"), "chain")


class Judge(unittest.TestCase):
    def setUp(self):
        self.log = Log("k", "", TEXT, is_mortal=False)
        self.one, self.two = (self.log.new_append(20, chances=1, made_at=at) for at in (1, 3))

    def read(self, *appends, life="a", **said):
        end = offset(*appends, life=life)
        self.log.note_page("-1", Page(end, b"".join(append.data for append in appends), **said))
        return end

    def finds(self, what):
        return self.assertRaisesRegex(Wrong, what)

    def test_a_body_may_break_off_anywhere(self):
        for content_type in (TEXT, JSON, BINARY):
            log = Log("k", "", content_type, is_mortal=False)
            appends = [log.new_append(size, chances=1) for size in (0, 30, 1)]
            body = b"".join(append.data for append in appends)
            body = b"[%s]" % body[:-1] if content_type == JSON else body
            for size in range(len(body) + 1):
                log.note_page("-1", Page(offset(*appends), body[:size], is_whole=False))
            self.assertEqual(log.note_page("-1", Page(offset(*appends), body)), appends)
            log.judge(offset(*appends), {})

    def test_events_are_read_as_a_browser_does(self):
        body = b':\nevent: data\ndata:  a\ndata:\nid:a_3\n\nevent: control\ndata:{"streamNextOffset":"a_3","upToDate":true}\nid:a_3\n\neve'
        answer = SimpleNamespace(fields={"content-type": "text/event-stream"}, body=body, whole=False)
        self.assertEqual(pages_in(answer), [Page("a_3", b" a\n"), Page("a_3", is_up_to_date=True)])
        answer.whole = True
        with self.finds("inside an event"):
            pages_in(answer)

    def test_wrong_data(self):
        foreign = Log("other", "", TEXT, is_mortal=False).new_append(20)
        for data, what in ((self.two.data, "bytes between"), (self.one.data[:-1], "damaged"), (foreign.data, "nobody has appended")):
            with self.finds(what):
                self.log.note_page("-1", Page(offset(self.one, self.two), data))

    def test_a_duplicate(self):
        with self.finds("twice"):
            self.read(self.one, self.one)

    def test_readers_that_disagree(self):
        self.read(self.one)
        with self.finds("forked"):
            self.log.judge(self.read(self.two), {})

    def test_only_a_confirmed_append_must_be_there(self):
        last = self.read(self.one)
        self.log.judge(last, {})
        self.two.accepted_at = 4
        with self.finds("append is lost"):
            self.log.judge(last, {})

    def test_a_refused_append(self):
        self.one.chances = 0
        with self.finds("refused"):
            self.log.judge(self.read(self.one), {})

    def test_only_concurrent_appends_have_any_order(self):
        last, self.one.accepted_at = self.read(self.two, self.one), 4
        self.log.judge(last, {})
        self.one.accepted_at = 2
        with self.finds("overtaken"):
            self.log.judge(last, {})

    def test_appends_of_turns_follow_their_values(self):
        first, second = self.one.run, self.two.run = new_run(0), new_run(1)
        self.one.accepted_at = self.two.accepted_at = 4
        last = self.read(self.one)
        self.log.judge(last, {first: 0})
        with self.finds("aborted"):
            self.log.judge(last, {})
        with self.finds("append is lost"):
            self.log.judge(last, {first: 0, second: 1})
        with self.finds("overtaken"):
            self.log.judge(self.read(self.one, self.two), {second: 0, first: 1})

    def test_a_close_is_wanted_and_final(self):
        with self.finds("nobody has closed"):
            self.read(self.one, is_closed=True)
        self.log.may_be_closed = True
        self.read(self.one, is_closed=True)
        with self.finds("was closed at"):
            self.read(self.one, self.two)

    def test_only_a_mortal_stream_ends_or_begins_again(self):
        self.read(self.one)
        with self.finds("stream is lost"):
            self.log.judge(None, {})
        with self.finds("begun again"):
            self.read(self.two, life="b")
        self.log.is_mortal = True
        self.log.judge(self.read(self.two, life="b"), {})
        with self.finds("another stream's"):
            self.log.note_page(offset(), Page(offset(life="b")))
        with self.finds("in 2 streams"):
            self.log.judge(self.read(self.one, life="c"), {})

    def test_a_removal_ends_the_streams_that_were_known_before_it(self):
        last = self.read(self.one)
        self.log.note_removal(sent_at=0)
        self.log.judge(last, {})
        self.log.note_removal(sent_at=time.monotonic() + 1)
        with self.finds("after its removal"):
            self.log.judge(last, {})

    def test_a_read_is_stale_if_more_was_known_before_it(self):
        self.read(self.one, self.two)
        page = Page(offset(self.one), is_up_to_date=True)
        self.assertEqual([self.log.is_stale(page, at) for at in (0, time.monotonic() + 1)], [False, True])
