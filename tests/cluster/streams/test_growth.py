"""A store that has run for months: a backlog of expired streams."""
import pytest

from store_case import FileTest, ServerTest
from store.test_growth import NUMBERS

pytestmark = pytest.mark.keyed


class Backlog:
    def test_expired_streams_go_with_their_chunks(self):
        host = self.start_alone()
        host.daemon.kill()
        host.daemon.wait()
        self.execute(f"""INSERT INTO ringside_streams (key, slice, name, version, type, length, closed, lifetime, expires)
                         {NUMBERS} SELECT 'k' || i, 0, '', 1, '', 3, 0, 1, 2 FROM s WHERE i <= 2500;
                         INSERT INTO ringside_chunks SELECT key, slice, '0000000000000001', 0, 'abc' FROM ringside_streams""")
        host.start_daemon()
        self.wait(lambda: self.select("SELECT count(*) FROM ringside_streams") == "0", "the streams are gone")
        self.assertEqual(self.select("SELECT count(*) FROM ringside_chunks"), "0")


class InFile(Backlog, FileTest):
    pass


class InPostgres(Backlog, ServerTest):
    pass
