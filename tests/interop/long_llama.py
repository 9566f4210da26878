"""The recipe for model servers, with the `openai` client and three llama-server: `scripts/dev nightly model-servers`.

llama.cpp comes from conda-forge, and takes 1 GB in ~/.cache/ringside. The model has random weights, and is written by the test.
"""
import json
import os
import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))
import conda  # noqa: E402
import conversations  # noqa: E402
import peers  # noqa: E402
from processes import Process, accepts  # noqa: E402
from support import fetch, free_port, wait_until  # noqa: E402

LLAMA = "llama.cpp ==9222 cpu_*"


class LlamaServers(conversations.Comparison):
    def setUp(self):
        super().setUp()
        self.program, self.packages = conda.programs("llama.cpp", [LLAMA]) / "llama-server", peers.need("frameworks/llama")
        self.servers, self.model = [], self.folder / "tiny.gguf"
        self.addCleanup(self.stop_servers)
        self.python("model.py", self.model)

    def python(self, program, argument):
        done = subprocess.run([sys.executable, HERE / "llama" / program, argument], capture_output=True, text=True, timeout=600,
                              check=False, env={**os.environ, "PYTHONPATH": str(self.packages), "no_proxy": "*"})
        self.assertEqual(done.returncode, 0, "\n".join([done.stderr, *(server.tail() for server in self.servers)]))
        return done.stdout

    def stop_servers(self):
        for server in self.servers:
            server.stop()

    def start_servers(self):
        """The slots and the cache have their default settings."""
        self.stop_servers()
        ports = [free_port() for _ in range(3)]
        self.servers = [Process(f"llama-server {port}", [self.program, "--model", self.model, "--port", port, "--threads", 1,
                                                         "--ctx-size", 16384], self.folder / f"llama-{port}.log") for port in ports]
        wait_until(lambda: all(accepts(port) and fetch(port, "/health").status == 200 for port in ports), 120, "the model is loaded",
                   self.servers)
        return ports

    def play(self, *arguments):
        return json.loads(self.python("client.py", json.dumps(arguments)))

    def test_a_key_from_the_body_finds_as_much_in_the_cache_as_an_id_in_a_header(self):
        homes = self.compare()
        # These figures depend on timing, so they are only printed. No request may fail.
        routes = conversations.routes_of_the_guide()
        for name, text in (("the route of the guide", routes), ("the same without spill", routes.replace("spill: true", "spill: false"))):
            answers = self.play(self.behind_ringside(text), (), None, True)
            at_home = sum(hosts.count(home) for hosts, home in zip(conversations.hosts_of(answers), homes))
            print(f"all conversations at once, {name}: {conversations.share(answers):.1%} from the cache, "
                  f"{at_home} of {conversations.COUNT * conversations.TURNS} requests at the owner")
        answers = self.play(self.start_servers(), (), None, True)
        print(f"all conversations at once, round robin: {conversations.share(answers):.1%} from the cache")
