"""Readers of a stream that take nothing from their HTTP/2 connection."""
import pytest

from support import metric
from worker.test_slow_clients import KIB, SlowClients, http2_head, http2_start

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]


class Memory(SlowClients):
    @pytest.mark.release_only
    def test_what_waits_at_the_connection_counts_towards_the_memory_of_readers(self):
        self.start("--state-store", f"file:{self.folder}/state.db")
        stream = "/v1/stream/a/log"
        self.assertEqual(self.entry.get(stream, method="PUT", body=b"x" * 230 * KIB, headers={"Content-Type": "text/plain"}).status, 201)
        requests = b"".join(http2_head(2 * i + 1, "GET", "/k/a/stream?offset=-1&live=sse", True) for i in range(25))
        for count in range(1, 49):  # each holds 5.6 MiB
            self.connect(http2_start(0) + requests)
            self.wait_for_heads(25 * count)
        self.wait(lambda: self.entry.get(stream).status == 200 and metric(self.entry, "ringside_stream_slow_readers_total") > 0,
                  "readers are disconnected")
