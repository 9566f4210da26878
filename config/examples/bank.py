"""Keeps bank accounts, each of which is a key. No transfer is lost or credited twice, whichever host dies.

A transfer debits its account, and sends the credit as a message. ringside stores both in one transaction, or neither.

    ringside run --app-id bank --state -- python3 bank.py

    curl localhost:7600/v1/route/ann/deposit -d 100
    curl 'localhost:7600/v1/route/ann/transfer?to=bob' -d 30
    curl 'localhost:7600/v1/route/ann/orders/rent?to=bob&every=30d' -d 10
    curl -X DELETE localhost:7600/v1/route/ann/orders/rent
    curl localhost:7600/v1/route/bob/balance
"""
import contextlib
import http.client
import http.server
import os
from urllib.parse import parse_qsl, quote, urlsplit

RINGSIDE = urlsplit(os.environ["RINGSIDE_ADDR"]).netloc


class Bank(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keeps connections open
    wbufsize = 65536               # sends each response in one write
    disable_nagle_algorithm = True

    def do_POST(self):
        amount = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        balance = int(self.headers.get("Ringside-State", 0))
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        account, to = quote(self.headers["Ringside-Key"], safe="%"), quote(query.get("to", ""), safe="")
        if not amount.isdigit():
            self.respond(400)
        elif url.path == "/deposit":
            self.respond(200, {"Ringside-State": balance + int(amount)})
        elif url.path == "/transfer" and int(amount) > balance:
            self.respond(402)  # a standing order that gets this status is dead, and waits for an operator
        elif url.path == "/transfer":
            status = self.call("POST", f"/v1/send/{to}/deposit", amount)
            self.respond(status, {"Ringside-State": balance - int(amount)} if status == 202 else {})
        elif url.path.startswith("/orders/"):  # the account sends itself a transfer again and again
            order = {"Ringside-Name": url.path.removeprefix("/orders/"), "Ringside-Every": query.get("every", "30d")}
            self.respond(self.call("POST", f"/v1/send/{account}/transfer?to={to}", amount, order))
        else:
            self.respond(404)

    def do_DELETE(self):
        account, name = quote(self.headers["Ringside-Key"], safe="%"), quote(self.path.removeprefix("/orders/"), safe="")
        self.respond(self.call("DELETE", f"/v1/messages/{account}/{name}"))

    def do_GET(self):
        self.respond(200, body=self.headers.get("Ringside-State", "0") + "\n")

    def call(self, method, path, body=None, headers=None):
        """Calls ringside, and returns the status. Ringside-Call-Chain makes the call a part of this request's turn."""
        with contextlib.closing(http.client.HTTPConnection(RINGSIDE)) as ringside:
            ringside.request(method, path, body, {"Ringside-Call-Chain": self.headers["Ringside-Call-Chain"], **(headers or {})})
            return ringside.getresponse().status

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
