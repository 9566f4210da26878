"""HTTP/2 for the clients and the apps, on the library h2."""
import asyncio
import contextlib
import sys

from wire import BROKEN, Malformed, end_connection

sys.path.append("/usr/lib/python3/dist-packages")  # at the end: python3 may be another one than Debian's
import h2.config  # noqa: E402
import h2.connection  # noqa: E402
import h2.errors  # noqa: E402
import h2.events  # noqa: E402
import h2.exceptions  # noqa: E402

PREFACE_SIZE, FRAME_HEAD_SIZE, GOAWAY = 24, 9, 7
CONNECTION_FIELDS = ("connection", "upgrade", "host")


def lower_case(fields):
    return [(name.lower(), str(value)) for name, value in fields if name.lower() not in CONNECTION_FIELDS]


class Connection:
    """Either end of a connection. A server has `on_request`, which gets each new stream and its fields."""

    def __init__(self, reader, writer, on_request=None):
        self.reader, self.writer, self.on_request = reader, writer, on_request
        self.machine = h2.connection.H2Connection(h2.config.H2Configuration(not on_request, header_encoding="latin-1"))
        self.streams = {}
        self.takes_streams = True
        self.machine.initiate_connection()
        self.machine.increment_flow_control_window(1 << 24)  # a stream that nobody reads must not stop the others
        self.flush()

    def flush(self):
        data = self.machine.data_to_send()
        if data and not self.writer.is_closing():
            self.writer.write(data)

    async def run(self):
        """Reads frames until the connection ends."""
        try:
            if self.on_request:
                self.receive(await self.reader.readexactly(PREFACE_SIZE))
            while True:
                head = await self.reader.readexactly(FRAME_HEAD_SIZE)
                payload = await self.reader.readexactly(int.from_bytes(head[:3], "big"))
                if head[3] == GOAWAY:  # h2 would refuse all later frames, though the open streams may go on
                    self.go_away(int.from_bytes(payload[:4], "big"))
                else:
                    self.receive(head + payload)
        except BROKEN:
            pass
        finally:
            self.takes_streams = False
            for stream in list(self.streams.values()):
                stream.break_off()

    def go_away(self, last_id):
        self.takes_streams = False
        for stream in list(self.streams.values()):
            if not self.on_request and stream.id > last_id:
                stream.break_off()

    def receive(self, frame):
        try:
            events = self.machine.receive_data(frame)
        except h2.exceptions.ProtocolError as error:
            raise Malformed(f"{error!r} at the frame {frame[:40].hex()}") from None
        for event in events:
            stream = self.streams.get(getattr(event, "stream_id", None))
            if isinstance(event, h2.events.DataReceived) and event.flow_controlled_length:
                self.machine.increment_flow_control_window(event.flow_controlled_length)
            if isinstance(event, h2.events.RequestReceived):
                stream = Stream(self)
                stream.attach(event.stream_id)
                self.on_request(stream, event.headers)
            elif isinstance(event, (h2.events.WindowUpdated, h2.events.RemoteSettingsChanged)):
                for each in self.streams.values():
                    each.may_send.set()
            elif stream and isinstance(event, h2.events.StreamReset):
                stream.break_off()
            elif stream:
                stream.events.put_nowait(event)
        self.flush()


