"""app.py NAME PORT: lets everybody read the stream `log` of a room at /rooms/ROOM/events. Any other path has a page that follows it."""
import http.server
import sys

PAGE = b"""<!doctype html><script>
var text = "", connections = 0, source = new EventSource("events?offset=-1&live=sse");
source.addEventListener("open", () => connections++);
source.addEventListener("data", (event) => text += event.data);
</script>"""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        field, body = (("Ringside-Stream", "log"), b"") if "/events" in self.path else (("Content-Type", "text/html"), PAGE)
        self.send_response(200)
        self.send_header(*field)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
