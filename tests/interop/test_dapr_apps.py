"""The same actor, written with four of Dapr's SDKs and unchanged, on a ringside instead of Dapr (tests/interop/dapr).

RINGSIDE_DAPR_SDKS: those that are tried, by default go,python; all: js and java, too. Their packages come from the registries of their
languages, into ~/.cache/ringside, on the first run.
"""
import concurrent.futures
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import time

import pytest

import mixed  # noqa: F401 (finds the modules of the cluster tests)
from support import ROOT, ClusterTest, free_port, wait_until

pytestmark = pytest.mark.dapr

SOURCES = ROOT / "tests" / "interop" / "dapr"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "ringside" / "dapr"
CHOSEN = os.environ.get("RINGSIDE_DAPR_SDKS", "go,python")
APPS = {  # how a user installs it, and the command that runs it
    "go": ("go build -o counter .", ["./counter"]),
    "python": ("python3 -m venv v && v/bin/pip -q install -r requirements.txt", ["v/bin/python", "counter.py"]),
    "js": ("npm ci --silent --ignore-scripts --no-audit --no-fund", ["node", "counter.js"]),
    "java": ("mvn -q -B package", ["java", "-XX:TieredStopAtLevel=1", "-jar", "target/counter.jar"]),
}


class Client:
    """A program that calls actors with the SDK: a line for each call."""

    def __init__(self, test, command, **options):
        self.process = subprocess.Popen(command + ["client"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.stdout.close)
        test.addCleanup(self.process.stdin.close)

    def ask(self, *words):
        self.process.stdin.write(" ".join(map(str, words)) + "\n")
        self.process.stdin.flush()
        for line in self.process.stdout:
            if line.startswith("{"):
                return json.loads(line)
        raise AssertionError("the client has ended")

    def call(self, *words):
        answer = self.ask(*words)
        if "error" in answer:
            raise AssertionError(f"{words}: {answer['error']}")
        return answer["result"]


class DaprApps(ClusterTest):
    def install(self, language):
        """Returns the folder of the app, with its packages."""
        source, target = SOURCES / language, CACHE / language
        files = sorted(file for file in source.rglob("*") if file.is_file())
        stamp = hashlib.sha256(b"\0".join(file.read_bytes() for file in files)).hexdigest()
        done = target / "installed"
        if done.exists() and done.read_text(encoding="ascii") == stamp:
            return target
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
        setup = subprocess.run(APPS[language][0], shell=True, cwd=target, capture_output=True, text=True, timeout=600, check=False)
        if setup.returncode != 0:
            self.skipTest(f"Dapr's SDK for {language} cannot be installed: {(setup.stderr or setup.stdout).strip()[-300:]}")
        done.write_text(stamp, encoding="ascii")
        return target

    def check(self, language):
        if CHOSEN != "all" and language not in CHOSEN.split(","):
            self.skipTest(f"RINGSIDE_DAPR_SDKS does not name {language}")
        command = APPS[language][1]
        if not shutil.which(APPS[language][0].split()[0]):
            self.skipTest(f"{APPS[language][0].split()[0]} is not installed")
        folder = self.install(language)
        sidecar = free_port()
        shell = f"cd {folder}; export APP_PORT=$2 DAPR_HTTP_PORT={sidecar} DAPR_GRPC_PORT={sidecar}; exec {' '.join(command)} serve"
        host = self.cluster.add("a", app_command=["sh", "-c", shell, "sh"], flags=[
            "--listen-dapr", f"127.0.0.1:{sidecar}", "--state-store", f"file:{self.folder}/state.db", "--workers", "2"])
        host.start_daemon()  # first: some SDKs wait for it before they listen
        wait_until(lambda: host.answers("/v1/livez"), 15, "ringside answers", [host.daemon])
        host.start_app()
        self.cluster.wait_ready(host)
        environment = {**os.environ, "DAPR_HTTP_PORT": str(sidecar), "DAPR_GRPC_PORT": str(sidecar)}
        clients = [Client(self, command, cwd=folder, env=environment) for _ in range(3)]
        self.use(host, clients)

    def use(self, host, clients):
        call = clients[0].call
        wait_until(lambda: clients[0].ask("Get", "a").get("result") == 0, 30, "the first call finds the actor", [host.daemon, host.app])
        self.assertEqual([call("Increment", "a", 5), call("Increment", "a", 2), call("Get", "a")], [5, 7, 7])
        self.assertEqual([call("Relay", "a", "b"), call("Get", "b")], [1, 1], "an actor calls another one")
        self.assertIn("error", clients[0].ask("Fail", "a"))
        self.assertEqual(call("Get", "a"), 7)
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            list(pool.map(lambda client: [client.call("Increment", "c", 1) for _ in range(10)], clients))
        self.assertEqual(call("Get", "c"), 30, "calls of several clients at once")

        call("Remind", "a", 300)
        call("Tick", "a", 300)
        wait_until(lambda: min(call("Seen", "a")["reminded"], call("Seen", "a")["ticks"]) >= 3, 20, "reminder and timer call",
                   [host.daemon])
        self.assertEqual(call("Seen", "a")["note"], {"note": "hello"})
        call("Stop", "a")
        time.sleep(0.5)  # for one that is in flight
        before = call("Seen", "a")
        time.sleep(1)
        self.assertEqual(call("Seen", "a"), before, "they stop when told")

        call("Remind", "b", 500)
        host.app.stop()
        host.start_app()
        wait_until(lambda: clients[0].ask("Get", "a").get("result") == 7, 30, "a new process finds the state", [host.daemon, host.app])
        reminded = call("Seen", "b")["reminded"]
        wait_until(lambda: call("Seen", "b")["reminded"] > reminded + 1, 20, "its reminders go on", [host.daemon])
        call("Stop", "b")

    def test_go(self):
        self.check("go")

    def test_python(self):
        self.check("python")

    def test_js(self):
        self.check("js")

    def test_java(self):
        self.check("java")
