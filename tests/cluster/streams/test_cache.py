"""How much memory a member keeps after large appends."""
import pytest

from store_case import FileTest, ServerTest
from store.test_cache import FILE_BUFFERS_MIB, POSTGRES_BUFFERS_MIB, MemorySteps

pytestmark = pytest.mark.keyed


class Memory(MemorySteps):
    def test_memory_returns_after_large_appends(self):
        self.assert_memory_returns("/v1/stream/k{}/log", 200_000, 128, ["PUT", "GET"])


class InFile(Memory, FileTest):
    BUFFERS_MIB = FILE_BUFFERS_MIB


class InPostgres(Memory, ServerTest):
    BUFFERS_MIB = POSTGRES_BUFFERS_MIB
