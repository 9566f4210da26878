"""Planning poker in Flask, on Gunicorn's default workers. ringside holds the WebSockets, and each event is a plain request.

    pip install flask gunicorn ../../../proto/clients/python
    ringside run -c app.yaml --app-id poker --state -- gunicorn app:app --bind 127.0.0.1:{port}

`ringside run` ends with its app. Beside `ringside agent`, or behind a gateway, a restart of the app drops nobody.
Open http://localhost:8080/rooms/tea in two tabs. Lines with the mark R exist only for ringside.
"""
import ringside  # R
from flask import Flask, request, send_file

CARDS = ("1", "2", "3", "5", "8", "13")
SEATS, NAME_BYTES = 16, 24
app = Flask(__name__)
app.wsgi_app = ringside.WSGI(app.wsgi_app)  # R


def view(players):
    """The cards stay hidden until all have voted."""
    is_shown = all(player["vote"] for player in players)
    return [{**player, "vote": player["vote"] if is_shown else bool(player["vote"])} for player in players]


@app.get("/rooms/<room>")
def page(room):
    return send_file("page.html")


@app.route("/rooms/<room>/ws", methods=["GET", "POST"])
def play(room):
    turn = ringside.current()  # R
    players = turn.value or {}  # R
    match turn.event, request.get_data(as_text=True):  # R
        case "open", _:
            name = request.args.get("name", "")  # a real app checks the login here
            if len(players) >= SEATS or not 0 < len(name.encode()) <= NAME_BYTES:
                return "no seat", 403
            players[turn.socket] = {"name": name, "vote": None}
        case "message", "again":
            for player in players.values():
                player["vote"] = None
        case "message", card if card in CARDS:
            players[turn.socket]["vote"] = card
        case "close", _:  # it also comes if the player's host has died
            players.pop(turn.socket, None)
        # A crash may have lost a view, so all get it again.
        case "resume", _:  # R
            pass  # R
        case _:
            return "no such card", 400
    turn.value = players or None  # R
    turn.broadcast(view(players.values()))  # R
    return ""
