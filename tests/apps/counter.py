"""An app that counts the POSTs of each key in the key's state. usage: counter.py NAME PORT

  GET /        the state, empty if there is none
  POST /       adds one to the number in the state, and answers with it
  POST /BYTES  the same; the state gets this length by leading zeros
  POST /alarm  an alarm counts like a POST
  PATCH /      the body becomes the state; answers with the former one

Headers of a GET:
  X-Set: VALUE     it acts as a PATCH with this body
  X-Pause: SECONDS the answer waits this long. Its X-Beside says how many such requests of the key were here when it came.
"""
import asyncio
import collections
import functools
import sys

pausing = collections.Counter()  # requests, by key


def answer(method, path, state, body):
    """The body of the answer, and the new state or None."""
    if method == "POST":
        number = str(int(state or 0) + 1)
        return number, number.zfill(int(path.lstrip("/").removeprefix("alarm") or 0))
    return state, body if method == "PATCH" else None


async def pause(key, seconds):
    """Returns the header X-Beside."""
    beside = pausing[key]
    pausing[key] += 1
    await asyncio.sleep(seconds)
    pausing[key] -= 1
    return f"X-Beside: {beside}\r\n"


async def respond(method, path, fields, body):
    """The whole response."""
    if "x-set" in fields:
        method, body = "PATCH", fields["x-set"].encode("latin-1")
    said, state = answer(method, path, fields.get("ringside-state", ""), body.decode("latin-1"))
    more = "" if state is None else f"Ringside-State: {state}\r\n"
    if "x-pause" in fields:
        more += await pause(fields["ringside-key"], float(fields["x-pause"]))
    return f"HTTP/1.1 200 OK\r\n{more}Content-Length: {len(said)}\r\n\r\n{said}"


async def serve(handler, reader, writer):
    try:
        while True:
            head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            method, path, _ = head[0].split(" ")
            fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in head[1:])}
            body = await reader.readexactly(int(fields.get("content-length", 0)))
            writer.write((await handler(method, path, fields, body)).encode("latin-1"))
    except (asyncio.IncompleteReadError, ConnectionError):
        writer.close()


async def main(handler):
    server = await asyncio.start_server(functools.partial(serve, handler), "127.0.0.1", int(sys.argv[-1]), backlog=1024)
    async with server:
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(respond))
