"""Keeps bank accounts, each of which is a key. No transfer is lost or credited twice, whichever host dies.

A transfer debits its account, and sends the credit as a message. ringside stores both in one transaction, or neither.
Both are headers of the response, so the app needs neither a library nor an HTTP client.

    ringside run --app-id bank --state -- python3 bank.py

    curl localhost:7600/v1/route/ann/deposit -d 100
    curl 'localhost:7600/v1/route/ann/transfer?to=bob' -d 30
    curl 'localhost:7600/v1/route/ann/orders/rent?to=bob&every=30d' -d 10
    curl -X DELETE localhost:7600/v1/route/ann/orders/rent
    curl localhost:7600/v1/route/bob/balance
"""
import http.server
import json
import os
from urllib.parse import parse_qsl, quote, unquote, urlsplit


class Bank(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keeps connections open
    wbufsize = 65536               # sends each response in one write
    disable_nagle_algorithm = True

    def do_POST(self):
        amount = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        balance = int(self.headers.get("Ringside-State", 0))
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        to = query.get("to")
        if not amount.isdigit() or (url.path != "/deposit" and not to):
            self.respond(400)
        elif url.path == "/deposit":
            self.respond(200, {"Ringside-State": balance + int(amount)})
        elif url.path == "/transfer" and int(amount) > balance:
            self.respond(402)  # a standing order that gets this status is dead, and waits for an operator
        elif url.path == "/transfer":
            credit = {"send": to, "path": "/deposit", "json": int(amount)}
            self.respond(202, {"Ringside-State": balance - int(amount), "Ringside-Effects": json.dumps([credit])})
        elif url.path.startswith("/orders/"):  # the account sends itself a transfer again and again
            order = {"send": unquote(self.headers["Ringside-Key"]), "path": f"/transfer?to={quote(to)}", "json": int(amount),
                     "name": unquote(url.path.removeprefix("/orders/")), "every": query.get("every", "30d")}
            self.respond(202, {"Ringside-Effects": json.dumps([order])})
        else:
            self.respond(404)

    def do_DELETE(self):
        cancel = {"cancel": unquote(self.path.removeprefix("/orders/")), "if_exists": True}
        self.respond(202, {"Ringside-Effects": json.dumps([cancel])})

    def do_GET(self):
        self.respond(200, body=self.headers.get("Ringside-State", "0") + "\n")

    def respond(self, status, headers=None, body=""):
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Length", len(body))  # also of an empty body: it keeps the connection open
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass  # no line for each request


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024  # connections that wait to be accepted


Server(("127.0.0.1", int(os.environ["PORT"])), Bank).serve_forever()
