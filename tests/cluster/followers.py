"""Shared by the tests of streams and of held sockets: the calls of /v1/stream, and a reader of server-sent events."""
import contextlib
import http.client
import random
import socket
import threading
from urllib.parse import quote

from senders import call, outcome

TEXT, JSON = "text/plain", "application/json"
MIB = 1024 * 1024
MISSING, GONE = (404, "no_stream"), (410, "stream_gone")


def path_of(key, name=""):
    return f"/v1/stream/{quote(key, safe='')}" + (f"/{quote(name, safe='')}" if name else "")


def stream(host, key, method="GET", body=None, name="", query="", **headers):
    return call(host, method, path_of(key, name) + query, body, **{"Content_Type": TEXT, **headers})


def in_turn(request, method="GET", body=None, **options):
    return stream(request.host, request.key, method, body, **options, **request.chain)


def producer(seq, epoch=0, name="p"):
    return {"Producer_Id": name, "Producer_Epoch": str(epoch), "Producer_Seq": str(seq)}


def noise(size, seed=0):
    """Text in which a misplaced part shows, and which PostgreSQL does not compress."""
    return random.Random(seed).randbytes(size // 2).hex().encode()


class Follower:
    """Reads the events of one response, and never reconnects. `end` becomes "ended" or "broken"."""

    def __init__(self, test, port, path, **headers):
        self.test, self.data, self.ids, self.end = test, b"", [], None
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        connection.request("GET", path, headers={"Accept": "text/event-stream", **headers})
        self.socket, self.response = connection.sock, connection.getresponse()
        test.addCleanup(connection.close)
        test.assertEqual((self.response.status, self.response.headers["Content-Type"]), (200, "text/event-stream"))
        thread = threading.Thread(target=self.read, daemon=True)
        thread.start()
        test.addCleanup(thread.join)
        test.addCleanup(self.leave)

    def read(self):
        rest = b""
        try:
            while piece := self.response.read1():
                *events, rest = (rest + piece).split(b"\n\n")
                for event in events:
                    fields = [(name, value.removeprefix(b" ")) for name, value in (line.split(b":", 1) for line in event.split(b"\n"))]
                    self.ids += [value.decode() for name, value in fields if name == b"id"]
                    if (b"event", b"data") in fields:
                        self.data += b"\n".join(value for name, value in fields if name == b"data")
            self.end = "ended"
        except (OSError, http.client.HTTPException):
            self.end = "broken"

    def expect(self, data):
        """`data` is all that the reader must have got so far."""
        self.test.wait(lambda: self.end or len(self.data) >= len(data), f"the reader has {len(data)} bytes")
        self.test.assertEqual(self.data, data, self.end)

    def wait_end(self):
        return self.test.wait(lambda: self.end, "the reader's response is over")

    def leave(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


class StreamSteps:
    """Adds to senders.Steps. The calls go to self.a, and a change returns the stream's next offset."""

    def create(self, key, body=None, **options):
        answer = stream(self.a, key, "PUT", body, **options)
        self.assertEqual(answer.status, 201, answer.body)
        return answer["Stream-Next-Offset"]

    def append(self, key, body, **options):
        answer = stream(self.a, key, "POST", body, **options)
        self.assertEqual(answer.status, 204, answer.body)
        return answer["Stream-Next-Offset"]

    def close(self, key, body=None, **options):
        return self.append(key, body, Stream_Closed="true", **options)

    def fill(self, key, size, **options):
        """Creates a stream of this size, and returns its content."""
        data, step = noise(size, key), 250_000
        self.create(key, **options)
        for start in range(0, size, step):
            self.append(key, data[start:start + step], **options)
        return data

    def content(self, key, offset="-1", **options):
        answer = stream(self.a, key, query=f"?offset={offset}", **options)
        return answer.body if answer.status == 200 else outcome(answer)

    def follow(self, key, host=None, offset="-1"):
        return Follower(self, (host or self.a).api_port, f"{path_of(key)}?offset={offset}&live=sse")
