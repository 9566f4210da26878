"""The command of config/compose/host-app.yaml, with the README's app under its reloader.

Two network namespaces stand in for the container and the host, so this needs no container engine, and doesn't test one.
"""
import shlex
import signal
import sys

import pytest

from shared import BINARY, CONFIG, ROOT, Process, TempFolderTest, clean_environment, run, wait_until, yaml

sys.path += [str(ROOT / "tests" / "scenarios"), str(ROOT / "tests" / "docs")]
import documents  # noqa: E402
import network  # noqa: E402

pytestmark = pytest.mark.release_only
CONTAINER, HOST = 0, 1


class HostApp(TempFolderTest):
    def start(self, name, index, *command, **options):
        process = Process(name, self.network.hosts[index].enter(*command), self.folder / f"{name}.log", cwd=self.folder, **options)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill, signal.SIGTERM)
        return process

    def curl(self, path, *options):
        """Asks from the host, as through a published port."""
        return run(*self.network.hosts[HOST].enter("curl", "--silent", "--connect-to", f"::{self.network.address(CONTAINER)}:",
                                                   f"localhost:7600{path}", *options))[1]

    def add(self, item):
        return self.curl(f"/cart/{item}", "-X", "POST", "-H", "Ringside-Key: user:eve")

    def test_the_state_outlasts_a_reload_of_the_app(self):
        if why := network.unavailable():
            self.skipTest(f"no network namespaces: {why}")
        if not documents.is_installed("fastapi"):
            self.skipTest("fastapi is not installed")
        self.network = self.enterContext(network.Network(2))
        service = yaml.safe_load((CONFIG / "compose" / "host-app.yaml").read_text(encoding="utf-8"))["services"]["ringside"]
        name_of_host = service["extra_hosts"][0].removesuffix(":host-gateway")
        (self.folder / "hosts").write_text(f"{self.network.address(HOST)} {name_of_host}\n", encoding="ascii")
        (source,) = [block.text for block in documents.blocks("README.md") if block.name == "app.py"]
        (self.folder / "app.py").write_text(source, encoding="utf-8")

        daemon = self.start("ringside", CONTAINER, "unshare", "--mount", "sh", "-ec", 'mount --bind hosts /etc/hosts; exec "$@"', "-",
                            BINARY, *shlex.split(service["command"].replace("/srv/state", str(self.folder))), env=clean_environment())
        app = self.start("app", HOST, "uvicorn", "app:app", "--host", "0.0.0.0", "--port", "8000", "--reload",
                         env=documents.reader_environment() | {"PYTHONDONTWRITEBYTECODE": "1"})
        wait_until(lambda: self.curl("/v1/readyz", "--write-out", "%{http_code}") == "204", 60, "ringside is ready", [daemon, app])
        self.assertEqual(self.add("tea"), '["tea"]')
        self.assertIn("<title>", self.curl("/ui"))

        (self.folder / "app.py").write_text(source.replace("[item]", "[item.upper()]"), encoding="utf-8")
        wait_until(lambda: "Finished server process" in app.log(), 60, "the old code has stopped", [daemon, app])
        self.assertEqual(self.add("milk"), '["tea","MILK"]')
