"""HTTP/1.1 for the clients and the apps, piece by piece."""
import asyncio
import contextlib

from wire import BROKEN, Malformed, end_connection, perform

WEBSOCKET_FRAME = b"\x82\x82\0\0\0\0hi"
WEBSOCKET_CLOSE = b"\x88"


def lines(fields):
    return "".join(f"{name}: {value}\r\n" for name, value in fields).encode() + b"\r\n"


class Channel:
    """One end of a connection. http2.Stream has the same methods for apps."""

    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer
        self.trailers = []  # of the last message received
        self.is_chunked, self.length = False, None

    @staticmethod
    def pieces(message):
        line = f"HTTP/1.1 {message.status} Scripted" if message.status else f"{message.method} {message.target} HTTP/1.1"
        fields, parts = list(message.fields), message.halves()
        if message.framing == "length":
            fields.append(("Content-Length", len(message.body)))
        elif message.framing == "chunked":
            fields.append(("Transfer-Encoding", "chunked"))
            parts = [b"%x\r\n%s\r\n" % (len(part), part) for part in parts] + [b"0\r\n" + lines(message.trailers)]
        head = f"{line}\r\n".encode() + lines(fields)
        return [head[:20], head[20:], *([] if message.head_only else parts)]

    @staticmethod
    def joined(pieces):
        return [b"".join(pieces)]

    async def send(self, piece):
        if self.writer.is_closing():
            raise ConnectionResetError
        self.writer.write(piece)
        await self.writer.drain()

    async def send_interim(self, status):
        await self.send(f"HTTP/1.1 {status} Wait\r\n\r\n".encode())

    def end(self, how):
        end_connection(self.writer, how)

    async def read_line(self):
        return (await self.reader.readuntil(b"\r\n"))[:-2].decode("latin-1")

    async def read_fields(self):
        fields = []
        while line := await self.read_line():
            name, colon, value = line.partition(":")
            if not colon:
                raise Malformed(f"a field without a colon: {line[:80]!r}")
            fields.append((name.lower(), value.strip()))
        return fields

    async def read_head(self):
        """The three parts of the first line, and the fields."""
        line = await self.read_line()
        words = line.split(" ", 2)
        if len(words) != 3 or "HTTP/1.1" not in (words[0], words[2]):
            raise Malformed(f"the first line of a head is {line[:80]!r}")
        fields = await self.read_fields()
        named = dict(fields)
        self.is_chunked, self.length, self.trailers = "transfer-encoding" in named, named.get("content-length"), []
        return words, fields

    async def read_body(self, body):
        """Adds to `body` what arrives, so that the caller keeps the beginning of a body that breaks off."""
        if not self.is_chunked:
            await self.read_exactly(number(self.length or "0", 10), body)
            return
        while size := number(await self.read_line(), 16):
            await self.read_exactly(size, body)
            if await self.read_line():
                raise Malformed("a chunk is longer than its size")
        self.trailers = await self.read_fields()

    async def read_exactly(self, size, body):
        while size:
            piece = await self.reader.read(size)
            if not piece:
                raise EOFError
            body += piece
            size -= len(piece)

    async def wait_for_end(self):
        while await self.reader.read(65536):
            pass

    async def read_answer(self, script, answer, may_continue):
        """Fills in the answer as far as it arrives."""
        while not answer.status:
            words, fields = await self.read_head()
            may_continue.set()
            status = number(words[1], 10)
            if status >= 200 or status == 101:
                answer.status, answer.fields = status, dict(fields)
        if answer.status == 101:
            await self.use_tunnel(script, answer)
            return
        if answer.status not in (204, 304) and (script.verb != "HEAD" or script.route == "scatter"):
            if not self.is_chunked and self.length is None:
                answer.body += await self.reader.read()
                return  # without framing nobody knows whether this is all
            await self.read_body(answer.body)
        answer.fields.update(self.trailers)
        answer.whole = True

    async def use_tunnel(self, script, answer):
        """Sends some frames, and reads until the tunnel is silent for a moment."""
        sender = asyncio.create_task(perform(self, [WEBSOCKET_FRAME] * 4, script.client, script))
        try:
            with contextlib.suppress(TimeoutError, *BROKEN):
                while piece := await asyncio.wait_for(self.reader.read(65536), script.pause * 4 + 0.02):
                    answer.body += piece
        finally:
            sender.cancel()
            answer.body = answer.body.partition(WEBSOCKET_CLOSE)[0]


def number(text, base):
    try:
        return int(text, base)
    except ValueError:
        raise Malformed(f"{text[:80]!r} is not a number") from None
