"""Items, calls, steps and live output in the library for JavaScript. The assertions are in libraries/*.test.mjs."""
import shutil

import mixed  # noqa: F401 (finds `support`)
import test_libraries as libraries
from support import ClusterTest, clean_environment, free_port
from processes import Process


class JavaScriptLibrary(libraries.JavaScript, ClusterTest):
    @classmethod
    def install(cls):
        super().install()
        for name in ("items.mjs", "fakes.test.mjs", "connection.test.mjs", "daemon.test.mjs", "types.mts"):
            shutil.copy(libraries.APPS / name, cls.home)

    def test_the_fakes_behave_like_ringside(self):
        self.shell("node fakes.test.mjs")

    def test_the_http_client_copes_with_any_response(self):
        self.shell("timeout 120 node connection.test.mjs")

    def test_the_types_accept_only_correct_calls(self):
        self.shell("node node_modules/typescript/bin/tsc --noEmit --strict --module nodenext --types node types.mts")

    def test_handlers_work_with_the_daemon(self):
        port, ingress = free_port(), free_port()
        host = self.cluster.add("a", app_address=f"127.0.0.1:{port}", flags=[
            "--state-store", f"file:{self.folder}/state.db", "--workers", "1", "--listen-ingress", f"127.0.0.1:{ingress}",
            "--routes", '[{match: "/run/*", key: "{query:key}", socket: true}]'])
        host.daemon = Process("ringside", host.agent_command(), self.folder / "ringside.log", env=clean_environment())
        self.shell(f"PORT={port} API=http://{host.api_address} INGRESS=http://127.0.0.1:{ingress} timeout 120 node daemon.test.mjs")
