"""The table of `scripts/dev interop apps` as tests, one for each server."""
import json
import re
import subprocess
import sys
import unittest

import pytest

import mixed
import namespaces
from processes import die_with_parent
from support import BINARY

SUITE = mixed.peers.HERE / "app_servers" / "suite.py"
sys.path.append(str(SUITE.parent))
import suite  # noqa: E402

pytestmark = pytest.mark.early


class AppServers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """All servers at once, since they mostly wait."""
        namespaces.need()
        done = subprocess.run([sys.executable, SUITE, "--binary", BINARY, "--json"], capture_output=True, text=True,
                              check=False, stdin=subprocess.DEVNULL, preexec_fn=die_with_parent)
        if done.returncode != 0:
            raise RuntimeError(f"the suite gave up: {done.stderr}")
        cls.outcomes = json.loads(done.stdout)

    def check(self, server):
        if lacking := suite.missing(server):
            self.skipTest(f"this machine lacks {lacking}")
        outcome = self.outcomes[server.name]
        lost = {way: len(result["failures"]) for way, result in outcome.items()}
        self.assertFalse(suite.worse(outcome), f"requests lost: {lost}\n" + "\n".join(suite.explain(server.name, outcome)))


def add_test(server):
    name = re.sub(r"\W+", "_", server.name).strip("_").lower()
    setattr(AppServers, f"test_{name}_loses_no_more_requests_behind_ringside", lambda self: self.check(server))


for row in suite.SERVERS:
    add_test(row)