class Stream:
    """One request and its response. A client's stream gets its id when its head is sent, because ids must ascend."""

    def __init__(self, connection):
        self.connection, self.machine, self.id = connection, connection.machine, None
        self.events = asyncio.Queue()
        self.may_send, self.broken = asyncio.Event(), asyncio.Event()
        self.trailers = []

    def attach(self, stream_id):
        self.id = stream_id
        self.connection.streams[stream_id] = self

    def break_off(self):
        self.connection.streams.pop(self.id, None)
        self.broken.set()
        self.may_send.set()
        self.events.put_nowait(None)

    @staticmethod
    def pieces(message):
        """Each piece is fields or bytes, and whether it ends the stream. A head cannot be split, so the first is empty."""
        if message.status:
            head = [(":status", str(message.status))]
        else:
            head = [(":method", message.method), (":scheme", "http"), (":authority", "localhost"), (":path", message.target)]
        head += lower_case(message.fields)
        if message.framing == "length":
            head.append(("content-length", str(len(message.body))))
        contents = [head] if message.head_only else [head, *message.halves()]
        if message.framing == "chunked" and not message.head_only:
            contents.append(lower_case(message.trailers) or b"")
        return [None, *((content, place == len(contents)) for place, content in enumerate(contents, 1))]

    @staticmethod
    def joined(pieces):
        return pieces  # each is a frame of its own

    async def send(self, piece):
        content, is_last = piece
        if self.id is None and self.connection.takes_streams and not self.broken.is_set():
            self.attach(self.machine.get_next_available_stream_id())
        if self.id is None:
            self.break_off()
        try:
            self.require_open()
            if isinstance(content, list):
                self.machine.send_headers(self.id, content, end_stream=is_last)
            else:
                await self.send_data(content, is_last)
        except h2.exceptions.StreamClosedError:
            raise ConnectionResetError from None
        self.connection.flush()

    def require_open(self):
        if self.broken.is_set():
            raise ConnectionResetError

    async def send_data(self, data, is_last):
        while True:
            room = max(0, min(self.machine.local_flow_control_window(self.id), self.machine.max_outbound_frame_size))
            if len(data) <= room:
                self.machine.send_data(self.id, data, end_stream=is_last)
                return
            if room:
                self.machine.send_data(self.id, data[:room])
                data = data[room:]
            else:
                self.connection.flush()
                self.may_send.clear()
                await self.may_send.wait()
                self.require_open()

    async def send_interim(self, status):
        await self.send(([(":status", str(status))], False))

    def end(self, how):
        """A client may end its whole connection. An app only resets the stream, because its connection serves all keys."""
        if how != "reset" and not self.connection.on_request:
            end_connection(self.connection.writer, how)
            if self.id is None:
                self.break_off()
        else:
            codes = h2.errors.ErrorCodes
            self.reset({"reset": codes.CANCEL, "close": codes.INTERNAL_ERROR, "half-close": codes.NO_ERROR}[how])

    def reset(self, code=h2.errors.ErrorCodes.NO_ERROR):
        """Frees the stream. One that has ended in both directions needs no frame."""
        if self.id is not None and not self.broken.is_set():
            with contextlib.suppress(h2.exceptions.StreamClosedError):
                self.machine.reset_stream(self.id, code)
            # Until h2 has counted its streams, it takes a 1xx that crosses the reset for an error of the connection
            # (findings/h2-late-interim-response.sh).
            _ = self.machine.open_outbound_streams
            self.connection.flush()
        self.break_off()

    async def next_event(self):
        event = await self.events.get()
        if event is None:
            raise ConnectionResetError
        return event

    async def read_body(self, body):
        while not isinstance(event := await self.next_event(), h2.events.StreamEnded):
            if isinstance(event, h2.events.TrailersReceived):
                self.trailers = event.headers
            elif isinstance(event, h2.events.DataReceived):
                body += event.data
                if event.flow_controlled_length and not event.stream_ended and not self.broken.is_set():
                    self.open_window(event.flow_controlled_length)

    def open_window(self, size):
        stream = self.machine.streams.get(self.id)
        if stream and stream.open:
            self.machine.increment_flow_control_window(size, self.id)
            self.connection.flush()

    async def wait_for_end(self):
        await self.broken.wait()

    async def read_answer(self, _script, answer, may_continue):
        """Fills in the answer as far as it arrives."""
        while not answer.status:
            event = await self.next_event()
            may_continue.set()
            if isinstance(event, h2.events.ResponseReceived):
                answer.fields = dict(event.headers)
                answer.status = int(answer.fields.pop(":status"))
        await self.read_body(answer.body)
        answer.fields.update(self.trailers)
        answer.whole = True
