"""Apps that redirect, requested by the path form: the client's next request reaches the app again, with the same key."""
import sys
import urllib.request

import pytest

from support import ROOT, ClusterTest, route

pytestmark = pytest.mark.data_plane
REDIRECTING = [sys.executable, ROOT / "tests" / "apps" / "redirecting.py"]


class Redirects(ClusterTest):
    def test_a_redirect_keeps_the_key_at_the_owner_and_one_hop_away(self):
        hosts = [self.cluster.add(name, app_command=REDIRECTING) for name in "ab"]
        self.cluster.start()
        self.cluster.wait_agreed()
        for owner in hosts:
            key = next(key for key in (f"user:{i}" for i in range(1000)) if hosts[0].owner(key) == owner.name)
            for kind in ("path", "absolute", "relative", "scheme-relative", "own-address"):
                with self.subTest(owner=owner.name, kind=kind):
                    url = f"http://localhost:{hosts[0].api_port}{route(key, '/' + kind)}"
                    with urllib.request.urlopen(url, timeout=10) as answer:
                        self.assertEqual(answer.read().decode(), f"{owner.name} /items/ {key}")
