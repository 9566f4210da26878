#!/usr/bin/env python3
"""An app that calls other keys while it serves one. usage: calling_app.py NAME PORT

The body of a POST lists the calls that are still to be made, each as `PORT/KEY`. The app makes the first, and passes on the rest.
The answer lists the keys that were visited.
"""
import collections
import http.client
import http.server
import sys

idle = collections.defaultdict(list)  # port -> kept connections


def call(port, key, body, chain):
    connection = idle[port].pop() if idle[port] else http.client.HTTPConnection("127.0.0.1", port)
    connection.request("POST", "/", body, {"Ringside-Key": key} | ({"Ringside-Call-Chain": chain} if chain else {}))
    answer = connection.getresponse().read()
    idle[port].append(connection)
    return answer


class App(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = 65536  # one write for each response
    disable_nagle_algorithm = True

    def do_POST(self):
        first, _, rest = self.rfile.read(int(self.headers["Content-Length"])).partition(b" ")
        answer = self.headers["Ringside-Key"].encode()
        if first:
            port, key = first.split(b"/")
            answer += b" " + call(int(port), key, rest, self.headers["Ringside-Call-Chain"])
        self.send_response(200)
        self.send_header("Content-Length", len(answer))
        self.end_headers()
        self.wfile.write(answer)

    def do_GET(self):  # the health check
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), App).serve_forever()
