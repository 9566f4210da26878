"""An app whose job has five steps, for test_libraries_steps.py. Arguments: a folder, the host's name and the port.

It writes a line to FOLDER/KEY.journal when a step's function starts, and when `turn.step` has returned.
The job ends once the file FOLDER/KEY.end exists, with the status in that file.
"""
import json
import pathlib
import socketserver
import sys
import time
import uuid
from wsgiref.simple_server import WSGIServer, make_server

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "proto" / "clients" / "python"))
import ringside  # noqa: E402

FOLDER = pathlib.Path(sys.argv[1])


def note(*fields):
    with open(FOLDER / f"{ringside.current().key}.journal", "a", encoding="utf-8") as journal:
        journal.write(json.dumps(fields) + "\n")


def run_step(name):
    def work(idempotency_key):
        note("ran", name, idempotency_key)
        time.sleep(0.005)  # gives a kill a chance to hit the function
        return uuid.uuid4().hex  # differs in each run, so the result shows which run it came from

    result = ringside.current().step(name, work)
    note("returned", name, result)
    return result


def app(environ, start_response):
    turn, status = ringside.current(), "200"
    if environ["PATH_INFO"] == "/work":
        turn.value = [*(turn.value or []), {name: run_step(name) for name in "abcde"}]
        end = FOLDER / f"{turn.key}.end"
        while not (status := end.exists() and end.read_text()):
            time.sleep(0.01)
    start_response(f"{status} Done", [])
    return []


class Server(socketserver.ThreadingMixIn, WSGIServer):
    pass


make_server("127.0.0.1", int(sys.argv[3]), ringside.WSGI(app), Server).serve_forever()
