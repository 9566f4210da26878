"""The image and the Compose files on a real container engine: under load, while containers come, go, hang and lose their network.

RINGSIDE_ENGINE_REQUESTS: requests that clients send at least during each change (500). RINGSIDE_ENGINE_CUT: seconds without a network (5).
"""
import json
import os
import re
import sys
import time
import unittest

import pytest

from engine import Engine, Load, Project
from shared import CONFIG, ROOT, Process, wait_until

sys.path[:0] = [str(ROOT / "scripts" / "lib"), str(ROOT / "tests" / "docs"), str(ROOT / "tests" / "interop")]
import peers  # noqa: E402
from documents import blocks  # noqa: E402
from postgres import Postgres, programs  # noqa: E402

pytestmark = [pytest.mark.early, pytest.mark.release_only]
MIB = 1024 * 1024
RATE = 500
REQUESTS = int(os.environ.get("RINGSIDE_ENGINE_REQUESTS", 500))
CUT = float(os.environ.get("RINGSIDE_ENGINE_CUT", 5))
OFTEN = {"healthcheck": {"interval": "1s"}}
TWO = {"services": {"ring-a": OFTEN, "ring-b": OFTEN}}
SCALE = {"networks": {"default": {"ipam": {"config": [{"subnet": "10.76.0.0/24"}]}}},  # so that tests can choose addresses
         "services": {"app": OFTEN, "gateway": OFTEN}}


def setUpModule():
    global engine
    engine = Engine()
    unittest.addModuleCleanup(engine.stop)


class EngineTest(unittest.TestCase):
    def up(self, name, override=None):
        self.project = Project(engine, name, override)
        self.addCleanup(self.project.down)
        self.project.up()

    def get(self, address, *arguments):
        """Status and body, as a client on this machine gets them."""
        code, out = engine.run("curl", "-sS", "-w", "\n%{http_code}", address, *arguments)
        self.assertEqual(code, 0, out)
        body, _, status = out.rpartition("\n")
        return int(status), body

    def cart(self, key, *arguments):
        status, body = self.get("localhost:8080/cart", "-H", f"Ringside-Key: {key}", *arguments)
        self.assertEqual(status, 200, body)
        return json.loads(body)

    def wait_members(self, service, count, seconds=20):
        wait_until(lambda: sum(member.get("app") == "up" for member in self.project.members(service).values()) == count, seconds,
                   f"{service} sees {count} members with an app", [engine.process])


class Image(EngineTest):
    def start(self, *words):
        container = engine.must("docker", "run", "--detach", *words)
        self.addCleanup(engine.must, "docker", "rm", "--force", container)
        return container

    def wait_ready(self, container):
        code, out = engine.run("docker", "exec", container, "ringside", "wait")
        self.assertEqual(code, 0, out + engine.run("docker", "logs", container)[1])

    def test_it_is_small_and_has_no_shell(self):
        self.assertLess(int(engine.must("docker", "image", "inspect", "--format={{.Size}}", "ringside")), 35e6)
        code, out = engine.run("docker", "run", "--rm", "--entrypoint=sh", "ringside")
        self.assertEqual(code, 127, out)

    def test_any_user_can_run_it_in_little_memory_and_it_stops_at_once(self):
        container = self.start("--user=1234", "--read-only", "--cap-drop=ALL", "ringside")
        self.wait_ready(container)
        used, unit = re.match(r"([\d.]+)(\w+)", engine.must("docker", "stats", "--no-stream", "--format={{.MemUsage}}", container)).groups()
        self.assertEqual(unit, "MiB")
        self.assertLess(float(used), 8)
        # A daemon that waits for app.grace or for a timeout of the drain (5 s or more) is killed, and has another exit code.
        engine.must("docker", "stop", "--time=4", container)
        self.assertEqual(engine.inspect(container, ".State.ExitCode"), "0")

    def test_a_cpu_limit_counts_for_the_number_of_workers(self):
        container = self.start("--cpus=0.5", "ringside")
        self.wait_ready(container)
        self.assertIn(" workers=1 ", engine.must("docker", "logs", container))

    def test_a_key_file_of_another_user_is_refused_with_a_remedy(self):
        key = engine.folder / "key"
        key.write_text("0" * 64, encoding="ascii")
        key.chmod(0o600)
        container = self.start(f"--volume={key}:/key:ro", "ringside", "agent", "--cluster-key-file", "/key")
        self.assertNotEqual(engine.must("docker", "wait", container), "0")
        self.assertIn("run ringside as user 0, or let user 7600 read the file", engine.must("docker", "logs", container))

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_it_keeps_state_in_postgresql(self):
        with Postgres(fsync=False) as server:
            server.folder.chmod(0o755)
            passwords = server.folder / "passwords"
            passwords.write_text(f"*:*:*:*:{server.password}\n", encoding="ascii")
            passwords.chmod(0o600)
            os.chown(passwords, 7600, 7600)
            store = f"postgres://ringside@/postgres?host={server.folder}&port={server.port}&passfile={passwords}"
            container = self.start(f"--volume={server.folder}:{server.folder}", "ringside", "run", "--state-store", store, "--",
                                   "ringside", "echo")
            self.wait_ready(container)
            engine.must("docker", "exec", container, "ringside", "state", "set", "user:42", "three items")
            self.assertEqual(engine.must("docker", "exec", container, "ringside", "state", "get", "user:42"), "three items")


