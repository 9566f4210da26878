"""Socket.IO: a chat with long polling, WebSockets, and the change from one to the other."""
from hosts import Hosts
from story import HERE, check, story

SERVER, CLIENT = ["node", HERE / "socketio/server.js"], ["node", HERE / "socketio/client.js"]
ROOMS = ["attic", "balcony", "cellar", "den", "entry", "foyer"]
STICKY = "stick-table type string size 1k expire 1h\n  stick on url_param(room)"

with Hosts(SERVER, "Socket.IO") as hosts:
    story(hosts, CLIENT)
with Hosts(SERVER, "Socket.IO, a member for each room", STICKY) as hosts:
    # Somebody always talks in a room. So a user who polls may leave between two polls, which the app cannot notice at once.
    story(hosts, CLIENT, ROOMS, notices=False)
    check.end()
