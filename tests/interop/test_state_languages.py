"""The counter of tests/apps/counters in several languages, on the servers that people use for them. Its state is in ringside, so that the
count goes on after the app is killed."""
import shutil
import subprocess

import mixed  # noqa: F401 (finds the modules of the cluster tests)
from support import ROOT, ClusterTest, route

APPS = ROOT / "tests" / "apps" / "counters"
CGI = """server.document-root = "{folder}"
server.port = env.PORT
server.bind = "127.0.0.1"
server.modules = ("mod_cgi", "mod_alias")
alias.url = ("/" => "{folder}/counter.sh")
cgi.assign = (".sh" => "")
"""


class Languages(ClusterTest):
    def check(self, command):
        """`command`: a shell's, which finds the app's port in $PORT."""
        host = self.cluster.add("a", app_command=["sh", "-c", f"export PORT=$2; exec {command}", "sh"],
                                flags=["--state-store", f"file:{self.folder}/state.db", "--workers", "1"])
        self.cluster.start()
        self.assertEqual(self.count(host), [b"1\n", b"2\n"])
        host.app.stop()
        host.start_app()
        self.assertEqual(self.count(host), [b"3\n", b"4\n"])

    def count(self, host):
        return [host.get(route("cart"), method="POST").body for _ in range(2)]

    def need(self, *command):
        """Skips the test if this fails."""
        if not shutil.which(command[0]) or subprocess.run(command, capture_output=True, check=False).returncode != 0:
            self.skipTest(f"`{' '.join(map(str, command))}` does not work here")

    def test_python(self):
        self.check(f"python3 {APPS}/counter.py")

    def test_node(self):
        self.need("node", "--version")
        self.check(f"node {APPS}/counter.js")

    def test_go(self):
        self.need("go", "version")
        subprocess.run(["go", "build", "-o", self.folder / "counter", APPS / "counter.go"], check=True, timeout=300)
        self.check(f"{self.folder}/counter")

    def test_ruby(self):
        self.need("ruby", "-e", 'require "webrick"')
        self.check(f"ruby {APPS}/counter.rb")

    def test_php(self):
        self.need("php", "--version")
        self.check(f"php -S 127.0.0.1:$PORT {APPS}/counter.php")

    def test_a_shell_script_as_cgi(self):
        self.need("lighttpd", "-V")
        settings = self.folder / "lighttpd.conf"
        settings.write_text(CGI.format(folder=APPS), encoding="ascii")
        self.check(f"lighttpd -D -f {settings}")
