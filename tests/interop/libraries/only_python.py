"""What the vectors cannot say, because only the library for Python has it."""
import collections
import datetime
import io
import unittest
from decimal import Decimal
from wsgiref.util import FileWrapper

import ringside


def respond(change, state="", body=(), wrap=ringside.WSGI, **environ):
    """Runs one turn, and returns the response's headers and its body."""
    def app(_, start_response):
        change(ringside.current())
        start_response("200 OK", [])
        return body

    headers = []
    environ |= {"HTTP_RINGSIDE_KEY": "k", "HTTP_RINGSIDE_STATE": state, "wsgi.file_wrapper": FileWrapper}
    return headers, wrap(app)(environ, lambda _, fields, __=None: headers.extend(fields))


class Library(unittest.TestCase):
    def test_a_misspelt_field_is_refused(self):
        with self.assertRaises(AttributeError):
            ringside.Turn("k").state = 1

    def test_data_that_json_would_alter_is_refused_wherever_it_is_put(self):
        altered = [{1: "a"}, {1: "a", "1": "b"}, {None: 1}, {True: 1}, (1, 2), {1}, b"a", datetime.date.min, float("nan"), Decimal("0.5"),
                   Decimal("NaN"), Decimal(2 ** 64), "\ud83d" + "\ude00"]
        uses = [lambda turn, data: setattr(turn, "value", data), lambda turn, data: setattr(turn, "attachment", data),
                lambda turn, data: turn.send("b", "/", data), lambda turn, data: turn.append("s", data), ringside.Turn.broadcast,
                lambda turn, data: ringside.Turn("t").append_live("s", data)]
        for data in altered:
            for index, use in enumerate(uses):
                with self.subTest(data=ascii(data), use=index), self.assertRaises((TypeError, ValueError)):
                    respond(lambda turn: use(turn, {"at": [data]}), HTTP_RINGSIDE_SOCKET_EVENT="message")

    def test_any_other_data_comes_back_as_it_was(self):
        value = [2 ** 64, 1.0, 0.1 + 0.2, 5e-324, Decimal("0.1234567890123456789012"), "\ud83d", collections.Counter("aab"), "0" * 32]
        (_, state), = respond(lambda turn: setattr(turn, "value", value))[0]
        respond(lambda turn: self.assertEqual(turn.value, value), state)

    def test_a_tuple_is_several_entries_of_a_stream(self):
        turn = ringside.Turn("k")
        turn.append("s", (1, 2))
        self.assertEqual(turn.effects, [{"append": "s", "json": [1, 2]}])

    def test_the_server_can_still_recognize_a_file_and_count_a_list(self):
        file = FileWrapper(io.BytesIO())
        self.assertIs(respond(lambda _: None, "[1]", file)[1], file)
        self.assertEqual(len(respond(lambda _: None, "[1]", [b"a"])[1]), 1)

    def test_a_second_middleware_shares_the_turn(self):
        def twice(app):
            def between(environ, start_response):
                ringside.current().value.append(1)
                return ringside.WSGI(app)(environ, start_response)
            return ringside.WSGI(between)

        self.assertEqual(respond(lambda turn: turn.value.append(2), "[]", wrap=twice)[0], [("Ringside-State", "[1,2]")])
