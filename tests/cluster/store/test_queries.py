"""The statements for PostgreSQL in config/guide/how-to/stored-state.md, on the store of a running member."""
import json
import random
import re

import pytest

from keyed import WAIT_SECONDS
from store_case import ServerTest
from support import ROOT

pytestmark = pytest.mark.keyed

PAID = b'{"status": "paid"}'


class Queries(ServerTest):
    def test_the_index_finds_living_values_and_rejects_no_value(self):
        page = (ROOT / "config" / "guide" / "how-to" / "stored-state.md").read_text(encoding="utf-8")
        definitions, query = re.findall(r"^```text\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
        host = self.start_alone()
        for statement in definitions.split("\n\n"):  # CONCURRENTLY cannot share a transaction
            self.execute(statement)

        def put(key, value, ttl="0"):
            headers = {"Ringside-State-TTL": ttl}
            self.wait(lambda: host.get(f"/v1/state/{key}", method="PUT", body=value, headers=headers, timeout=WAIT_SECONDS).status == 204,
                      f"{key} is stored")

        put("order:paid", PAID)
        put("order:expired", PAID, ttl="100ms")
        put("invoice:paid", PAID)
        put("order:shipped", b'{"status": "shipped"}')
        put("order:text", b"no JSON")
        put("order:bytes", b"\xff\x00")
        put("order:deep", b"[" * 200_000)
        put("order:long", json.dumps({"status": random.Random(1).randbytes(8000).hex()}).encode())

        self.wait(lambda: self.select(query) == "order:paid", "the query finds only the paid order")
        self.assertIn("orders_by_status", self.select(f"SET enable_seqscan = off; EXPLAIN {query}"))
