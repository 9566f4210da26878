"""The lists and `ringside inspect` for keys that have streams."""
import pytest

from followers import StreamSteps
from keyed import state
from senders import SharedMembersOnServer, SharedMembersWithGateway, call, outcome, send
from keys.test_key_history import CONTROLS

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Inspect(StreamSteps, SharedMembersWithGateway):
    def test_a_list_refuses_a_filter_that_it_lacks(self):
        for target in ("/v1/alarms?key=k", "/v1/alarms?prefix=k", "/v1/streams?prefix=k", "/v1/state?perfix=k",
                       "/v1/state?prefix=a&prefix=b", "/v1/alarms?values=true", "/v1/streams?name=chat"):
            self.assertEqual(outcome(call(self.a, "GET", target)), (400, "bad_request"), target)

    def test_control_characters_do_not_reach_the_terminal(self):
        key = self.key() + CONTROLS
        self.create(key)
        self.sent(send(self.a, key, Ringside_Delay="1h"))
        for value in (f"tea\nforged {CONTROLS}".encode(), b"\xff\x9b\x1b[2J"):
            self.assertEqual(state(self.a, key, "PUT", value).status, 204)
            lines = self.ringside("inspect", key).split("\n")
            self.assertEqual([line for line in lines if not line.isprintable() or line.startswith("forged")], [])


class InspectOnServer(Inspect, SharedMembersOnServer):
    pass
