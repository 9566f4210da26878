"""Real frameworks in production mode, with their host, HTTPS and CSRF checks on, set up as config/guide/how-to/host-and-csrf.md says.

The apps in production/ know nothing about that set-up: the test adds the guide's snippets to them. Every app appends
"WHAT:BODY;" to the key's state, where WHAT is the socket event or else the path, and BODY is in hexadecimal. It echoes socket
messages, and answers a plain GET with a CSRF token if it uses any.
"""
import fcntl
import hashlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import unittest

import pytest

import peers

sys.path += [str(peers.ROOT / "tests" / folder) for folder in ("cluster", "docs")]
from documents import blocks  # noqa: E402
from keyed import WAIT_SECONDS, state  # noqa: E402
from processes import Process, accepts  # noqa: E402
from senders import send  # noqa: E402
from socket_case import WebSocket, close_frame  # noqa: E402
from support import ClusterTest, clean_environment, fetch, free_port, wait_until  # noqa: E402

pytestmark = pytest.mark.release_only

APPS = peers.HERE / "production"
GUIDE = {block.name: block.text for block in blocks("config/guide/how-to/host-and-csrf.md") if block.name}
START_SECONDS = 180  # a bound, not an expectation
# What the proxy that terminates TLS passes on.
SITE = {"Host": "shop.example", "X-Forwarded-Proto": "https"}
OWN_PAGE = {**SITE, "Origin": "https://shop.example", "Sec-Fetch-Site": "same-origin"}
FOREIGN_PAGE = {**SITE, "Origin": "https://evil.example", "Sec-Fetch-Site": "cross-site"}
FORGED = [{"Ringside-Internal": "1"}, {"ringside_internal": "1"}, {"Ringside.Internal": "1"},
          {"Ringside-Internal": "1", "Ringside-Message-Id": "ab" * 16, "Ringside-Alarm": "0s", "Ringside-Socket-Event": "message",
           "Ringside-Socket": f"message {'ab' * 16} 1", "Ringside-Passport": "1 1.1 a - 1"}]


def installed(program):
    found = sorted(pathlib.Path("/").glob(program))
    if not found:
        raise unittest.SkipTest(f"/{program} is not installed (scripts/bootstrap apps)")
    return found[-1]


def node_environment():
    return {**clean_environment(), "NODE_ENV": "production", "NEXT_TELEMETRY_DISABLED": "1", "ASTRO_TELEMETRY_DISABLED": "1"}