class Files(EngineTest):
    """Each file starts, and the same key always reaches the same app."""

    def check_two_apps(self, service):
        """Asks this ringside for some keys, twice."""
        self.wait_members(service, 2)
        first, second = ([self.call(service, f"user:{number}") for number in range(8)] for _ in range(2))
        self.assertEqual((len(set(first)), first), (2, second))

    def check_state(self, service, apps=2):
        """A repeated request, an alarm, a call that comes back to its key, and a question to all apps."""
        def ringside(*words):
            code, out = self.project.ask(service, "ringside", *words)
            self.assertEqual(code, 0, out)
            return out

        for _ in range(2):
            self.assertIn('"count": 1', ringside("call", "order:1", "/later", "-X", "POST", "-H", "Idempotency-Key: once"))
        wait_until(lambda: ringside("state", "get", "order:1") == "2", 20, "the alarm has counted", [engine.process])
        self.assertIn('"key": "order:1"', ringside("call", "order:1", "/ask/order:1"))
        self.assertIn(f"{apps}/{apps}", ringside("ask", "--", "GET", "/cart"))

    def call(self, service, key):
        """The app that has answered."""
        code, out = self.project.ask(service, "ringside", "call", key, "/cart")
        self.assertEqual(code, 0, out)
        return re.search(r'"app": "([^"]+)"', out)[1]

    @pytest.mark.nightly
    def test_pairs_apps_start_after_their_ringside_and_call_each_other_through_it(self):
        self.up("pairs", TWO)
        self.check_two_apps("ring-a")
        self.check_state("ring-a")
        self.assertIn(self.cart("user:1")["app"], ("app-a", "app-b"))
        ask = "import urllib.request as r; print(r.urlopen('http://localhost:5000/ask/user:1').status)"
        self.assertEqual(self.project.ask("app-b", "python3", "-c", ask), (0, "200"))
        app, = self.project.containers("app-a")
        self.project.compose("stop", "app-a")
        self.assertIn(engine.inspect(app, ".State.ExitCode"), ("0", "143"), "the app ends with SIGTERM, and is not killed (137)")

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    @pytest.mark.nightly
    def test_postgres_the_members_log_in_with_the_password_that_was_made(self):
        """The engine reaches no registry, so this machine's server stands in for the image, with the same variables."""
        engine.must("docker", "tag", "debian:12-slim", "postgres:15")
        start = ("initdb -N -D /tmp/data -A scram-sha-256 -U $$POSTGRES_USER --pwfile $$POSTGRES_PASSWORD_FILE\n"
                 "echo CREATE DATABASE $$POSTGRES_DB | postgres --single -D /tmp/data postgres\n"
                 "echo host all all all scram-sha-256 >> /tmp/data/pg_hba.conf\n"
                 "exec postgres -D /tmp/data -h '*' -k /tmp")
        self.up("postgres", {"services": {"app": OFTEN, "gateway": OFTEN, "db": {
            "user": "nobody", "entrypoint": ["sh", "-ec", start], "volumes": ["/usr:/usr:ro", "/etc/alternatives:/etc/alternatives:ro"],
            "environment": {"PATH": f"{programs()}:/usr/bin"}}}})
        self.project.scale(app=2)
        self.check_two_apps("gateway")
        self.check_state("app")
        self.assertIn(" is reachable and runs version ", engine.must(
            "docker", "exec", self.project.containers("app")[0], "ringside", "state", "check", "postgres://shop@db/shop?passfile=/run/keys/passfile"))

    @pytest.mark.nightly
    def test_socket_the_api_is_on_no_port(self):
        self.up("socket", TWO)
        self.check_two_apps("ring-b")
        self.check_state("ring-b")
        self.assertIn(self.cart("user:1")["app"], ("app-a", "app-b"))
        self.assertEqual(self.get("localhost:8080/v1/members")[0], 400)
        self.assertNotEqual(self.project.ask("ring-a", "ringside", "status", "--ready", "--addr", "127.0.0.1:7600")[0], 0)

    @pytest.mark.nightly
    def test_shared_network_app_and_ringside_are_replaced_one_by_one(self):
        self.up("shared-network", TWO)
        self.check_two_apps("ring-a")
        self.check_state("ring-a")
        for service in ("ring-a", "app-a"):
            self.project.up("--force-recreate", "--no-deps", service)
            self.check_two_apps("ring-a")
        crashed = self.project.containers("ring-a")
        engine.must("docker", "kill", *crashed)
        engine.must("docker", "start", *crashed)
        self.check_two_apps("ring-a")

    @pytest.mark.nightly
    def test_scale_with_two_networks_every_member_reaches_every_other(self):
        two = {"networks": ["front", "back"]}
        self.up("scale", {"networks": {"front": {}, "back": {}}, "services": {"app": OFTEN | two, "gateway": OFTEN | two}})
        self.project.scale(app=3)
        self.wait_members("gateway", 3)
        self.assertEqual(len({self.call(service, f"user:{number}") for service in ("gateway", "app") for number in range(20)}), 3)
        self.check_state("app", 3)

    @pytest.mark.nightly
    def test_ringpop_one_ringside_among_two_ringpop_nodes(self):
        image = engine.folder / "ringpop"
        image.mkdir()
        (image / "Dockerfile").write_text('FROM debian:12-slim\nWORKDIR /ringpop\nENTRYPOINT ["/node/bin/node", "--no-warnings", "app.js"]\n',
                                          encoding="ascii")
        engine.must("docker", "build", "--tag=ringside-demo-ringpop", image)
        node_folder = peers.old_node()[0].parent.parent
        node = {"volumes": ["/usr:/usr:ro", f"{node_folder}:/node:ro", f"{peers.need('npm').resolve()}:/ringpop:ro"]}
        self.up("ringpop", {"services": {"ringpop-1": node, "ringpop-2": node}})
        wait_until(lambda: len(self.project.members("ring")) == 3, 30, "three members", [engine.process])
        for number in range(20):
            code, out = self.project.ask("ring", "ringside", "call", f"user:{number}", "/cart")
            self.assertEqual(code, 0, out)


