"""The app of test_socket_matrix.py: a chat room for each client, in the smallest subset of that client's protocol.

A room is named after its client. Its state maps each subscribed socket to the id that the client gave its subscription. Whatever is
said in a room goes to all subscribers as "SOCKET TEXT", so the test can tell over which connection a client heard it.

usage: python3 app.py NODE_MODULES NAME PORT
"""
import http.server
import json
import mimetypes
import pathlib
import sys
import time
from urllib.parse import urlsplit

PAGES, PACKAGES = pathlib.Path(__file__).parent, pathlib.Path(sys.argv[1])


class Plain:
    """Bare text in both directions, for EventSource and Python's websockets."""
    subprotocol = None

    def opened(self, turn):
        turn.subscribe()

    def received(self, turn, message):
        turn.publish(message)

    def frame(self, subscription, line):
        return line


class HtmxEvents(Plain):
    def frame(self, subscription, line):
        return f"<li>{line}</li>"


class HtmxSocket(Plain):
    def received(self, turn, message):
        turn.publish(json.loads(message)["text"])

    def frame(self, subscription, line):
        return f'<ul id="heard" hx-swap-oob="beforeend"><li>{line}</li></ul>'


class GraphqlWs:
    subprotocol = "graphql-transport-ws"

    def opened(self, turn):
        pass

    def received(self, turn, message):
        match json.loads(message):
            case {"type": "connection_init"}:
                turn.reply = json.dumps({"type": "connection_ack"})
            case {"type": "subscribe", "id": operation, "payload": {"variables": {"text": text}}}:  # the mutation
                turn.reply = json.dumps({"type": "complete", "id": operation})
                turn.publish(text)
            case {"type": "subscribe", "id": operation}:
                turn.subscribe(operation)

    def frame(self, subscription, line):
        return json.dumps({"type": "next", "id": subscription, "payload": {"data": {"line": line}}})


class ActionCable:
    subprotocol = "actioncable-v1-json"

    def opened(self, turn):
        turn.reply = json.dumps({"type": "welcome"})

    def received(self, turn, message):
        match json.loads(message):
            case {"command": "subscribe", "identifier": channel}:
                turn.reply = json.dumps({"type": "confirm_subscription", "identifier": channel})
                turn.subscribe(channel)
            case {"command": "message", "data": data}:
                turn.publish(json.loads(data)["text"])

    def frame(self, subscription, line):
        return json.dumps({"identifier": subscription, "message": line})


class Phoenix:
    subprotocol = None

    def opened(self, turn):
        pass

    def received(self, turn, message):
        join, ref, topic, event, payload = json.loads(message)
        turn.reply = json.dumps([join, ref, topic, "phx_reply", {"status": "ok", "response": {}}])  # heartbeats get one too
        if event == "phx_join":
            turn.subscribe(topic)
        elif event == "say":
            turn.publish(payload["text"])

    def frame(self, subscription, line):
        return json.dumps([None, None, subscription, "line", {"line": line}])


class SignalR:
    subprotocol = None
    END = "\x1e"  # the record separator that ends each message

    def opened(self, turn):
        pass

    def received(self, turn, message):
        match json.loads(message.removesuffix(self.END)):
            case {"protocol": "json"}:
                turn.reply = "{}" + self.END
                turn.subscribe()
            case {"type": 1, "arguments": [text]}:
                turn.publish(text)

    def frame(self, subscription, line):
        return json.dumps({"type": 1, "target": "line", "arguments": [line]}) + self.END


PROTOCOLS = {"eventsource": Plain(), "websockets": Plain(), "graphql_ws": GraphqlWs(), "actioncable": ActionCable(), "phoenix": Phoenix(),
             "signalr": SignalR(), "htmx2_ws": HtmxSocket(), "htmx4_ws": HtmxSocket(), "htmx2_sse": HtmxEvents(), "htmx4_sse": HtmxEvents()}


class Turn:
    """One request for a room, and the response that it builds up."""

    def __init__(self, headers):
        self.key = headers["Ringside-Key"]
        self.protocol = PROTOCOLS[self.key.removeprefix("room:")]
        self.socket, self.subscribers = headers["Ringside-Socket"], json.loads(headers.get("Ringside-State", "{}"))
        self.reply, self.effects = "", []

    def subscribe(self, subscription=None):
        self.subscribers[self.socket] = subscription

    def log(self, text):
        sys.stdout.write(f"{self.key} {text}\n")  # one write, so that lines of different threads don't mix
        sys.stdout.flush()

    def publish(self, text):
        self.log(f"said {text}")
        self.effects += [{"socket": socket, "text": self.protocol.frame(subscription, f"{socket} {text}")}
                         for socket, subscription in self.subscribers.items()]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        path = urlsplit(self.path).path
        if path.endswith("/negotiate"):
            transports = [{"transport": "WebSockets", "transferFormats": ["Text"]}]
            self.respond(200, json.dumps({"connectionId": "unused", "availableTransports": transports}).encode(), "application/json")
        elif path == "/slow":
            print("slow request started", flush=True)
            time.sleep(float(body))
            self.respond(200, b"", "text/plain")
        elif "Ringside-Key" in self.headers:
            self.serve_room(path, body)
        else:
            file = PACKAGES / path.removeprefix("/npm/") if path.startswith("/npm/") else PAGES / (path[1:] or "index.html")
            if file.is_file():
                self.respond(200, file.read_bytes(), mimetypes.guess_type(file)[0])
            else:
                self.respond(404, b"", "text/plain")

    do_GET = do_POST = serve

    def serve_room(self, path, body):
        turn, headers = Turn(self.headers), {}
        match self.headers["Ringside-Socket-Event"], path:
            case "open", _:
                turn.protocol.opened(turn)
                if turn.protocol.subprotocol:
                    headers["Sec-WebSocket-Protocol"] = turn.protocol.subprotocol
            case "message", _:
                turn.protocol.received(turn, body)
            case "close", _:
                turn.subscribers.pop(turn.socket, None)
                turn.log(f"{turn.socket} closed with {self.headers['Ringside-Socket-Code']} {body}")
            case None, "/say":
                turn.publish(body)
            case None, "/job":
                turn.log("job started")
                time.sleep(float(body))
                turn.log("job finished")
        headers |= {"Ringside-State": json.dumps(turn.subscribers), "Ringside-Effects": json.dumps(turn.effects)}
        self.respond(200, turn.reply.encode(), "text/plain", headers)

    def respond(self, status, body, content_type, headers=None):
        self.send_response(status)
        for name, value in {"Content-Type": content_type, "Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


Server(("127.0.0.1", int(sys.argv[3])), Handler).serve_forever()
