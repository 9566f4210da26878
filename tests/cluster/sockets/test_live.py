"""Live broadcasts: output that is sent at once, to the sockets of any key, but only while the caller's turn is running."""
import pytest

from senders import Hold, call, cancel, outcome, respond
from socket_case import SharedRooms

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]

ABORTED = (409, "turn_aborted")


def live(request, path, body=b"late", method="POST", **headers):
    return call(request.host, method, f"/v1/sockets/{path}", body, **{"Ringside_Live": "true", **request.chain, **headers})


class Live(SharedRooms):
    def test_output_arrives_during_the_turn_of_any_key_and_stops_when_it_ends(self):
        client = self.connect(self.room())
        for sender in (client.key, self.key(self.a), self.key(self.b)):
            requests = []

            def speak(request):
                requests.append(request)
                for path, text in ((f"{client.key}?except={client.id}", b"skipped"), (client.key, b"all"), (f"{client.key}/{client.id}", b"one")):
                    self.assertEqual(live(request, path, text).status, 204)
                client.expect("all", "one")
                self.assertEqual(outcome(live(request, f"{client.key}/{'0' * 32}")), (404, "not_found"))

            self.assertEqual(self.turn(sender, speak).status, 200)
            for path in (client.key, f"{client.key}/{client.id}"):
                self.assertEqual(outcome(live(requests[0], path)), ABORTED)
            client.echo()

    def test_output_stops_when_its_job_is_cancelled(self):
        client, owner, hold = self.connect(self.room()), self.key(self.a), Hold(self, after=respond())
        (job,) = self.send_from(owner, self.key(self.b, hold), b"run")
        request = hold.arrived()
        self.assertEqual(live(request, client.key, b"token").status, 204)
        client.expect("token")
        self.assertLess(cancel(self.a, owner, job).status, 300)
        self.assertTrue(request.is_closed())
        self.assertEqual(outcome(live(request, client.key)), ABORTED)
        client.echo()

    def test_a_malformed_live_call_sends_nothing(self):
        def misuse(request):
            for answer in (call(self.a, "POST", f"/v1/sockets/{client.key}", b"no chain", Ringside_Live="true"),
                           live(request, client.key, Ringside_Live="yes"), live(request, client.key, None, "DELETE")):
                self.assertEqual(outcome(answer), (400, "bad_request"))

        client = self.connect(self.room())
        self.assertEqual(self.turn(self.key(self.a), misuse).status, 200)
        client.echo()
