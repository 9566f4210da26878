"""The tables of streams on Citus. RINGSIDE_CITUS names the installation (scripts/lib/citus.py)."""
import pytest

from keyed import WAIT_SECONDS
from support import run
from citus import MISSING, installation
from store.test_citus import OnCitus

pytestmark = [pytest.mark.keyed, pytest.mark.skipif(not installation(), reason=MISSING)]


class Distribution(OnCitus):
    def test_a_restore_creates_no_table_beside_distributed_ones(self):
        backup = f"file:{self.folder}/backup.db"
        self.start(self.database.store(), "a")
        self.stop()
        self.assertEqual(run("state", "copy", self.database.store(), backup, timeout=WAIT_SECONDS)[0], 0)
        self.database.sql("DROP TABLE ringside_chunks")
        code, _, said = run("state", "copy", backup, self.database.store(), "--replace", timeout=WAIT_SECONDS)
        self.assertEqual((code, "drop all tables" in said), (1, True), said)
