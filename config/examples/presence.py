"""Shows which players are online, and since when.

A game client sends a heartbeat every few seconds. Each heartbeat sets the alarm of its player again. If no heartbeat comes
for 30 seconds, ringside sends the alarm, and the player is offline.

Start it in two terminals, with the same command in each:

    ringside run --app-id presence --state -- python3 presence.py

Each of the two accepts requests for all players:

    curl -X POST localhost:7600/heartbeat -H 'Ringside-Key: player:7'
    curl localhost:7602/status -H 'Ringside-Key: player:7'
"""
import http.server
import os
import time

OFFLINE_AFTER = os.environ.get("OFFLINE_AFTER", "30s")


class Presence(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keeps connections open
    wbufsize = 65536               # sends each response in one write
    disable_nagle_algorithm = True

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/heartbeat":
            headers = {"Ringside-Alarm": OFFLINE_AFTER}
            if "Ringside-State" not in self.headers:  # the player was offline
                headers["Ringside-State"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.respond(200, headers)
        elif self.path == "/alarm":
            self.respond(200, {"Ringside-State": ""})  # deletes the state
        else:
            self.respond(404)

    def do_GET(self):
        since = self.headers.get("Ringside-State")
        self.respond(200, body=f"online since {since}\n" if since else "offline\n")

    def respond(self, status, headers=None, body=""):
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Length", len(body))  # also of an empty body: it keeps the connection open
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass  # no line for each heartbeat


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024  # connections that wait to be accepted


Server(("127.0.0.1", int(os.environ["PORT"])), Presence).serve_forever()