class Changes(EngineTest):
    """scale.yaml while clients send requests through its gateway."""

    @classmethod
    def setUpClass(cls):
        cls.project = Project(engine, "scale", SCALE)
        cls.addClassCleanup(cls.project.down)
        cls.project.up()

    def start(self, apps):
        self.project.scale(app=apps)
        self.wait_members("gateway", apps)
        self.load = Load(self.project, "gateway:8080", RATE)
        self.addCleanup(engine.run, "docker", "rm", "--force", self.load.container)

    def end(self, seconds=10):
        """Every key had an answer within this time. The guide promises about 7 s for a silent host; the rest is margin."""
        report = self.load.stop()
        if "RINGSIDE_ENGINE_REQUESTS" in os.environ:
            print(report, file=sys.stderr)
        self.assertLess(report["longest"], seconds, report)
        return report

    def test_scaling_a_restart_and_a_rolling_update_cost_no_request_and_no_socket(self):
        self.start(5)
        reader = Process("curl", ["nsenter", f"--net=/proc/{engine.init}/ns/net", "curl", "-sSN", "localhost:8080/rooms/tea",
                                  "-H", "Accept: text/event-stream"], engine.folder / "reader.log", env=engine.environment)
        self.addCleanup(reader.stop)
        wait_until(lambda: "room:tea" in reader.log(), 60, "the socket is open", [reader])
        for apps in (2, 6):
            self.project.scale(app=apps)
            self.wait_members("gateway", apps)
            self.load.go_on(REQUESTS)
        engine.must("docker", "restart", self.project.containers("app")[0])
        self.load.go_on(REQUESTS)
        old = self.project.containers("app")
        engine.must(CONFIG / "compose" / "rolling-update", *self.project.options, "app")
        self.assertEqual((len(self.project.containers("app")), set(old) & set(self.project.containers("app"))), (6, set()))
        count = json.loads(self.get("localhost:8080/rooms/tea", "-X", "POST")[1])["count"]
        wait_until(lambda: re.search(rf"(?m)^data: ?{count}$", reader.log()), 60, "the socket gets the broadcast", [reader])
        self.load.go_on(REQUESTS)
        self.assertEqual(self.end()["failed"], {})

    @pytest.mark.nightly
    def test_an_update_that_does_not_get_healthy_leaves_the_old_containers(self):
        self.start(2)
        old = self.project.containers("app")
        broken = Project(engine, "scale", {**SCALE, "services": {"app": {"command": "run -- false"}}})
        code, out = engine.run(CONFIG / "compose" / "rolling-update", "-t", "3", *broken.options, "app")
        self.assertEqual(code, 1, out)
        self.assertIn("the old ones go on", out)
        self.assertEqual(self.project.containers("app"), old)
        self.assertEqual(self.end()["failed"], {})

    @pytest.mark.nightly
    def test_an_update_of_all_at_once_refuses_connections_and_no_request(self):
        self.start(4)
        self.project.up("--force-recreate", "--scale", "app=4")
        self.load.go_on(REQUESTS)
        self.assertEqual(self.end(30)["examples"], {})  # of responses with an error

    def test_killed_and_paused_containers_lose_their_keys_and_no_get(self):
        self.start(4)
        killed, paused, *_ = self.project.containers("app")
        engine.must("docker", "kill", killed)
        self.wait_members("gateway", 3)
        self.load.go_on(REQUESTS)
        engine.must("docker", "pause", paused)
        self.wait_members("gateway", 2)
        self.load.go_on(REQUESTS)
        engine.must("docker", "unpause", paused)
        engine.must("docker", "start", killed)
        self.wait_members("gateway", 4)
        self.load.go_on(REQUESTS)
        self.assertEqual(self.end()["failed"], {})

    @pytest.mark.nightly
    def test_two_containers_return_to_the_network_with_each_others_address(self):
        self.start(4)
        cut = self.project.containers("app")[:2]
        addresses = [engine.inspect(each, f'(index .NetworkSettings.Networks "{self.project.network}").IPAddress') for each in cut]
        began = time.monotonic()
        for container in cut:
            engine.must("docker", "network", "disconnect", self.project.network, container)
        self.wait_members("gateway", 2)
        self.load.go_on(REQUESTS)
        while time.monotonic() - began < CUT:
            self.load.go_on(RATE)
        for container, address in zip(cut, reversed(addresses)):
            engine.must("docker", "network", "connect", "--alias=app", f"--ip={address}", self.project.network, container)
        self.wait_members("gateway", 4)
        self.load.go_on(REQUESTS)
        self.assertEqual(self.end()["failed"], {})


