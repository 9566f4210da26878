"""tus: resumable uploads. The id is the end of Location, and then of the path."""
from hosts import Hosts
from story import HERE, check, story

STICKY = "stick-table type string len 64 size 1k\n  stick store-response res.hdr(Location),word(-1,/)\n  stick match path,word(2,/)"

with Hosts(["node", HERE / "tus/server.js"], "tus", STICKY) as hosts:
    story(hosts, ["node", HERE / "tus/client.js"], notices=False)
    check.end()
