"""The errors of Ringside-Effects, for sends, appends and broadcasts."""
import pytest

from followers import StreamSteps
from senders import SharedMembers, outcome, send
from keys.test_effects import REFUSED, effects

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Effects(StreamSteps, SharedMembers):
    def test_an_error_names_the_json_field_and_no_header(self):
        key, long = self.key(self.b), "x" * 300
        self.create(key, name="s", Stream_TTL="3600")
        self.assertEqual(self.turn(key, effects({"append": "ordered", "text": "1", "seq": "b"})).status, 200)
        message, entry = {"send": "k"}, {"append": "new", "text": "1"}
        cases = [(message, field, value) for field, values in {
            "type": [""], "name": ["alarm", ""], "delay": ["soon", "P1M", "200y", 5, ""], "every": ["often", "1ms", 5, ""], "cron": ["never", ""],
            "timeout": ["soon", "-1s"], "max_attempts": [0, "many", ""], "on_dead": ["a b", "/alarm", ""]}.items() for value in values]
        cases += [(entry, field, value) for field, values in {
            "type": ["", "a/\xe4"], "seq": [long], "ttl": ["soon", ""], "expires_at": ["soon"], "retention": [5]}.items() for value in values]
        cases += [({**message, "every": "1h"}, "cron", "0 2 * * *"), ({**entry, "ttl": "1h"}, "expires_at", "2040-01-01T00:00:00Z"),
                  ({"append": "ordered", "text": "1"}, "seq", "a"), ({"append": "s", "text": "1"}, "type", "a/b"), ({"append": "new"}, "json", []),
                  ({"broadcast": True, "text": "1"}, "except", "nobody")]
        for effect, field, value in cases:
            with self.subTest(field=field, value=value):
                answer = self.turn(key, effects({"cancel": "none", "if_exists": True}, {**effect, field: value}))
                self.assertEqual(outcome(answer), REFUSED)
                self.assertRegex(answer.json()["detail"], rf"effect 2 .*\b{field}\b")
                self.assertNotRegex(answer.json()["detail"], "Ringside-(?!Effects)|Stream-|Content-Type")
        self.assertIn("Ringside-Every", send(self.a, key, Ringside_Every="often").json()["detail"])
