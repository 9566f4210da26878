"""What `scripts/dev interop frameworks` does, once for each of the frameworks that people use most."""
import subprocess
import unittest

import pytest

import mixed  # noqa: F401 (finds `support`)
import namespaces
from frameworks import suite
from processes import die_with_parent
from support import BINARY

pytestmark = pytest.mark.early


class Frameworks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        namespaces.need(network=True)

    def check(self, name):
        done = suite.run(name, BINARY, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, preexec_fn=die_with_parent)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_socket_io_chats_go_on_while_hosts_come_and_go(self):
        self.check("socketio")

    @pytest.mark.nightly
    def test_mcp_sessions_go_on_while_hosts_come_and_go(self):
        self.check("mcp")

    def test_mcp_without_sessions_keeps_a_book_its_questions_and_its_tasks_on_one_host(self):
        self.check("mcp_tasks")

    def test_colyseus_games_go_on_while_hosts_come_and_go(self):
        self.check("colyseus")

    @pytest.mark.nightly
    def test_yjs_documents_lose_nothing_while_hosts_come_and_go(self):
        self.check("yjs")

    @pytest.mark.release_only
    def test_tus_uploads_go_on_while_hosts_come_and_go(self):
        self.check("tus")
