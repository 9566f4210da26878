"""Apps in FastAPI, Flask and Django that run the steps of proto/vectors/clients. A plain GET follows the stream `s`."""
import asyncio
import json

import ringside


def frame(data):
    return bytes.fromhex(data["hex"]) if isinstance(data, dict) and "hex" in data else data


def run(turn, steps):
    results = []
    for step in steps:
        match step:
            case ["value" | "ttl" | "alarm" | "attachment" | "socket_ttl" | "presence" as field, value]:
                setattr(turn, field, value)
            case ["push", value]:
                turn.value.append(value)
            case ["push_attachment", value]:
                turn.attachment.append(value)
            case ["get"]:
                results.append({field: getattr(turn, field) for field in ("key", "sender", "message_id", "attempt", "value")})
            case ["scheduled_at"]:
                results.append(turn.scheduled_at and round(turn.scheduled_at.timestamp() * 1000))
            case ["fan_out", count, body, options]:
                for number in range(count):
                    turn.send(f"receiver:{number}", "/run", body, **options)
            case ["effects"]:
                results.append(turn.effects)
            case ["send" | "cancel" | "append" as method, *arguments, options]:
                getattr(turn, method)(*arguments, **options)
            case ["close" | "follow" as method, stream]:
                getattr(turn, method)(stream)
            case ["outside", *arguments, options]:
                ringside.send(*arguments, **options)
            case ["read", key, stream, last]:
                results.append(turn.read(stream, key=key, last=last))
            case ["live", key, stream, data, options]:
                try:
                    turn.append_live(stream, data, key=key, **options)
                except ringside.TurnAborted:
                    results.append("aborted")
            case ["event"]:
                results.append([turn.event, turn.socket, turn.attachment, turn.close_code])
            case ["broadcast", data, options]:
                turn.broadcast(frame(data), except_=options.get("except", ""), event=options.get("event", ""))
            case ["emit_event", socket, data, event]:
                turn.emit(socket, data, event=event)
            case ["disconnect_all", code, reason, options]:
                turn.disconnect_all(code, reason, except_=options.get("except", ""))
            case ["forward"]:
                turn.send("b", "/", turn.value)
            case ["forward_attachment"]:
                turn.broadcast(turn.attachment)
            case ["keep_read"]:
                turn.value = [turn.read("s"), turn.sockets()]
            case ["emit", socket, data]:
                turn.emit(socket, frame(data))
            case ["disconnect", *arguments]:
                turn.disconnect(*arguments)
            case ["sockets"]:
                results.append(turn.sockets())
            case ["fail"]:
                raise ValueError("the script fails")
    return results


async def run_async(turn, steps):
    results = []
    for step in steps:
        match step:
            case ["read", key, stream, last]:
                results.append(await turn.read_async(stream, key=key, last=last))
            case ["live", key, stream, data, options]:
                try:
                    await turn.append_live_async(stream, data, key=key, **options)
                except ringside.TurnAborted:
                    results.append("aborted")
            case ["sockets"]:
                results.append(await turn.sockets_async())
            case _:
                results += await asyncio.to_thread(run, turn, [step])
    return results


def prepare(body, turn):
    script = json.loads(body) if body else {"steps": [["event"] if turn.event else ["follow", "s"]]}
    return script, ringside.Turn("t", [1]) if script.get("offline") else turn


def output(turn, script, results):
    yield "head " if "late" in script else json.dumps(results)
    try:
        run(turn, script.get("late", []))
    except RuntimeError:
        yield "refused"


def with_fastapi():
    from fastapi import Depends, FastAPI, Request, responses
    app = FastAPI()
    app.add_middleware(ringside.ASGI)

    @app.api_route("/run", methods=["GET", "POST"])
    async def view(request: Request, turn: ringside.Turn = Depends(ringside.current)):
        script, turn = prepare(await request.body(), turn)
        return responses.StreamingResponse(output(turn, script, await run_async(turn, script["steps"])), script.get("respond", 200))

    def database(turn: ringside.Turn = Depends(ringside.current)):
        yield
        if turn.attempt == 1:
            raise ConnectionError("the commit fails")

    @app.post("/invoice", dependencies=[Depends(database)])
    def invoice(turn: ringside.Turn = Depends(ringside.current)):
        turn.value = [*(turn.value or []), f"attempt {turn.attempt}"]

    return app


def with_flask():
    from flask import Flask, request
    app = Flask(__name__)
    app.wsgi_app = ringside.WSGI(app.wsgi_app)

    @app.route("/run", methods=["GET", "POST"])
    def view():
        script, turn = prepare(request.get_data(), ringside.current())
        return output(turn, script, run(turn, script["steps"])), script.get("respond", 200)

    return app


def configure_django():
    from django import conf, http, urls

    def view(request):
        script, turn = prepare(request.body, ringside.current())
        return http.StreamingHttpResponse(output(turn, script, run(turn, script["steps"])), status=script.get("respond", 200))

    conf.settings.configure(ROOT_URLCONF=(urls.path("run", view),), ALLOWED_HOSTS=["*"], SECRET_KEY="test")


def with_django():
    from django.core.wsgi import get_wsgi_application
    configure_django()
    return ringside.WSGI(get_wsgi_application())


def with_django_asgi():
    from django.core.asgi import get_asgi_application
    configure_django()
    return ringside.ASGI(get_asgi_application())
