"""The handlers of test_libraries_invisible.py. PLACE puts ringside's middleware outside or inside the other middleware, or leaves it out."""
import hashlib
import itertools
import os
import time

import ringside

PLACE = os.environ["PLACE"]
PAGE = "<p>hello</p>" * 500
LARGE = b"x" * 20 * 2 ** 20
EVENTS = "text/event-stream"


def change(size):
    if size and PLACE != "none":
        ringside.current().value = ["x" * int(size)]


def fail(*_):
    raise ValueError("the handler fails")


def noise(lines=None):
    for line in itertools.islice(itertools.count(), lines):
        yield hashlib.sha512(b"%d" % line).hexdigest().encode() * (8 if line < 200 else 800) + (b"<stop>" if line == 200 else b"\n")


def broken(*parts):
    yield from parts
    fail()


def ticks():
    while True:
        yield b"data: <stop>\n\n"
        time.sleep(0.05)


def visit(session):
    session["visits"] = session.get("visits", 0) + 1
    return f"visit {session['visits']}"


def with_cookies(response):
    response.set_cookie("a", "1")
    response.set_cookie("b", "2")
    return response


def with_fastapi():
    from fastapi import Depends, FastAPI, HTTPException, Request, Response
    from fastapi.responses import FileResponse, HTMLResponse, RedirectResponse, StreamingResponse
    from starlette.background import BackgroundTask
    from starlette.middleware import Middleware, base, cors, gzip, sessions
    from starlette.staticfiles import StaticFiles

    def refuse(_):
        raise HTTPException(403, "no")

    async def tag(request, call_next):
        response = await call_next(request)
        response.headers["X-Status"] = str(response.status_code)
        return response

    handlers = {
        "empty": lambda _: Response(),
        "text": lambda _: HTMLResponse(PAGE),
        "json": lambda _: {"page": PAGE},
        "large": lambda _: Response(LARGE, headers={"Content-Encoding": "identity"}),
        "no_content": lambda _: Response(status_code=204),
        "unavailable": lambda _: Response("later", 503),
        "redirect": lambda _: RedirectResponse("/text"),
        "cookies": lambda _: with_cookies(Response()),
        "echo": lambda request: Response(request.state.body),
        "file": lambda _: FileResponse("page.html"),
        "download": lambda _: FileResponse("large.bin", filename="a.bin"),
        "missing_file": lambda _: FileResponse("missing"),
        "static": lambda request: StaticFiles().file_response("page.html", os.stat("page.html"), request.scope),
        "chunks": lambda _: StreamingResponse(noise(150)),
        "endless": lambda _: StreamingResponse(noise()),
        "events": lambda _: StreamingResponse(ticks(), media_type=EVENTS),
        "session": lambda request: visit(request.session),
        "session_stream": lambda request: StreamingResponse(iter(visit(request.session))),
        "throws": fail,
        "refuses": refuse,
        "unserializable": lambda _: {"n": float("nan")},
        "fails_before_the_body": lambda _: StreamingResponse(broken(), media_type=EVENTS),
        "fails_after_the_head": lambda _: StreamingResponse(broken(PAGE), media_type=EVENTS),
        "job_fails_in_its_body": lambda _: StreamingResponse(broken(PAGE)),
        "job_fails_in_the_background": lambda _: Response(background=BackgroundTask(fail)),
        "job_fails_at_its_commit": lambda _: "done",
        "job_fails_by_a_late_change": lambda _: "done",
        "fails_in_the_background": lambda _: Response("done", headers={"Connection": "close"}, background=BackgroundTask(fail)),
        "fails_at_its_commit": lambda _: Response("done", headers={"Connection": "close"}),
    }
    others = [Middleware(gzip.GZipMiddleware, compresslevel=1), Middleware(cors.CORSMiddleware, allow_origins=["*"]),
              Middleware(base.BaseHTTPMiddleware, dispatch=tag), Middleware(sessions.SessionMiddleware, secret_key="secret")]
    app = FastAPI(middleware=[*others, Middleware(ringside.ASGI)] if PLACE == "inner" else others)
    app.get("/")(lambda: list(handlers))

    async def database(name: str, request: Request):
        request.state.body = await request.body()
        yield
        if name.endswith("fails_at_its_commit"):
            fail()
        elif name == "job_fails_by_a_late_change":
            ringside.current().value.append("late")

    @app.api_route("/{name}", methods=["GET", "HEAD", "POST"], dependencies=[Depends(database)])
    def view(name: str, request: Request):
        change(request.headers.get("X-Change"))
        return handlers[name](request)

    return ringside.ASGI(app) if PLACE == "outer" else app