def built(name, *command, snippets=()):
    """Returns the folder with the production build of a JavaScript app, after adding these files from the guide.

    It is cached beside the packages, because builds are slow.
    """
    packages = peers.need("production/js")
    sources = sorted(file for file in [APPS / "handle.js", *(APPS / name).rglob("*")] if file.is_file())
    recipe = repr([command, [(str(file.relative_to(APPS)), file.read_bytes()) for file in sources],
                   [(snippet, GUIDE[snippet]) for snippet in snippets]])
    folder = packages / f"{name}-{hashlib.sha256(recipe.encode()).hexdigest()[:12]}"
    with open(packages / f"{name}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another checkout may be building it too
        if not (folder / "complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            shutil.copytree(APPS / name, folder)
            shutil.copy(APPS / "handle.js", folder)
            for snippet in snippets:
                (folder / snippet).write_text(GUIDE[snippet], encoding="utf-8")
            if command:
                subprocess.run(["node", packages / "node_modules" / command[0], *command[1:]], cwd=folder, env=node_environment(), check=True)
            (folder / "complete").touch()
    return folder


class Framework:
    """The tests of each framework. start_app() must make the app listen on self.port."""
    cross_site_status = 403
    foreign_host_status = 200

    def setUp(self):
        super().setUp()
        self.port, self.servers = free_port(), []
        self.start_app()
        wait_until(lambda: accepts(self.port) and fetch(self.port, "/up", headers=SITE, timeout=START_SECONDS).status == 200,
                   START_SECONDS, "the app serves its site", self.servers)
        (self.folder / "shop.yaml").write_text(GUIDE["shop.yaml"], encoding="utf-8")

    def serve(self, *command, cwd=None, env=None):
        server = Process(str(command[0]), command, self.folder / f"server-{len(self.servers)}.log", cwd=cwd, env=env)
        self.servers.append(server)
        self.addCleanup(server.stop)
        self.addCleanup(os.killpg, server.pid, signal.SIGKILL)  # some have worker processes

    def app_with(self, name, *snippets):
        """Returns a copy of an app, with these snippets of the guide appended to its files."""
        folder = shutil.copytree(APPS / name, self.folder / name)
        for snippet in snippets:
            (folder / snippet).parent.mkdir(parents=True, exist_ok=True)
            with open(folder / snippet, "a", encoding="utf-8") as file:
                file.write(GUIDE[snippet])
        return folder

    def start_members(self, names):
        """The members share the app. They become ready only once it has passed their health checks."""
        for name in names:
            host = self.cluster.add(name, app_address=f"127.0.0.1:{self.port}", checks_health=True)
            host.ingress = free_port()
            host.flags += ["-c", self.folder / "shop.yaml", "--listen-ingress", f"127.0.0.1:{host.ingress}", "--workers", "1",
                           "--state-store", f"file:{self.folder}/state.db", "--app-health-timeout", "1m"]
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def post_form(self, port, page, **extra):
        """Submits a form from `page`. Even a foreign page has the user's cookies, but only the site's own can read the token."""
        form = fetch(port, "/form", headers=SITE, timeout=WAIT_SECONDS)
        headers = {"Content-Type": "text/plain", "Cookie": (form["Set-Cookie"] or "a=b").partition(";")[0], **page, **extra}
        if page is OWN_PAGE:
            headers |= dict.fromkeys(("X-CSRFToken", "X-CSRF-Token"), form.body.decode())
        return fetch(port, "/form", "POST", headers, b"x", WAIT_SECONDS).status

    def test_jobs_alarms_and_socket_events_reach_their_handlers(self):
        a, b = self.start_members("ab")
        key = next(key for key in map("room{}".format, range(1000)) if a.owner(key) == "b")
        expected = "start;"

        def handled(*events):
            nonlocal expected
            expected += "".join(f"{what}:{body.hex()};" for what, body in events)
            wait_until(lambda: state(a, key).body == expected.encode(), WAIT_SECONDS, f"the state is {expected}",
                       [*self.servers, a.daemon, b.daemon])

        self.assertEqual(state(a, key, "PUT", b"start;", **{"Ringside-Alarm": "0s"}).status // 100, 2)
        handled(("/alarm", b""))
        # Origin checks look at the content type, and refuse a missing one and those that a form can send.
        for body, headers in ((b"", {}), (b"tea", {"Content_Type": "text/plain"}), (b"{}", {"Content_Type": "application/json"})):
            self.assertEqual(send(a, key, body, "/job", **headers).status, 202)
            handled(("/job", body))

        client = WebSocket(self, a.ingress, f"/rooms/{key}/ws", OWN_PAGE)
        self.assertEqual(client.response(), (101, None))
        client.echo("hello")
        client.echo(b"\xff\x00")
        handled(("open", b""), ("message", b"hello"), ("message", b"\xff\x00"))
        client.echo("last")  # a resume is only due if the owner dies soon after it has sent output
        b.kill()
        handled(("message", b"last"), ("resume", b""))
        client.write(close_frame(1000, b"bye"))
        handled(("close", b"bye"))

        program = WebSocket(self, a.ingress, f"/rooms/{key}/ws", SITE)  # unlike a browser, it sends no Origin
        self.assertEqual(program.response(), (101, None))
        program.echo("hello")

    def test_clients_meet_the_same_checks_as_without_ringside(self):
        (a,) = self.start_members("a")
        for name, port in (("directly", self.port), ("through ringside", a.ingress)):
            with self.subTest(name):
                self.assertEqual(self.post_form(port, OWN_PAGE), 200)
                self.assertEqual(self.post_form(port, FOREIGN_PAGE), self.cross_site_status)
                self.assertEqual(fetch(port, "/form", headers={**SITE, "Host": "evil.example"}).status, self.foreign_host_status)
        self.assertEqual(self.post_form(a.ingress, SITE), self.post_form(self.port, SITE), "a POST without Origin")
        for headers in FORGED:
            with self.subTest(headers):
                self.assertEqual(self.post_form(a.ingress, FOREIGN_PAGE, **headers), self.cross_site_status)


class Django(Framework, ClusterTest):
    foreign_host_status = 400

    def start_app(self):
        self.serve(sys.executable, "-m", "gunicorn", "--bind", f"127.0.0.1:{self.port}", "django.core.wsgi:get_wsgi_application()",
                   cwd=self.app_with("django", "shop/csrf.py", "shop/settings.py"),
                   env={**clean_environment(), "PYTHONPATH": str(peers.need("production/python")), "DJANGO_SETTINGS_MODULE": "shop.settings",
                        "HOME": str(self.folder)})


class Rails(Framework, ClusterTest):
    cross_site_status = 422
    foreign_host_status = 403

    def start_app(self):
        installed("usr/share/doc/ruby-railties")
        self.serve(installed("usr/bin/puma"), "--environment", "production", "--bind", f"tcp://127.0.0.1:{self.port}",
                   cwd=self.app_with("rails", "app/controllers/application_controller.rb", "config/environments/production.rb"))


class SvelteKit(Framework, ClusterTest):
    def start_app(self):
        self.serve("node", "build", cwd=built("sveltekit", "vite/bin/vite.js", "build"),
                   env={**node_environment(), "HOST": "127.0.0.1", "PORT": str(self.port)})


class Next(Framework, ClusterTest):
    cross_site_status = 500

    def start_app(self):
        program = "next/dist/bin/next"
        folder = built("next", program, "build")
        self.serve("node", folder.parent / "node_modules" / program, "start", "--hostname", "127.0.0.1", "--port", self.port,
                   cwd=folder, env=node_environment())

    def post_form(self, port, page, **extra):
        """Calls a Server Action, because route handlers have no origin check."""
        action = re.search(rb'name="\$ACTION_ID_(\w+)"', fetch(port, "/order", headers=SITE, timeout=WAIT_SECONDS).body)[1]
        return fetch(port, "/order", "POST", {"Next-Action": action, "Content-Type": "text/plain", **page, **extra}, b"[]", WAIT_SECONDS).status


class Hono(Framework, ClusterTest):
    def start_app(self):
        self.serve("node", "server.js", cwd=built("hono"), env={**node_environment(), "PORT": str(self.port)})


class Astro(Framework, ClusterTest):
    def start_app(self):
        folder = built("astro", "astro/bin/astro.mjs", "build", snippets=["astro.config.mjs"])
        self.serve("node", "dist/server/entry.mjs", cwd=folder, env={**node_environment(), "HOST": "127.0.0.1", "PORT": str(self.port)})


class PhpBehindNginx(Framework, ClusterTest):
    cross_site_status = 200  # PHP has no such check
    foreign_host_status = 421

    def start_app(self):
        folder, socket = self.app_with("php"), self.folder / "php.sock"
        (folder / "fpm.conf").write_text(f"[global]\nerror_log = {folder}/fpm.log\n[shop]\nlisten = {socket}\npm = static\npm.max_children = 2\n")
        self.serve(installed("usr/sbin/php-fpm*"), "--nodaemonize", "--force-stderr", "--allow-to-run-as-root", "--fpm-config", folder / "fpm.conf")
        site = (GUIDE["shop.conf"].replace("127.0.0.1:5000", f"127.0.0.1:{self.port}").replace("/srv/shop", str(folder))
                .replace("/run/php/php-fpm.sock", str(socket)))
        (folder / "nginx.conf").write_text(f"pid {folder}/nginx.pid; error_log stderr; events {{}} http {{ access_log off; {site} }}")
        self.serve(installed("usr/sbin/nginx"), "-g", "daemon off; master_process off;", "-c", folder / "nginx.conf")
