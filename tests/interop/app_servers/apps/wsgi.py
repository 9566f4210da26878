"""The app (README.md) for WSGI servers."""
import os


def application(environ, start_response):
    source = environ["wsgi.input"]
    if environ.get("wsgi.input_terminated"):
        sent = source.read()
    else:
        sent = source.read(int(environ.get("CONTENT_LENGTH") or 0))
    path = environ["PATH_INFO"]
    if path.startswith("/status/"):
        start_response(path.removeprefix("/status/") + " Told", [])
        return []
    body = f"{environ['REQUEST_METHOD']} {path} {environ.get('HTTP_RINGSIDE_KEY', '-')} {os.getpid()}\n".encode() + sent
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