def with_flask():
    from flask import Flask, Response, abort, redirect, request, send_file, session, stream_with_context
    from werkzeug.middleware.dispatcher import DispatcherMiddleware
    from werkzeug.middleware.proxy_fix import ProxyFix
    from flask_compress import Compress

    def on_close(action):
        response = Response("done")
        response.call_on_close(action)
        return response

    # Plain WSGI apps, for the corners of PEP 3333 that Flask never uses.
    def lazy(environ, start_response):
        change(environ.get("HTTP_X_CHANGE"))
        start_response("200 OK", [])
        yield b"lazy"

    def writes(environ, start_response):
        change(environ.get("HTTP_X_CHANGE"))
        start_response("200 OK", [])(b"written")
        return []

    def starts_twice(environ, start_response):
        change(environ.get("HTTP_X_CHANGE"))
        start_response("200 OK", [])
        error = ValueError("the handler fails")
        start_response("500 Oops", [], (ValueError, error, None))
        return [b"oops"]

    handlers = {
        "empty": lambda: "",
        "text": lambda: PAGE,
        "json": lambda: {"page": PAGE},
        "large": lambda: Response(LARGE, mimetype="application/octet-stream"),
        "no_content": lambda: ("", 204),
        "status_text": lambda: ("made", "201 Made"),
        "unavailable": lambda: ("later", 503),
        "redirect": lambda: redirect("/text"),
        "cookies": lambda: with_cookies(Response()),
        "echo": lambda: request.get_data(),
        "file": lambda: send_file(os.path.abspath("page.html")),
        "download": lambda: send_file(os.path.abspath("large.bin"), as_attachment=True),
        "missing_file": lambda: send_file("missing"),
        "chunks": lambda: noise(150),
        "endless": lambda: Response(noise(), mimetype="application/octet-stream"),
        "events": lambda: Response(ticks(), mimetype=EVENTS),
        "with_context": lambda: stream_with_context(request.path for _ in range(2)),
        "session": lambda: visit(session),
        "session_stream": lambda: iter(visit(session)),
        "throws": fail,
        "refuses": lambda: abort(403),
        "fails_before_the_body": lambda: Response(broken(), mimetype=EVENTS),
        "fails_after_the_head": lambda: Response(broken(PAGE), mimetype=EVENTS),
        "fails_at_its_commit": lambda: "done",
        "job_fails_in_its_body": lambda: Response(broken(PAGE), mimetype=EVENTS),
        "job_fails_at_its_commit": lambda: "done",
        "job_fails_when_closed": lambda: on_close(fail),
    }
    mounted = {"lazy": lazy, "writes": writes, "starts_twice": starts_twice}
    app = Flask(__name__)
    app.secret_key = "secret"
    Compress(app)
    app.get("/")(lambda: [*handlers, *mounted])

    @app.route("/<name>", methods=["GET", "POST"])
    def view(name):
        change(request.headers.get("X-Change"))
        return handlers[name]()

    @app.teardown_request
    def commit(_):
        if request.path.endswith("fails_at_its_commit"):
            fail()

    inner, outer = (ringside.WSGI if PLACE == place else lambda app: app for place in ("inner", "outer"))
    app.wsgi_app = outer(ProxyFix(DispatcherMiddleware(inner(app.wsgi_app), {f"/{name}": inner(each) for name, each in mounted.items()})))
    return app


def configure_django(stream):
    from django import conf, http, shortcuts, urls
    from django.core import exceptions
    from django.views import static
    from django.views.decorators.csrf import csrf_exempt

    def raising(error):
        def handler(_):
            raise error
        return handler

    def unzipped(parts):
        return http.StreamingHttpResponse(stream(parts), content_type=EVENTS, headers={"Content-Encoding": "identity"})

    handlers = {
        "empty": lambda _: http.HttpResponse(),
        "text": lambda _: http.HttpResponse(PAGE),
        "json": lambda _: http.JsonResponse({"page": PAGE}),
        "large": lambda _: http.HttpResponse(LARGE, headers={"Content-Encoding": "identity", "ETag": '"1"'}),
        "no_content": lambda _: http.HttpResponse(status=204),
        "status_text": lambda _: http.HttpResponse("made", status=201, reason="Made"),
        "unavailable": lambda _: http.HttpResponse("later", status=503),
        "redirect": lambda _: shortcuts.redirect("/text"),
        "cookies": lambda _: with_cookies(http.HttpResponse()),
        "echo": lambda request: http.HttpResponse(request.body),
        "file": lambda _: http.FileResponse(open("page.html", "rb")),
        "download": lambda _: http.FileResponse(open("large.bin", "rb"), as_attachment=True, headers={"Content-Encoding": "identity"}),
        "static": lambda request: static.serve(request, "page.html", "."),
        "chunks": lambda _: http.StreamingHttpResponse(stream(noise(150))),
        "endless": lambda _: unzipped(noise()),
        "events": lambda _: unzipped(ticks()),
        "session": lambda request: http.HttpResponse(visit(request.session)),
        "session_stream": lambda request: http.StreamingHttpResponse(stream(visit(request.session))),
        "throws": fail,
        "refuses": raising(exceptions.PermissionDenied),
        "unrouted": raising(http.Http404),
        "fails_before_the_body": lambda _: unzipped(broken()),
        "fails_after_the_head": lambda _: unzipped(broken(PAGE)),
        "job_fails_in_its_body": lambda _: unzipped(broken(PAGE)),
    }

    @csrf_exempt
    def view(request, name):
        change(request.headers.get("X-Change"))
        return handlers[name](request)

    conf.settings.configure(
        ROOT_URLCONF=(urls.path("", lambda _: http.JsonResponse(list(handlers), safe=False)), urls.path("<name>", view)),
        ALLOWED_HOSTS=["*"], SECRET_KEY="secret", SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
        MIDDLEWARE=["django.middleware.gzip.GZipMiddleware", "django.contrib.sessions.middleware.SessionMiddleware",
                    "django.middleware.http.ConditionalGetMiddleware", "django.middleware.csrf.CsrfViewMiddleware"])


def around(app, ours, other):
    """Django's own middleware is always inside ours, so the order is that of a second wrapper."""
    return {"none": other(app), "outer": ours(other(app)), "inner": other(ours(app))}[PLACE]


def with_django():
    from django.core.wsgi import get_wsgi_application
    from werkzeug.middleware.proxy_fix import ProxyFix
    configure_django(iter)
    return around(get_wsgi_application(), ringside.WSGI, ProxyFix)


def with_django_asgi():
    from django.core.asgi import get_asgi_application
    from starlette.concurrency import iterate_in_threadpool
    from starlette.middleware.cors import CORSMiddleware
    configure_django(iterate_in_threadpool)
    return around(get_asgi_application(), ringside.ASGI, lambda app: CORSMiddleware(app, allow_origins=["*"]))
