"""`ringside run`: an app and its daemon as one unit."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.request

from support import BINARY, clean_environment, fetch, free_port, reserve_default_ports, route, run, wait_until
from postgres import Postgres, programs
from processes import Process, accepts

ECHO = [BINARY, "echo"]
# An app that runs the given lines: python3 -c SCRIPT. Its standard output is in the log of its `run`.
APP = """
import http.server, os, signal, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.send_header("Content-Length", "0"); self.end_headers()
    def log_message(self, *_): pass
def say(text): print(text, flush=True)
def serve(): http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""


def app(*lines):
    return [sys.executable, "-c", APP + "\n".join(lines)]


def alive(pid):
    """Whether it runs; a zombie does not."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            return file.read().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def children(pid):
    """The daemon and the app of a `ringside run`. Its guard is a fork, so it has the same command line."""
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
        found = [int(child) for child in file.read().split()]
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a child has just ended
        return [child for child in found if command_line(child) != command_line(pid)]
    return []


def command_line(pid):
    return pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")


class Run(unittest.TestCase):
    def setUp(self):
        self.enterContext(reserve_default_ports())
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.runtime = self.folder / "runtime"
        self.runtime.mkdir(mode=0o700)
        self.started = []
        self.addCleanup(self.end_all)

    def environment(self):
        return {**clean_environment(), "XDG_RUNTIME_DIR": str(self.runtime), "XDG_STATE_HOME": str(self.folder / "state")}

    def end_all(self):
        for process in self.started:
            if process.running():
                process.kill(signal.SIGTERM)
        for process in self.started:
            try:
                process.wait(20)
            except subprocess.TimeoutExpired:
                process.stop()

    def start(self, command, *flags, env=None, cwd=None):
        """A `ringside run` on free ports; returns when it has printed its address. `cwd`: the app's only id is this
        folder's."""
        argv = [BINARY, "run", *([] if cwd else ["--app-id", "shop"]), "--workers", "1", *flags, "--", *command]
        process = Process(f"run {len(self.started)}", argv, self.folder / f"run-{len(self.started)}.log",
                          env={**self.environment(), **(env or {})}, cwd=cwd)
        self.started.append(process)
        process.api = int(wait_until(lambda: re.search(r"API http://127.0.0.1:(\d+)", process.log()), 10,
                                     "it says where its API is", [process])[1])
        return process

    def ready(self, process):
        def answers():
            try:
                return fetch(process.api, "/v1/readyz", timeout=2).status == 204
            except OSError:
                return False
        wait_until(answers, 15, "it is ready", [process])

    def daemon_and_app(self, process):
        pids = wait_until(lambda: len(found := children(process.pid)) == 2 and found, 5, "two children", [process])
        return sorted(pids, key=lambda pid: b"agent" not in command_line(pid))

    def said(self, process, text):
        wait_until(lambda: text in process.log(), 10, f"it says {text!r}", [process])

    def test_two_instances_find_each_other_without_flags(self):
        a, b = self.start(ECHO), self.start(ECHO)
        for process in (a, b):
            self.ready(process)
            wait_until(lambda p=process: len(fetch(p.api, "/v1/ring").json()["members"]) == 2, 15, "both are in the ring", [a, b])
        names = sorted(m["name"] for m in fetch(a.api, "/v1/members").json()["members"])
        self.assertRegex(names[0], r"-1$")
        self.assertRegex(names[1], r"-2$")
        for key in map(str, range(20)):
            answer = fetch(a.api, route(key, "/x"))
            self.assertEqual(answer.json()["app"], answer["Ringside-Owner"])
        # The later one names the earlier one at its start.
        self.assertIn("on this machine: " + names[0], b.log())
        # When an instance ends, the next one gets its slot and its name.
        b.kill(signal.SIGTERM)
        b.wait(15)
        c = self.start(ECHO)
        self.assertIn(names[1] + ", an instance of shop", c.log())

    def test_the_printed_addresses_of_the_ui_and_the_ingress_respond(self):
        port = free_port()
        self.ready(a := self.start(ECHO, "--listen-ingress", f"0.0.0.0:{port}"))
        self.assertIn(f"ringside: ingress: http://127.0.0.1:{port}\n", a.log())
        with urllib.request.urlopen(re.search(r"ringside: web UI: (.*)", a.log())[1], timeout=15) as page:
            self.assertIn(b"<title>ringside</title>", page.read())

    def test_the_port_in_the_command_is_replaced_but_not_a_variable_of_a_script(self):
        a = self.start(["sh", "-c", 'port=mine; echo "got $0 and ${port} with $PORT"; exec "$@"', "--port={port},{port}", *ECHO])
        self.ready(a)
        self.assertRegex(a.log(), r"got --port=(\d+),\1 and mine with \1\n")

    def test_an_app_on_another_port_is_named_in_the_log_and_by_wait(self):
        port = free_port()
        a = self.start(["sh", "-c", f'PORT={port} "$@"; exit', "sh", *ECHO])  # the server is a child of the app
        self.said(a, "warn app_not_up_yet")
        advice = rf"listens on port {port}, not on \d+ .*{{port}}.*--app-port {port}"
        self.assertRegex(a.log(), advice)
        for condition in ("ready", "members=1"):
            self.assertRegex(run("wait", "--for", condition, "--timeout", "1s", "--addr", f"127.0.0.1:{a.api}")[2],
                             "gave up .*" + advice)

    def test_instances_of_different_apps_keep_apart(self):
        a, b = self.start(ECHO), self.start(ECHO, "--app-id", "other")
        self.ready(a)
        self.ready(b)
        self.assertEqual(len(fetch(a.api, "/v1/members").json()["members"]), 1)
        self.assertIn("none yet", b.log())

    def test_an_app_is_found_on_either_loopback(self):
        with socket.socket(socket.AF_INET6) as probe:
            try:
                probe.bind(("::1", 0))
            except OSError:
                self.skipTest("this machine has no IPv6 loopback")
        for host in ("127.0.0.1", "::1"):
            with self.subTest(host):
                a = self.start(["sh", "-c", f"exec {sys.executable} -m http.server --bind {host} $PORT"])
                self.ready(a)
                self.assertEqual(fetch(a.api, route("k", "/")).status, 200)
                a.kill(signal.SIGTERM)
                a.wait(15)

    def test_it_starts_in_every_folder(self):
        for name, app_id in (("über-app", "ber-app"), ("магазин", "app"), ("my shop, really", "my-shop--really"), ("-x", "x"),
                             (".hidden", "hidden"), ("a" * 255, "a" * 63), ("/", "app")):
            with self.subTest(name):
                folder = self.folder / name
                folder.mkdir(exist_ok=True)
                folder.chmod(folder.stat().st_mode & 0o555) if name != "/" else None
                a = self.start(ECHO, cwd=folder)
                self.assertIn(f", an instance of {app_id};", a.log())
                self.ready(a)

    def test_projects_in_folders_of_the_same_name_keep_apart(self):
        folders = [self.folder / project / "backend" for project in ("shop", "bank")]
        for folder in folders:
            folder.mkdir(parents=True)
        shop, bank, second = (self.start(ECHO, cwd=folder) for folder in [*folders, folders[0]])
        for process, members in ((shop, 2), (second, 2), (bank, 1)):
            self.ready(process)
            wait_until(lambda p=process, n=members: len(fetch(p.api, "/v1/members").json()["members"]) == n, 15,
                       f"it knows {members}", [shop, bank, second])
        self.assertIn("none yet", bank.log())
        self.assertNotEqual(*(fetch(p.api, "/v1/self").json()["cluster"] for p in (shop, bank)))

    def test_the_app_gets_the_address_of_its_ringside_and_no_other_variable_of_ours(self):
        shown = self.folder / "environment"
        a = self.start(app(f"open({str(shown)!r}, 'w').write(repr(dict(os.environ)))", "say('written')", "serve()"),
                       "--name", "here", env={"RINGSIDE_WORKERS": "1", "PORT": "1"})
        self.said(a, "written")
        environment = eval(shown.read_text())  # a dict written by the app above
        ours = {name: value for name, value in environment.items() if name.startswith("RINGSIDE_")}
        self.assertEqual(ours, {"RINGSIDE_ADDR": f"http://127.0.0.1:{a.api}", "RINGSIDE_NODE_NAME": "here"})
        self.assertNotEqual(environment["PORT"], "1")
        self.ready(a)  # it serves there

    def test_the_app_is_told_where_the_token_is_that_its_ringside_asks_for(self):
        token = self.folder / "token"
        token.write_text(run("token", "new")[1])
        token.chmod(0o600)
        a = self.start(app("print('told', os.environ['RINGSIDE_API_TOKEN_FILE'], flush=True)", "serve()"),
                       "--security-api-token-file", token)
        self.said(a, f"told {token}")

    def test_sigterm_drains_first_and_passes_the_apps_code_on(self):
        a = self.start(app("def end(*_):", "    say('heard TERM'); os._exit(9)", "signal.signal(signal.SIGTERM, end)", "serve()"))
        self.ready(a)
        daemon, app_pid = self.daemon_and_app(a)
        a.kill(signal.SIGTERM)
        self.assertEqual(a.wait(15), 9, a.tail())
        log = a.log()
        self.assertLess(log.index(" leaving"), log.index("heard TERM"))
        self.assertLess(log.index(" stopped"), log.index("heard TERM"))
        self.assertFalse(alive(daemon) or alive(app_pid))

    def test_when_an_app_is_killed_its_requests_go_on_to_the_next_owner(self):
        a, b = self.start(ECHO), self.start(ECHO)
        for process in (a, b):
            self.ready(process)
            wait_until(lambda p=process: len(fetch(p.api, "/v1/ring").json()["members"]) == 2, 15, "both are in the ring", [a, b])
        answers, stop = [], threading.Event()

        def ask(method):
            for i in itertools.count():
                if stop.is_set():
                    return
                answers.append((method, fetch(a.api, route(f"k{i % 40}", "/x"), method=method, timeout=30)))

        def sum_of(name):
            return sum(1 for _, answer in answers if answer.status == 200 and answer["Ringside-Served-By"].endswith(name))

        with concurrent.futures.ThreadPoolExecutor(8) as clients:
            asking = [clients.submit(ask, method) for method in ("GET", "POST") * 4]
            try:
                wait_until(lambda: sum_of("-2") > 100, 10, "b serves", [a, b])
                os.kill(self.daemon_and_app(b)[1], signal.SIGKILL)
                self.assertEqual(b.wait(15), 137, b.tail())
                before = len(answers)
                wait_until(lambda: len(answers) > before + 200, 10, "all is served by a", [a])
            finally:
                stop.set()
            for each in asking:
                each.result()
        failed = [(method, answer.status, answer.body) for method, answer in answers if answer.status != 200]
        # A POST that was inside the app when it died may have run.
        self.assertEqual([each for each in failed if each[0] == "GET" or b'"executed":"maybe"' not in each[2]], [])
        self.assertLessEqual(len(failed), 4, failed)

    def test_a_get_goes_to_the_next_owner_if_its_key_has_moved_before_its_app_is_lost(self):
        holds = app("Handler.protocol_version = 'HTTP/1.1'", "answer = Handler.do_GET",
                    "Handler.do_GET = lambda self: (say('holding'), signal.pause()) if self.path == '/hold' else answer(self)",
                    "serve()")
        a, b = self.start(ECHO, "--name", "a"), self.start(holds, "--name", "b", "--app-grace", "1m")

        def ring_has(count):
            wait_until(lambda: all(len(fetch(each.api, "/v1/ring").json()["members"]) == count for each in (a, b)), 15,
                       f"the ring has {count} members", [a, b])

        for process in (a, b):
            self.ready(process)
        ring_has(2)
        # This leaves a kept connection. A request that is lost on one is sent to the same app again.
        key = next(f"k{i}" for i in range(100) if fetch(a.api, route(f"k{i}", "/x"))["Ringside-Served-By"] == "b")
        with concurrent.futures.ThreadPoolExecutor(1) as client:
            asking = client.submit(fetch, a.api, route(key, "/hold"), timeout=30)
            self.said(b, "holding")
            fetch(b.api, "/v1/drain", method="POST")
            ring_has(1)
            os.kill(self.daemon_and_app(b)[1], signal.SIGKILL)
            answer = asking.result()
        self.assertEqual((answer.status, answer["Ringside-Served-By"]), (200, "a"), answer.body)

    def test_an_app_that_dies_of_a_signal_is_128_and_its_number(self):
        a = self.start(app("serve()"))
        self.ready(a)
        daemon, app_pid = self.daemon_and_app(a)
        os.kill(app_pid, signal.SIGKILL)
        self.assertEqual(a.wait(15), 137, a.tail())
        self.assertFalse(alive(daemon))

    def test_an_app_that_ends_takes_its_daemon_with_it(self):
        a = self.start(app("sys.exit(3)"))
        self.assertEqual(a.wait(15), 3, a.tail())
        self.assertIn("exited with code 3", a.log())

    def test_what_cannot_be_started_is_127_or_126(self):
        for command, code in (([self.folder / "none"], 127), ([self.folder], 126)):
            a = self.start(command, "--restart")
            self.assertEqual(a.wait(15), code, a.tail())
            self.assertIn("cannot be started", a.log())

    def test_a_daemon_that_crashes_is_started_again_beside_the_same_app(self):
        a = self.start(ECHO)
        self.ready(a)
        daemon, app_pid = self.daemon_and_app(a)
        os.kill(daemon, signal.SIGKILL)
        wait_until(lambda: len(now := children(a.pid)) == 2 and daemon not in now, 10, "it is there again", [a])
        self.ready(a)
        self.assertEqual((fetch(a.api, route("k", "/x")).status, self.daemon_and_app(a)[1]), (200, app_pid))

    def test_a_daemon_that_exits_takes_the_app_with_it_after_the_grace(self):
        a = self.start(app("def end(*_):", "    say('heard TERM'); os._exit(0)", "signal.signal(signal.SIGTERM, end)", "serve()"),
                       "--app-grace", "300ms")
        self.ready(a)
        app_pid = self.daemon_and_app(a)[1]
        self.assertEqual(fetch(a.api, "/v1/leave", method="POST").status, 202)
        self.assertEqual(a.wait(15), 125, a.tail())
        self.assertIn("heard TERM", a.log())
        self.assertFalse(alive(app_pid))

    def test_restart_starts_either_again(self):
        a = self.start(ECHO, "--restart")
        self.ready(a)
        for which in (0, 1):
            pids = self.daemon_and_app(a)
            os.kill(pids[which], signal.SIGKILL)
            wait_until(lambda: len(now := children(a.pid)) == 2 and pids[which] not in now, 10, "it is there again", [a])
            self.ready(a)
            self.assertEqual(fetch(a.api, route("k", "/x")).status, 200)

    def test_nothing_outlives_a_run_that_is_killed(self):
        a = self.start(ECHO)
        self.ready(a)
        pids = self.daemon_and_app(a)
        a.kill(signal.SIGKILL)
        a.wait()
        wait_until(lambda: not any(map(alive, pids)), 10, "the kernel has told both to end")

    def test_the_same_command_starts_at_once_after_a_run_was_killed(self):
        fixed = ["--listen-api", f"127.0.0.1:{free_port()}", "--listen-peer", f"127.0.0.1:{free_port()}", "--node-data-dir", self.folder / "own"]
        for flags in (["--app-id", "free"], ["--app-id", "fixed", *fixed]):
            with self.subTest(flags[1]):
                flags += ["--drain-notice", "30s"]  # a daemon that left in good order would keep its folder for this time
                a = self.start(ECHO, *flags)
                self.ready(a)
                daemon = self.daemon_and_app(a)[0]
                a.stop()
                b = self.start(ECHO, *flags)
                self.addCleanup(b.stop)
                wait_until(lambda: not alive(daemon), 10, "the former daemon has ended", [b])
                self.ready(b)
                self.assertNotIn("another ringside", b.log())

    def test_a_killed_run_ends_what_its_start_script_has_started_so_the_port_is_free_again(self):
        server = shlex.join(app("signal.signal(signal.SIGTERM, signal.SIG_IGN)", "say(f'server {os.getpid()}')", "serve()"))
        command = (["sh", "-c", f"{server} & wait"], "--app-port", str(free_port()))
        a = self.start(*command)
        self.ready(a)
        old = int(re.search(r"server (\d+)", a.log())[1])
        a.kill(signal.SIGKILL)
        a.wait()
        b = self.start(*command)
        self.assertFalse(alive(old))
        self.ready(b)
        b.kill(signal.SIGKILL)  # its server would ignore SIGTERM for drain.timeout
        new = int(re.search(r"server (\d+)", b.log())[1])
        wait_until(lambda: not alive(new), 10, "the second server has ended")

    def test_the_banner_has_the_peer_address_of_the_configuration_file(self):
        address, file = f"0.0.0.0:{free_port()}", self.folder / "ringside.yaml"
        file.write_text(f'listen: {{peer: "{address}"}}')
        self.said(self.start(ECHO, "-c", file, "--insecure"), f"peers {address}")

    def cluster_key_flags(self):
        key = self.folder / "cluster_key"
        key.write_text(run("keygen")[1], encoding="ascii")
        key.chmod(0o600)
        return "--cluster-key-file", key, "--advertise", "127.0.0.1"

    def test_the_banner_has_the_default_peer_address_of_a_member_with_a_database(self):
        a = self.start(ECHO, "--state-store", f"postgres://shop@127.0.0.1:{free_port()}/shop", *self.cluster_key_flags())
        self.assertRegex(a.log(), r"peers 0\.0\.0\.0:\d+,")

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_releases_in_different_folders_form_a_cluster_through_their_database(self):
        server = self.enterContext(Postgres(fsync=False))
        self.addCleanup(self.end_all)  # before the server stops
        flags = "--state-store", server.store(), *self.cluster_key_flags()
        for release in "r1", "r2":
            (self.folder / release).mkdir()
            self.ready(self.start(ECHO, *flags, cwd=self.folder / release))
        wait_until(lambda: len(fetch(self.started[0].api, "/v1/ring").json()["members"]) == 2, 15, "both are in the ring", self.started)
        self.assertEqual(server.sql("SELECT count(*) FROM ringside_store WHERE app = ''"), "1")

    def test_what_the_app_has_started_ends_with_it(self):
        # A shell that gets a signal to end does not wait for the program it runs.
        python = " ".join(["'" + word.replace("'", "'\\''") + "'" for word in
                           app("def end(*_):", "    say('ended in order'); os._exit(0)", "signal.signal(signal.SIGTERM, end)",
                               "say('serves')", "serve()")])
        a = self.start(["sh", "-c", f"{python} & echo child $!; wait"])
        self.ready(a)
        child = int(re.search(r"child (\d+)", a.log())[1])
        a.kill(signal.SIGTERM)
        self.assertEqual(a.wait(15), 143, a.tail())
        self.assertIn("ended in order", a.log())
        self.assertFalse(alive(child))

    def test_a_zombie_that_is_not_collected_does_not_delay_the_end(self):
        # The app starts a process that leaves its group and never waits for its own child, which has stayed in the group.
        a = self.start(app("child = os.fork()", "if child == 0:", "    if os.fork() == 0: signal.pause()", "    os.setpgid(0, 0)",
                           "    say(f'left {os.getpid()}'); signal.pause()", "serve()"))
        self.ready(a)
        self.said(a, "left ")
        left = int(re.search(r"left (\d+)", a.log())[1])
        self.addCleanup(lambda: alive(left) and os.kill(left, signal.SIGKILL))
        os.kill(self.daemon_and_app(a)[1], signal.SIGKILL)
        self.assertEqual(a.wait(15), 137, a.tail())

    def test_orphans_are_collected(self):
        # The shell in the middle dies before its child, which becomes ours and must not stay a zombie.
        a = self.start(app("import subprocess", "out = subprocess.run(['sh', '-c', 'sleep 0.1 >&- 2>&- & echo $!'], stdout=-1).stdout",
                           "say('orphan ' + out.decode())", "serve()"))
        self.ready(a)
        orphan = int(re.search(r"orphan (\d+)", a.log())[1])
        wait_until(lambda: not pathlib.Path(f"/proc/{orphan}").exists(), 5, "the orphan is gone, not a zombie", [a])

    def test_as_process_1_of_a_container_it_ends_in_order(self):
        unshare = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child", "--mount-proc"]
        if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("no namespaces here")
        script = app("import subprocess, time",
                     "signal.signal(signal.SIGTERM, lambda *_: os._exit(5))",
                     # An orphan: process 1 has to collect it.
                     "orphan = int(subprocess.run(['sh', '-c', 'sleep 0.1 >&- 2>&- & echo $!'], stdout=-1).stdout)",
                     "end = time.monotonic() + 5",
                     "while os.path.exists(f'/proc/{orphan}') and time.monotonic() < end: time.sleep(0.01)",
                     "say(f'my parent is {os.getppid()}, a zombie: ' + str(os.path.exists(f'/proc/{orphan}')))",
                     "os.kill(1, signal.SIGTERM)", "serve()")
        port = free_port()
        done = subprocess.run([*unshare, BINARY, "run", "--listen-api", f"127.0.0.1:{port}", "--listen-peer", f"0.0.0.0:{free_port()}",
                               "--insecure", "--join", "dns://localhost:1", "--workers", "1", "--", *script],
                              capture_output=True, text=True, timeout=30, check=False, stdin=subprocess.DEVNULL,
                              env=self.environment())
        self.assertIn("my parent is 1, a zombie: False\n", done.stdout, done.stderr)
        self.assertEqual(done.returncode, 5, done.stdout + done.stderr)

    def test_a_folder_that_cannot_be_used_is_said_and_does_not_stop_it(self):
        (self.runtime / "ringside").mkdir(mode=0o755)
        os.chmod(self.runtime / "ringside", 0o755)
        a = self.start(ECHO)
        self.ready(a)
        self.assertIn("cannot discover other instances on this machine: the folder", a.log())
        self.assertIn("chmod 700", a.log())

    def test_each_slot_remembers_the_others_over_a_restart(self):
        a, b = self.start(ECHO), self.start(ECHO)
        folders = [self.folder / "state" / "ringside" / "shop" / slot for slot in "12"]
        for process in (a, b):
            self.ready(process)
        wait_until(lambda: all((folder / "members").exists() for folder in folders), 15, "both have written", [a, b])
        self.assertEqual([folder.stat().st_mode & 0o777 for folder in folders], [0o700, 0o700])
        b.kill(signal.SIGTERM)
        b.wait(15)
        c = self.start(ECHO)  # takes b's slot
        self.ready(c)
        self.said(c, "members_remembered")
        self.assertIn(str(folders[1]), c.log())

    def test_without_a_place_for_it_nothing_is_kept_and_the_users_own_place_is_taken(self):
        (self.folder / "file").write_text("no folder")
        a = self.start(ECHO, env={"XDG_STATE_HOME": str(self.folder / "file")})
        self.assertIn("cannot save data for the next start: the folder", a.log())
        self.ready(a)
        own = self.folder / "own"
        b = self.start(ECHO, "--node-data-dir", own)
        self.ready(b)
        self.assertTrue((own / "lock").exists())
        self.assertFalse((self.folder / "state").exists())

    def test_other_signals_reach_the_app(self):
        names = ("SIGUSR1", "SIGTTIN", "SIGTTOU", "SIGHUP")
        a = self.start(app(*(f"signal.signal(signal.{name}, lambda *_: say('heard {name}'))" for name in names), "serve()"))
        self.ready(a)
        for name in names:
            a.kill(signal.Signals[name])
            self.said(a, f"heard {name}")
        self.said(a, "logs_reopened")  # the daemon got the signal too

    def test_the_echo_app_serves_512_connections_and_one_more_when_one_has_gone(self):
        port = free_port()
        self.started.append(Process("echo", [BINARY, "echo", "--listen", f"127.0.0.1:{port}"], self.folder / "echo.log"))
        wait_until(lambda: accepts(port), 5, "it listens", self.started)
        request = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n"
        with contextlib.ExitStack() as stack:
            held = []
            for _ in range(512):
                held.append(stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=5)))
                held[-1].sendall(request)
                self.assertIn(b"200 OK", held[-1].recv(4096))
            more = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=0.2))
            more.sendall(request)
            with self.assertRaises(TimeoutError):
                more.recv(4096)
            held[0].close()
            more.settimeout(5)
            self.assertIn(b"200 OK", more.recv(4096))

    def test_mistakes_are_exit_2_before_anything_starts(self):
        for words, text in ((["run"], "missing argument"), (["run", "--nmae", "a", "--", "true"], "did you mean --name?"),
                            (["run", "--app-id", "../x", "--", "true"], "--app-id takes 1 to 63"),
                            (["run", "--listen-api", "127.0.0.1:0", "--", "true"], "needs a port"),
                            (["run", "--app-address", "unix:/run/app.sock", "--", "true", "{port}"], "which has no port")):
            code, out, err = run(*words, env=self.environment())
            self.assertEqual((code, out), (2, ""), err)
            self.assertIn(text, err)
