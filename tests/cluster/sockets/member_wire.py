"""What members say to each other, as JSON objects: a tap that records it, and a stand-in that says it again.

proto/vectors/releases/README.md describes the objects.
"""
import contextlib
import itertools
import socket
import struct
import sys
import threading

from keyed import WAIT_SECONDS
from support import ROOT, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
sys.path.append("/usr/lib/python3/dist-packages")  # at the end: python3 may be another one than Debian's
import hpack  # noqa: E402
import tchannel  # noqa: E402

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM, ACK, END_HEADERS = 1, 1, 4


def in_thread(work, *arguments):
    """A member may close a connection at any time."""
    def run():
        with contextlib.suppress(OSError):
            work(*arguments)
    threading.Thread(target=run, daemon=True).start()


def listen(test, serve):
    """Calls serve(connection, is_http2) for each connection until the end of the test. Returns the address."""
    def welcome(connection):
        with connection:
            serve(connection, connection.recv(1, socket.MSG_PEEK) == PREFACE[:1])

    def accept():
        while True:
            in_thread(welcome, listener.accept()[0])

    listener = test.enterContext(socket.create_server(("127.0.0.1", 0)))
    test.addCleanup(listener.shutdown, socket.SHUT_RDWR)
    in_thread(accept)
    return f"127.0.0.1:{listener.getsockname()[1]}"


def http2_frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def http2_bytes(stream, message):
    """The library h2 cannot send a setting whose id is above 255."""
    if stream == 0:
        return http2_frame(SETTINGS, 0, 0, b"".join(struct.pack(">HI", int(name, 16), value) for name, value in message.items()))
    head = hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*field) for field in message.items() if field[0] != "body"])
    if "body" not in message:
        return http2_frame(HEADERS, END_HEADERS | END_STREAM, stream, head)
    return http2_frame(HEADERS, END_HEADERS, stream, head) + http2_frame(DATA, END_STREAM, stream, message["body"].encode("latin-1"))


def http2_messages(read, write=lambda _: None):
    """Yields (stream, message) for one direction, after the preface. Stream 0 has the settings. `write` gets the acknowledgements."""
    decoder, messages = hpack.Decoder(), {}
    while head := read(9):
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        payload = read(int.from_bytes(head[:3]))
        if kind == PING and not flags & ACK:
            write(http2_frame(PING, ACK, 0, payload))
        elif kind == SETTINGS and not flags & ACK:
            yield 0, {hex(name): value for name, value in struct.iter_unpack(">HI", payload)}
            write(http2_frame(SETTINGS, ACK, 0))
        elif kind == HEADERS:
            messages[stream] = dict(decoder.decode(payload))  # replaces an interim response
        elif kind == DATA and payload:
            messages[stream]["body"] = messages[stream].get("body", "") + payload.decode("latin-1")
        if kind in (HEADERS, DATA) and flags & END_STREAM:
            yield stream, messages.pop(stream)


def tchannel_bytes(number, message, is_request):
    if "host_port" in message:
        return tchannel.init_frame(message, tchannel.INIT_REQ if is_request else tchannel.INIT_RES, number).encode()
    parts = message | {name: message[name].encode("latin-1") for name in ("arg2", "arg3")}
    frames = tchannel.call_frames(number, tchannel.Call(**parts)) if is_request else tchannel.answer_frames(number, tchannel.Answer(**parts))
    return b"".join(frame.encode() for frame in frames)


def tchannel_messages(read):
    """Yields (id, message) for one direction."""
    reader, assembler = tchannel.FrameReader(), tchannel.Assembler()
    while size := read(2):
        for frame in reader.feed(size + read(int.from_bytes(size) - 2)):
            if frame.type in (tchannel.INIT_REQ, tchannel.INIT_RES):
                yield frame.id, tchannel.parse_init(frame.payload)[1]
            elif frame.type == tchannel.ERROR:
                yield frame.id, {"error": tchannel.parse_error(frame.payload)[1]}
            elif frame.type in (tchannel.CALL_REQ, tchannel.CALL_RES):
                yield frame.id, {name: value.decode("latin-1") if isinstance(value, bytes) else value
                                 for name, value in vars(assembler.feed(frame)).items() if name != "tracing"}


def is_response(message):
    return bool(message.keys() & {":status", "code", "error"})


def subject(request):
    """Tells the kinds of requests apart, for example `/held-keys`, `PUT /v1/state/k` or `GET /rooms/k/ws open`."""
    if ":path" in request:
        return " ".join([request[":method"], request[":path"].partition("?")[0], *request.get("ringside-socket", "").split()[:1]])
    return request.get("endpoint", "init" if "host_port" in request else "settings")


def tap(test, host, caller, exchanges):
    """Returns an address at which the member named `caller` reaches the host. Appends to `exchanges` what passes."""
    def relay(source, target, is_http2, names, pending):
        unsent, (sender, receiver) = bytearray(), names

        def read(size):
            # A request is noted before its last bytes go on, so its response finds it.
            target.sendall(unsent)
            unsent[:] = file.read(size)
            return bytes(unsent)

        with source.makefile("rb") as file:
            if is_http2 and sender == caller:
                read(len(PREFACE))
            for number, message in http2_messages(read) if is_http2 else tchannel_messages(read):
                if is_response(message):
                    pending[receiver, number]["response"] = message
                elif subject(message) in ("init", "settings"):
                    pending["handshake"]["request" if sender == caller else "response"] = message
                else:
                    pending[sender, number] = {"from": sender, "request": message}
                    exchanges.append(pending[sender, number])

    def serve(client, is_http2):
        pending = {"handshake": {"from": caller}}
        exchanges.append(pending["handshake"])
        with socket.create_connection(("127.0.0.1", host.peer_port)) as server:
            in_thread(relay, server, client, is_http2, (host.name, caller), pending)
            relay(client, server, is_http2, (caller, host.name), pending)

    return listen(test, serve)


class Link:
    """A connection of the stand-in. `answer(request)` returns the response to the daemon's request, or None for silence."""

    def __init__(self, connection, is_http2, answer, has_dialled):
        self.connection, self.is_http2, self.answer, self.has_dialled = connection, is_http2, answer, has_dialled
        self.numbers = itertools.chain([0], itertools.count(1, 2)) if is_http2 else itertools.count(1)
        self.responses, self.writing = {}, threading.Lock()
        if is_http2 and has_dialled:
            self.write(PREFACE)

    def write(self, data):
        with self.writing:
            self.connection.sendall(data)

    def send(self, number, message, is_request):
        self.write(http2_bytes(number, message) if self.is_http2 else tchannel_bytes(number, message, is_request))

    def serve(self):
        with self.connection.makefile("rb") as file:
            if self.is_http2 and not self.has_dialled:
                file.read(len(PREFACE))
            for number, message in http2_messages(file.read, self.write) if self.is_http2 else tchannel_messages(file.read):
                if is_response(message) or (self.has_dialled and not self.responses):
                    self.responses[number] = message
                elif response := self.answer(message):
                    self.send(number, response, is_request=False)

    def ask(self, request):
        """Returns the response. The first request is the handshake."""
        number = next(self.numbers)
        self.send(number, request, is_request=True)
        if not self.responses:  # no acknowledgement may precede the handshake
            in_thread(self.serve)
        return wait_until(lambda: self.responses.get(number), WAIT_SECONDS, f"the daemon answers {subject(request)}")
