"""What HTTP/1 and HTTP/2 have in common: messages, sockets, and the ways to send a message badly."""
import asyncio
import contextlib
import dataclasses
import socket
import struct

BROKEN = (OSError, EOFError)
SLOW = {"slow-head": range(2), "slow-client": range(2, 99), "slow-body": range(2, 99)}  # the pieces that come late
BREAKS = {"client-close": "close", "client-reset": "reset", "client-half-close": "half-close",
          "app-close": "close", "app-reset": "reset", "app-half-close": "half-close", "app-hang": "hang"}


class Malformed(Exception):
    """ringside has sent something that is not HTTP."""


@dataclasses.dataclass
class Message:
    """A request or a response to send."""
    fields: list
    body: bytes = b""
    framing: str | None = None  # "length" or "chunked"
    trailers: list = dataclasses.field(default_factory=list)
    method: str = ""
    target: str = ""
    status: int = 0
    head_only: bool = False

    def halves(self):
        middle = len(self.body) // 2
        return [half for half in (self.body[:middle], self.body[middle:]) if half]


@dataclasses.dataclass
class Answer:
    """What a client has received. The status is 0 without a final head. `fields` has the trailers too."""
    status: int = 0
    fields: dict = dataclasses.field(default_factory=dict)
    body: bytearray = dataclasses.field(default_factory=bytearray)
    whole: bool = False
    was_left: bool = False  # the client has stopped waiting

    @property
    def error(self):
        return self.fields.get("ringside-error")

    @property
    def is_ok(self):
        return self.whole and self.status in (200, 204) and not self.error and self.fields.get("grpc-status", "0") == "0"

    def __str__(self):
        return f"{self.status or 'no answer'}{'' if self.whole else ' (broken off)'} {self.fields} {bytes(self.body[:400])}"


def narrow_socket():
    """A socket that fills soon. Small segments also keep the kernel from giving ringside's end a large send buffer."""
    narrow = socket.socket()
    narrow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32768)
    narrow.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 2048)
    narrow.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    narrow.setblocking(False)
    return narrow


async def connect(port, tls):
    connection = narrow_socket()
    try:
        await asyncio.get_running_loop().sock_connect(connection, ("127.0.0.1", port))
    except BaseException:
        connection.close()
        raise
    return await asyncio.open_connection(sock=connection, ssl=tls, server_hostname="localhost" if tls else None)


def end_connection(writer, how):
    """Ends a connection by "close", "reset" or "half-close", without TLS's farewell."""
    connection = None if writer.is_closing() else writer.get_extra_info("socket")
    if connection is None:
        return
    with contextlib.suppress(OSError):
        if how == "half-close":
            connection.shutdown(socket.SHUT_WR)
            return
        if how == "reset":
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


async def perform(channel, pieces, behaviour, script, may_continue=None, on_begin=lambda: None, on_last=lambda: None):
    """Sends the pieces of a message: two of the head, then those of the body. Returns whether all were sent.

    The behaviour delays some of them, or breaks off at the script's stage. The body waits a while for the event
    `may_continue`. `on_begin` is called before the other side can notice anything, and `on_last` before the last piece.
    """
    ending = BREAKS.get(behaviour)
    last_stage = min(script.stage, len(pieces) - (ending == "hang")) if ending else len(pieces)
    pieces = pieces[:last_stage]
    if script and not script.pause and not may_continue:  # ringside should find all of it, and the end, in one read
        pieces = channel.joined(pieces)
    try:
        for stage, piece in enumerate(pieces):
            if stage in SLOW.get(behaviour, ()):
                await asyncio.sleep(script.pause * (8 if script.nonce.startswith("0") else 1))
            if stage == 2 and may_continue:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(may_continue.wait(), 1.5)
            if piece:
                on_begin()
                if stage == len(pieces) - 1:
                    on_last()
                await channel.send(piece)
    except BROKEN:
        return False
    if ending and ending != "hang":
        if script.pause:
            await asyncio.sleep(script.pause)
        on_begin()
        channel.end(ending)
    return not ending
