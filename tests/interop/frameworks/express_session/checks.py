"""express-session with its MemoryStore: the id is in a signed cookie."""
import sys

from hosts import Hosts
from story import HERE, check, story

with Hosts(["node", HERE / "express_session/server.js"], "express-session", "cookie connect.sid prefix nocache") as hosts:
    story(hosts, [sys.executable, HERE / "express_session/client.py"], notices=False)
    check.end()
