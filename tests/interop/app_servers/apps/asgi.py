"""The app (README.md) for ASGI servers."""
import os


async def app(scope, receive, send):
    if scope["type"] == "lifespan":
        while True:
            event = await receive()
            await send({"type": event["type"] + ".complete"})
            if event["type"] == "lifespan.shutdown":
                return
    sent = b""
    more = True
    while more:
        event = await receive()
        if event["type"] == "http.disconnect":
            return
        sent += event.get("body", b"")
        more = event.get("more_body", False)
    status, headers, body = 200, [(b"content-type", b"text/plain")], b""
    if scope["path"].startswith("/status/"):
        status = int(scope["path"].removeprefix("/status/"))
    else:
        key = dict(scope["headers"]).get(b"ringside-key", b"-").decode()
        body = f"{scope['method']} {scope['path']} {key} {os.getpid()}\n".encode() + sent
        headers.append((b"content-length", str(len(body)).encode()))
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body})
