"""RFC 6455 at a held socket, with raw frames: lengths, fragments, control frames, UTF-8, masks, close codes and limits."""
import random

import pytest

from followers import MIB
from socket_case import BINARY, CLOSE, CONTINUATION, MASK, PING, PONG, TEXT, Pong, SharedRooms, close_frame, frame

pytestmark = [pytest.mark.sanitized, pytest.mark.data_plane]
BEGUN = frame(TEXT, b"begun", final=False)
EDGES = "\0\x7f\x80\u07ff\u0800\ud7ff\ue000\ufeff\uffff\U00010000\U0010ffff"  # of the ranges of UTF-8
NOT_UTF8 = {"lone continuation": b"\x80", "overlong in two bytes": b"\xc1\xbf", "overlong in three": b"\xe0\x9f\xbf",
            "overlong in four": b"\xf0\x8f\xbf\xbf", "surrogate": b"\xed\xa0\x80", "beyond U+10FFFF": b"\xf4\x90\x80\x80",
            "five bytes": b"\xf8\x88\x80\x80\x80", "cut short": b"\xe2\x82", "interrupted": b"\xe2a\xac", "after ASCII": b"a" * 67 + b"\xff"}


def fragments(opcode, payload, size):
    return [frame(CONTINUATION if start else opcode, payload[start:start + size], final=start + size >= len(payload))
            for start in range(0, len(payload), size)]


def head_of_length(length):
    return b"\x82\xff" + length.to_bytes(8) + MASK


class Frames(SharedRooms):
    def assert_fail(self, code, cases):
        """The bytes of each case close a socket. The message before them reaches the app, and the one after them does not."""
        for name, data in cases.items():
            with self.subTest(name):
                client = self.connect(self.room())
                client.write(frame(TEXT, b"before") + data + frame(TEXT, b"after"))
                self.assertEqual(client.rest()[-1].code, code)
                client.vanish()
                self.assertEqual(self.close_of(client).code, code)
                self.assertEqual([each.body for each in self.events(client.key, "message")], [b"before"])

    def test_each_form_of_length_works_in_both_directions(self):
        for host in (self.a, self.gateway):
            client = self.connect(self.room(), host)
            for size in (1, 125, 126, 127, 65535, 65536, MIB):
                for message in ("t" * size, random.Random(size).randbytes(size)):
                    client.send(message)
                    self.assertTrue((got := client.next()) == message, f"{size} bytes at {host.name}: {got!r:.80}")

    def test_an_empty_message_is_an_event_and_an_empty_response_is_no_reply(self):
        client = self.connect(self.room())
        client.send("", b"")
        client.echo("last")
        self.assertEqual([each.body for each in self.events(client.key, "message")], [b"", b"", b"last"])

    def test_fragments_are_one_message_and_may_be_empty_or_split_a_character(self):
        client, largest = self.connect(self.room()), random.Random(0).randbytes(MIB)
        client.write(b"".join(fragments(TEXT, EDGES.encode(), 1)))
        client.write(frame(BINARY, final=False) + frame(CONTINUATION, b"a", final=False) + frame(CONTINUATION))
        client.expect(EDGES, b"a")
        client.write(b"".join(fragments(BINARY, largest, 1001)))
        self.assertTrue(client.next() == largest)

    def test_a_ping_among_fragments_is_answered_before_the_message_ends(self):
        client = self.connect(self.room())
        *first, last = fragments(TEXT, "😀".encode(), 1)
        for fragment, payload in zip(first, (b"", b"\xff", b"p" * 125)):
            client.write(fragment + frame(PONG, b"unasked") + frame(PING, payload))
            client.expect(Pong(payload))
        client.write(last)
        client.expect("😀")

    def test_a_frame_may_be_cut_at_any_byte(self):
        client, data = self.connect(self.room()), frame(TEXT, (EDGES * 5).encode())
        for cut in range(1, 40):
            # The pong shows that the entry has read the first part by itself.
            client.write(frame(PING) + data[:cut])
            client.expect(Pong(b""))
            client.write(data[cut:])
            client.expect(EDGES * 5)

    def test_each_frame_has_its_own_mask(self):
        client = self.connect(self.room())
        client.write(BEGUN + b"\x00\x81\0\0\0\0 " + b"\x80\x85\x20\0\x20\0AgAiN")
        client.expect("begun again")

    def test_a_breach_of_the_protocol_closes_with_1002(self):
        self.assert_fail(1002, {
            "no mask": b"\x81\x01a", "ping without a mask": b"\x89\x00",
            **{f"reserved bit {bit}": frame(TEXT | bit, b"a") for bit in (0x10, 0x20, 0x40)},
            **{f"opcode {opcode}": frame(opcode) for opcode in (*range(3, 8), *range(11, 16))},
            **{f"long control frame {opcode}": frame(opcode, b"\x03\xe8" + b"a" * 124) for opcode in (CLOSE, PING, PONG)},
            **{f"fragment of control frame {opcode}": frame(opcode, final=False) for opcode in (CLOSE, PING, PONG)},
            "continuation of nothing": frame(CONTINUATION, b"a"), "message within a message": BEGUN + frame(BINARY, b"a"),
            "half a code": frame(CLOSE, b"\x03"),
            **{f"code {code}": close_frame(code) for code in (0, 999, 1004, 1005, 1006, 1015, 1016, 2999, 5000, 65535)}})

    def test_invalid_utf8_closes_with_1007(self):
        self.assert_fail(1007, {name: frame(TEXT, text) for name, text in NOT_UTF8.items()})
        self.assert_fail(1007, {f"{name} in fragments": b"".join(fragments(TEXT, text, 1)) for name, text in NOT_UTF8.items()})
        self.assert_fail(1007, {"reason": close_frame(1000, b"\xff")})

    def test_a_message_over_1_mib_closes_with_1009(self):
        self.assert_fail(1009, {"one frame": frame(BINARY, bytes(MIB + 1)), "fragments": b"".join(fragments(TEXT, bytes(MIB + 1), 65536)),
                                **{f"head of {length}": head_of_length(length) for length in (MIB + 1, 2**32 + 1, 2**63 - 1)}})

    def test_a_close_frame_is_answered_and_the_entry_ends_the_connection(self):
        for code in (1000, 1001, 1002, 1003, *range(1007, 1015), 3000, 4999):
            with self.subTest(code):
                client = self.connect(self.room())
                client.write(close_frame(code, ("€" * 41).encode()) + frame(PING))
                self.assertEqual((client.next().code, client.file.read(), self.close_of(client)), (code, b"", (code, "€" * 41)))

    def test_a_close_frame_without_a_code_is_1005_for_the_app_and_drops_an_unfinished_message(self):
        client = self.connect(self.room())
        client.write(BEGUN + frame(CLOSE))
        self.assertIn(client.next().code, (None, 1000))
        self.assertEqual((self.close_of(client), self.events(client.key, "message")), ((1005, ""), []))

    def test_the_entry_ends_the_connection_after_its_own_close_frame_with_or_without_an_answer(self):
        for answer in (close_frame(1000), b""):
            client = self.connect(self.room())
            self.ringside("sockets", "close", client.key, client.id, "--code", "4000")
            self.assertEqual(client.next().code, 4000)
            client.write(answer)
            self.assertEqual((client.file.read(), self.close_of(client).code), (b"", 4000))