class Guide(EngineTest):
    def test_every_command_of_the_chapter_works(self):
        # In a folder like a checkout. Debian has no `docker compose`, so docker-compose stands in.
        chapter = (CONFIG / "guide" / "operations" / "containers.md").read_text(encoding="utf-8")
        commands = re.findall(r"^```sh.*?\n(.*?)^```", chapter, re.MULTILINE | re.DOTALL)
        self.assertTrue(commands)
        stand_in = """
            docker() {
              case $1 in
                compose) shift; docker-compose "$@" ;;
                build) shift; command docker build --build-arg BINARY=ringside "$@" ;;  # compiles nothing
                *) command docker "$@" ;;
              esac
            }
            set -ex
        """
        engine.must("bash", "-c", stand_in + "\n".join(commands), cwd=engine.folder / "context", timeout=180)

    def test_the_recipe_for_a_mac_runs_the_tutorials_app(self):
        folder = engine.folder / "auction"
        folder.mkdir()
        for block in blocks("config/guide/tutorial/first-app.md"):
            if block.name:
                (folder / block.name).write_text(block.text, encoding="utf-8")
        # The engine reaches no registry, so this machine's packages stand in for those from pip.
        page = "config/guide/tutorial/install.md"
        (dockerfile,) = [block.text for block in blocks(page) if block.kind == "dockerfile"]
        (folder / "Dockerfile").write_text(dockerfile.replace("RUN pip install fastapi uvicorn\n", ""), encoding="utf-8")
        packages = " ".join(f"-v {path}:{path}:ro" for path in ("/usr/lib/python3/dist-packages", "/usr/bin/uvicorn"))
        build, run, inspect = re.findall(r"`(docker [^`]*auction[^`]*)`", (ROOT / page).read_text(encoding="utf-8"))

        engine.must("bash", "-c", build, cwd=folder)
        engine.must("bash", "-c", run.replace("docker run", f"docker run --detach {packages}"), cwd=folder)
        self.addCleanup(engine.must, "docker", "rm", "--force", "auction")
        engine.must("docker", "exec", "auction", "ringside", "wait")
        self.assertIn("alive", engine.must("bash", "-c", inspect))
        status, body = self.get("localhost:8080/auctions/lamp/bids?bidder=ann&amount=10", "-X", "POST")
        self.assertEqual((status, json.loads(body)["leader"]), (200, "ann"))
