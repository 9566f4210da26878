"""The names that ringside 1.0.0 has given to users remain (config/guide/reference/compatibility.md)."""
import pytest

from sockets.releases import FIXTURES, ReleaseTest, public_names

pytestmark = pytest.mark.dapr  # the list includes its options


class Names(ReleaseTest):
    def test_no_option_command_flag_call_header_error_or_metric_has_vanished(self):
        self.restart(self.member("a"))
        promised = set((FIXTURES / "names.txt").read_text(encoding="ascii").splitlines())
        self.assertEqual(sorted(promised - public_names(self.a)), [])
