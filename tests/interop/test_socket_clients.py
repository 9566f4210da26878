"""Real clients at a held socket: Python's websockets, and npm's ws and partysocket. Their programs are in sockets/."""
import os
import signal
import sys

import peers

sys.path.append(str(peers.ROOT / "tests" / "cluster"))
from followers import JSON  # noqa: E402
from keyed import WAIT_SECONDS  # noqa: E402
from processes import Process, wait_until  # noqa: E402
from senders import respond  # noqa: E402
from socket_case import OwnRooms, echo  # noqa: E402


class Clients(OwnRooms):
    def setUp(self):
        super().setUp()
        self.start()

    def start_client(self, program, *arguments):
        if program.endswith(".js"):
            runtime, packages = "node", {"NODE_PATH": str(peers.need("sockets/js") / "node_modules")}
        else:
            runtime, packages = sys.executable, {"PYTHONPATH": str(peers.need("sockets/python"))}
        self.client = Process(program, [runtime, peers.HERE / "sockets" / program, *arguments], self.folder / "client.log",
                              env={**os.environ, **packages})
        self.addCleanup(self.client.stop)

    def wait_printed(self, *lines):
        wait_until(lambda: self.client.log().splitlines() == list(lines), WAIT_SECONDS, f"the client prints {lines}", [self.client])

    def converse(self, program):
        key = self.room(open=respond(body=b"welcome", Sec_WebSocket_Protocol="chat"),
                        message=lambda request: (403, {}, b"not allowed") if request.body == b"foul" else echo(request))
        self.start_client(program, f"ws://127.0.0.1:{self.entry.ingress}/rooms/{key}/ws")
        self.wait_printed("done")
        self.wait(lambda: len(self.events(key, "close")) == 3, "each socket has its close")
        self.assertCountEqual([each.headers["Ringside-Socket-Code"] for each in self.events(key, "close")], ["4000", "1008", "1009"])

    def test_websockets_of_python_gets_replies_pongs_and_close_codes(self):
        self.converse("websockets_client.py")

    def test_ws_gets_replies_pongs_and_close_codes(self):
        self.converse("ws_client.js")

    def test_partysocket_misses_nothing_of_a_stream_while_its_entry_leaves_and_is_killed(self):
        key = self.room(open=respond(Ringside_Stream="/"), message=lambda request: respond({"append": "", "json": int(request.body)})(request))
        self.create(key, b"1", Content_Type=JSON)
        self.start_client("party_client.js", f"127.0.0.1:{self.entry.ingress}", key)
        printed = ["1"]
        self.wait_printed(*printed)
        for sig, missed, code in ((signal.SIGTERM, "2", "1012"), (signal.SIGKILL, "3", "1006")):
            self.entry.daemon.kill(sig)
            self.entry.daemon.wait(WAIT_SECONDS)
            self.append(key, missed, Content_Type=JSON)
            self.restart(self.entry)
            printed += ["closed", missed, code]
            self.wait_printed(*printed)
