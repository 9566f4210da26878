"""Name resolution on real hosts: name servers that are slow, dead or change their answers, and an interface with IPv4 only.
Runs in a namespace with its own network and name server."""
import functools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from support import BINARY, ROOT, clean_environment, run, wait_until
from processes import Process

NETWORK = "10.76.9"  # an address that nobody has is silent
ADDRESS = f"{NETWORK}.9"
KEYS = [f"user:{i}" for i in range(10)]


def addresses(*numbers):
    return {"A": [f"{NETWORK}.{number}" for number in numbers]}


@functools.cache
def why_not():
    """Why such a namespace is impossible here; empty: it is possible."""
    if missing := [tool for tool in ("unshare", "nsenter", "ip", "mount") if not shutil.which(tool)]:
        return f"{', '.join(missing)} missing"
    if os.geteuid() != 0:
        return "not root; in front of the command put: unshare --map-root-user"
    cable = ["unshare", "--net", "--mount", "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth1"]
    done = subprocess.run(cable, capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else f"no namespaces here: {done.stderr.strip()}"


class Names(unittest.TestCase):
    def setUp(self):
        if reason := why_not():
            self.skipTest(reason)
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.api = f"unix:{self.folder}/api.sock"
        self.records = self.folder / "records"
        self.processes = []
        self.addCleanup(lambda: [process.stop() for process in reversed(self.processes)])
        (self.folder / "resolv.conf").write_text("nameserver 127.0.0.1\noptions timeout:2\n")
        (self.folder / "nsswitch.conf").write_text("hosts: files dns\n")
        self.holder = self.begin("unshare", "--net", "--mount", "sh", "-ec", f"""
            ip link set lo up
            ip link add eth0 type veth peer name eth1
            ip addr add {ADDRESS}/24 dev eth0
            ip link set eth0 up
            ip link set eth1 up
            for file in resolv.conf nsswitch.conf; do mount --bind {self.folder}/$file /etc/$file; done
            echo done
            exec sleep infinity""")
        wait_until(lambda: "done" in self.holder.log(), 10, "the namespace is there", [self.holder])

    def begin(self, *command):
        process = Process(command[0], command, self.folder / f"{len(self.processes)}.log", env=clean_environment())
        self.processes.append(process)
        return process

    def inside(self, *command):
        return self.begin("nsenter", f"--target={self.holder.pid}", "--net", "--mount", *command)

    def say(self, **records):
        """Sets the answers of the name server: app_a={"A": ["127.0.0.1"]}."""
        fresh = self.folder / "fresh"
        fresh.write_text(json.dumps({name.replace("_", "-"): types for name, types in records.items()}))
        fresh.rename(self.records)

    def serve_names(self):
        return self.inside(sys.executable, ROOT / "tests" / "support" / "name_server.py", self.records)

    def app(self, address):
        return self.inside(BINARY, "echo", "--listen", f"{address}:5000")

    def daemon(self, *flags):
        return self.inside(BINARY, "agent", "--name", "a", "--listen-api", self.api, *flags)

    def answers(self):
        """The number of requests that are answered with 200."""
        return sum(run("call", "--addr", self.api, key, "/")[0] == 0 for key in KEYS)

    def wait_ready(self, daemon, seconds=15):
        wait_until(lambda: run("status", "--ready", "--addr", self.api)[0] == 0, seconds, "it is ready", [daemon])

    def test_an_app_comes_up_although_its_ipv6_address_is_never_resolved(self):
        self.say(app_a={"A": ["127.0.0.1"], "AAAA": "silent"})
        self.serve_names()
        self.app("127.0.0.1")
        self.wait_ready(self.daemon("--app-address", "app-a:5000"))
        self.assertEqual(self.answers(), len(KEYS))

    def test_a_name_server_that_dies_fails_no_request_to_an_app_that_was_found(self):
        self.say(app_a={"A": ["127.0.0.1"]})
        names = self.serve_names()
        app = self.app("127.0.0.1")
        daemon = self.daemon("--app-address", "app-a:5000")
        self.wait_ready(daemon)
        self.say(app_a={"A": "silent", "AAAA": "silent"})
        asked = names.log().count("app-a A\n")
        app.stop()
        self.assertNotEqual(run("call", "--addr", self.api, "--timeout", "1s", KEYS[0], "/")[0], 0)
        self.app("127.0.0.1")  # its absence makes the daemon look the name up again
        failed = []
        wait_until(lambda: failed.append(len(KEYS) - self.answers()) or names.log().count("app-a A\n") > asked + 1, 30,
                   "the name is looked up again in vain", [daemon, names])
        self.assertEqual(sum(failed), 0)
        self.assertEqual(self.answers(), len(KEYS))

    def test_an_app_that_is_named_late_and_moves_is_found(self):
        self.say()
        self.serve_names()
        first = self.app("127.0.0.2")
        daemon = self.daemon("--app-address", "app-a:5000")
        wait_until(lambda: "cannot look up app-a" in daemon.log(), 10, "it says that there is no such name", [daemon])
        self.say(app_a={"A": ["127.0.0.2"]})
        self.wait_ready(daemon)
        self.assertEqual(self.answers(), len(KEYS))
        first.stop()
        self.app("127.0.0.3")  # like a restarted container
        self.say(app_a={"A": ["127.0.0.3"]})
        wait_until(lambda: self.answers() == len(KEYS), 15, "it is found again", [daemon])

    def pod(self, number, name):
        """Starts a member at the address `number`, whose seeds are the addresses of `name`."""
        self.assertEqual(self.inside("ip", "addr", "add", f"{NETWORK}.{number}/32", "dev", "lo").wait(), 0)
        daemon = self.inside(BINARY, "agent", "--name", f"pod-{number}", "--listen-api", f"unix:{self.folder}/{number}.sock", "--insecure",
                             "--listen-peer", f"{NETWORK}.{number}:7601", "--join", f"dns://{name}:7601", "--workers", "1")
        daemon.api = f"unix:{self.folder}/{number}.sock"
        return daemon

    def wait_together(self, pods):
        """The bound is less than join.refresh and gossip.heal.period."""
        def sees_all(pod):
            return run("status", "--ready", "--addr", pod.api)[0] == 0 and run("members", "--addr", pod.api)[1].count("alive") == len(pods)

        wait_until(lambda: all(map(sees_all, pods)), 20, "they are ready and know each other", pods)

    def test_members_join_although_their_first_answer_had_only_deleted_pods(self):
        self.say(pods=addresses(101, 102, 103))
        names = self.serve_names()
        pods = [self.pod(number, "pods") for number in (1, 2)]
        wait_until(lambda: names.log().count("pods A\n") >= 2, 10, "the name is looked up", [names, *pods])
        self.say(pods=addresses(101, 102, 103, 1, 2))
        self.wait_together(pods)

    def test_a_single_member_is_ready_when_the_deleted_pods_have_left_the_answer(self):
        self.say(pods=addresses(101, 102, 1))
        names = self.serve_names()
        pod = self.pod(1, "pods")
        wait_until(lambda: "pods A\n" in names.log(), 10, "the name is looked up", [names, pod])
        self.say(pods=addresses(1))
        self.wait_together([pod])

    def test_two_groups_that_formed_from_partial_answers_merge(self):
        self.say(left=addresses(1, 2), right=addresses(3, 4))  # two names stand for two caches of one name
        self.serve_names()
        left, right = [self.pod(number, "left") for number in (1, 2)], [self.pod(number, "right") for number in (3, 4)]
        self.wait_together(left)
        self.wait_together(right)
        self.say(left=addresses(1, 2, 3, 4), right=addresses(1, 2, 3, 4))
        self.wait_together(left + right)

    def test_the_wildcard_of_ipv6_takes_ipv4_where_there_is_nothing_else(self):
        daemon = self.daemon("--listen-peer", "[::]:7601", "--insecure")
        self.wait_ready(daemon)
        members = json.loads(run("members", "--addr", self.api, "-o", "json")[1])["members"]
        self.assertEqual([member["address"] for member in members], [f"{ADDRESS}:7601"])
        done = subprocess.run(["nsenter", f"--target={self.holder.pid}", "--net", "bash", "-c", f": </dev/tcp/{ADDRESS}/7601"],
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
