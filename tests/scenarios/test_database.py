"""Members that have no seeds, and find each other through PostgreSQL. Row A17 of faults.md.

Each host has its own network namespace, and reaches the database through a unix socket, which no network fault affects.
"""
import os
import re
import shlex
import signal
import subprocess
import time
import unittest

import yaml

from scenario import NOBODY, USUAL, NetworkHost, ScenarioTest, median, names, wait_until
import network
from postgres import Postgres, programs
from processes import Process
from support import ROOT, clean_environment, run

STARTS = int(os.environ.get("RINGSIDE_STARTS", "2"))  # nightly: 50
WAIT_SECONDS = 60


class Member(NetworkHost):
    """Its only settings for the cluster are the URL and the key. It isn't even told where to listen."""

    def agent_command(self):
        command = super().agent_command()
        at = command.index("--listen-peer")
        return command[:at] + command[at + 2:]

    def obstacle(self):
        """Why it isn't ready; empty if it is, or if it doesn't listen yet."""
        return self.get("/v1/readyz").body.decode() if self.answers("/v1/readyz") == 503 else ""


def log_of(host):
    """The log of the daemon's current run."""
    return host.daemon.log().rpartition('"agent_listening"')[2]


@unittest.skipUnless(programs(), "PostgreSQL is not installed")
class Database(ScenarioTest):
    @classmethod
    def setUpClass(cls):
        if why := network.unavailable():
            raise unittest.SkipTest(f"no network namespaces: {why}")
        cls.server = cls.enterClassContext(Postgres(fsync=False))

    def members(self, size):
        self.server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        self.network = self.enterContext(network.Network(size))
        for index in range(size):
            self.cluster.hosts.append(Member(self.cluster.binary, self.folder, f"n{index + 1}", self.network.hosts[index],
                                             self.network.address(index), app_address=NOBODY, flags=self.flags(),
                                             environment={"PGPASSWORD": self.server.password}))
        return self.cluster.hosts

    def flags(self, key="key", database="postgres"):
        if key and not (self.folder / key).exists():
            self.assertEqual(run("keygen", "--to", self.folder / key)[0], 0)
        return [*USUAL, *(["--cluster-key-file", self.folder / key] if key else []),
                "--state-store", f"postgres://ringside@/{database}?host={self.server.folder}&port={self.server.port}"]

    def form_cluster(self, hosts):
        for host in hosts:
            self.cluster.wait_ready(host, WAIT_SECONDS)
        self.cluster.wait_agreed(WAIT_SECONDS, hosts)

    def start(self, hosts):
        for host in hosts:
            host.start_daemon()

    def start_together(self, hosts):
        """Returns the seconds until they are one cluster."""
        began = time.monotonic()
        self.start(hosts)
        self.form_cluster(hosts)
        took = time.monotonic() - began
        for host in hosts:
            wait_until(lambda: '"serving"' in log_of(host), WAIT_SECONDS, "the log has caught up", self.running())
        # A member that began to serve without knowing any other has started a ring.
        logs = {host.name: log_of(host).splitlines() for host in hosts}
        founders = [name for name, log in logs.items() if any('"serving"' in line and '"members":1}' in line for line in log)]
        self.assertLessEqual(len(founders), 1, founders)
        if len(hosts) == 1:  # shows that the lines above would notice a founder
            self.assertEqual(founders, names(hosts))
        self.assertEqual([line for log in logs.values() for line in log if '"outvoted"' in line], [])
        return took

    def wait_shut_out(self, host, *parts):
        wait_until(lambda: all(part in host.obstacle() for part in ("is running", *parts)), WAIT_SECONDS,
                   f"{host.name} says what is wrong", self.running())
        self.assert_logs(host.daemon, "join_failing")
        self.assertNotIn('"serving"', host.daemon.log())

    def drain_applicant(self, host):
        """Drains one of two members that are shut out together, and waits until that has had time to affect its admission."""
        wait_until(lambda: len(host.get("/v1/ring").json()["members"]) == 2, WAIT_SECONDS, "the newcomers know each other", self.running())
        self.assertEqual(host.get("/v1/drain", method="POST").status, 202)
        beats = f"SELECT coalesce(sum(beat), 0) FROM ringside_members WHERE name = '{host.name}'"
        before = int(self.server.sql(beats))
        wait_until(lambda: int(self.server.sql(beats)) >= before + 3, WAIT_SECONDS, "it has used the store during its drain", self.running())

    def test_five_that_start_at_once_form_one_cluster_also_after_all_addresses_have_changed(self):
        hosts = self.members(5)
        fresh, moved = [], []
        for number in range(STARTS):
            self.server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
            fresh.append(self.start_together(hosts))
            self.cluster.stop()  # with SIGKILL, so all rows stay behind
            # In turn, nothing answers at the old addresses, or each member gets the address of another.
            addresses = ([host.address for host in hosts[1:] + hosts[:1]] if number % 2 else
                         [self.network.address(5 * (number + 1) + index) for index in range(5)])
            self.network.renumber(dict(enumerate(addresses)))
            for host, address in zip(hosts, addresses):
                host.address = address
            moved.append(self.start_together(hosts))
            expected = "\n".join(f"{host.name}|{host.peer}" for host in hosts)
            wait_until(lambda: self.server.sql("SELECT name, address FROM ringside_members ORDER BY 1") == expected, WAIT_SECONDS,
                       "the stale rows are gone", self.running())
            self.cluster.stop()
        self.tell(f"{STARTS} of {STARTS} starts: one cluster after {median(fresh):.1f} s (at most {max(fresh):.1f}) with an empty database, "
                  f"and {median(moved):.1f} s (at most {max(moved):.1f}) with new addresses")

    def test_a_member_that_cannot_reach_the_running_one_serves_nothing_until_it_can(self):
        newcomer, running = hosts = self.members(2)  # the newcomer's name would win a partition
        self.start_together([running])
        self.network.part([0], [1])
        newcomer.start_daemon()
        self.wait_shut_out(newcomer, f"n2 at {running.peer}", "peer ports")
        self.assertTrue(running.ready())
        self.assertNotIn("owners_in_doubt", running.daemon.log())
        self.network.mend()
        self.form_cluster(hosts)

    def test_a_drain_neither_admits_members_that_are_shut_out_nor_keeps_them_out_for_good(self):
        *newcomers, running = hosts = self.members(3)
        self.start_together([running])
        self.network.part([0, 1], [2])
        self.start(newcomers)
        drained = newcomers[0]
        for host in newcomers:
            self.wait_shut_out(host)
        self.drain_applicant(drained)
        self.assertEqual(drained.get("/v1/drain", method="DELETE").status, 204)
        for host in newcomers:
            self.wait_shut_out(host)
        self.network.mend()
        self.form_cluster(hosts)

    def test_a_drained_applicant_still_finds_out_that_its_key_is_refused(self):
        drained, other, running = self.members(3)
        drained.flags = other.flags = self.flags(key="other-key")
        self.start_together([running])
        self.network.part([0, 1], [2])
        self.start([drained, other])
        self.wait_shut_out(drained)
        self.drain_applicant(drained)
        self.network.mend()
        wait_until(lambda: "the usual cause is a different cluster key" in log_of(drained), WAIT_SECONDS, "it has been refused", self.running())

    def test_of_two_sides_that_start_at_once_only_one_serves(self):
        hosts = self.members(4)
        self.network.part([0, 1], [2, 3])
        self.start(hosts)
        first = wait_until(lambda: next((host for host in hosts if host.ready()), None), WAIT_SECONDS, "one is ready", self.running())
        winners, losers = (hosts[:2], hosts[2:]) if first in hosts[:2] else (hosts[2:], hosts[:2])
        self.form_cluster(winners)
        for host in losers:
            self.wait_shut_out(host)
        for host in winners:
            host.kill()
        self.form_cluster(losers)

    def test_the_cluster_key_decides_who_may_join(self):
        stranger, *others = self.members(3)
        stranger.flags = self.flags(key="other-key")
        self.start_together(others[:1])
        stranger.start_daemon()
        self.wait_shut_out(stranger, "same cluster key")
        others[1].start_daemon()  # the stranger's row doesn't hold it up
        self.form_cluster(others)
        stranger.daemon.kill(signal.SIGTERM)
        self.assertEqual(stranger.daemon.wait(WAIT_SECONDS), 0)
        wait_until(lambda: self.server.sql("SELECT name FROM ringside_members ORDER BY 1").split() == names(others), WAIT_SECONDS,
                   "only the members have rows", self.running())

    def test_a_refused_member_does_not_take_over_when_the_cluster_restarts(self):
        stranger, member = self.members(2)
        stranger.flags = self.flags(key="other-key")
        self.start_together([member])
        stranger.start_daemon()
        self.wait_shut_out(stranger, f"({member.peer}: the peer there refuses")
        member.daemon.kill(signal.SIGTERM)
        self.assertEqual(member.daemon.wait(WAIT_SECONDS), 0)
        wait_until(lambda: stranger.ready() or "n2 at" in (why := stranger.obstacle()) and "is running" not in why, WAIT_SECONDS,
                   "n1 has noticed that n2 is gone", [stranger.daemon])
        self.assertFalse(stranger.ready())
        self.assertIn("restart", stranger.obstacle())
        self.start_together([member])
        self.assertNotIn('"serving"', stranger.daemon.log())

        # If the new key was intended, the first member to restart with it lets the waiting one in.
        member.kill()
        member.flags = stranger.flags
        member.start_daemon()
        self.form_cluster([stranger, member])

    def test_a_refused_member_reports_the_error_of_the_member_that_it_names(self):
        stranger, *others = self.members(4)
        stranger.flags = self.flags(key="other-key")
        self.start_together(others)
        stranger.start_daemon()
        self.wait_shut_out(stranger, "the peer there refuses")
        named, failed = re.search(r" at (\S+) is running .* cannot join it \((\S+): ", stranger.obstacle()).groups()
        self.assertEqual(named, failed)

    def assert_blames_the_key(self, host, holder):
        cause = f"the member {holder.name} at {holder.peer} is running"
        wait_until(lambda: any(all(part in line for part in ('"error"', '"join_failing"', cause, "a different cluster key"))
                               for line in log_of(host).splitlines()),
                   WAIT_SECONDS, f"{host.name} logs an error about the key", self.running())

    def listed(self, host):
        """The output of `ringside members` on that host."""
        return subprocess.run(host.namespace.enter(host.binary, "members", "--addr", host.api_address), env=clean_environment(),
                              capture_output=True, text=True, timeout=WAIT_SECONDS, check=True).stdout

    def assert_listed_as_locked_out(self, host):
        self.assertRegex(self.listed(host), rf"(?s){host.name} +not serving [^%\n]*\n.*{host.name} is not serving: .*n1.*cluster key")

    def test_a_member_that_finds_the_wrong_key_in_charge_says_so(self):
        stranger, member = self.members(2)
        stranger.flags = self.flags(key="other-key")
        self.start_together([stranger])
        member.start_daemon()
        self.wait_shut_out(member, "n1 at")
        self.assert_listed_as_locked_out(member)
        self.assert_blames_the_key(member, stranger)

    def test_a_member_that_is_outvoted_by_the_wrong_key_says_so(self):
        stranger, member = self.members(2)  # the stranger's name wins a partition
        stranger.flags = self.flags(key="other-key")
        self.start_together([member])
        self.assertRegex(self.listed(member), r"n2 +alive .* 100.0%")
        os.kill(member.daemon.pid, signal.SIGSTOP)
        self.start_together([stranger])
        os.kill(member.daemon.pid, signal.SIGCONT)
        wait_until(lambda: "cannot reach n1" in member.obstacle(), WAIT_SECONDS, "n2 is outvoted", self.running())
        self.assert_listed_as_locked_out(member)
        self.assert_blames_the_key(member, stranger)

    def test_of_two_hosts_with_the_same_name_and_address_only_one_keeps_serving(self):
        first, second = hosts = self.members(2)
        first.flags = second.flags = self.flags(key=None)
        command = second.agent_command()
        second.agent_command = lambda: [first.name if word == second.name else word for word in command]
        first.start_daemon()
        self.cluster.wait_ready(first, WAIT_SECONDS)
        second.start_daemon()
        self.wait_shut_out(second, "n1 at 127.0.0.1:7601")
        os.kill(first.daemon.pid, signal.SIGSTOP)
        self.cluster.wait_ready(second, WAIT_SECONDS)
        os.kill(first.daemon.pid, signal.SIGCONT)
        wait_until(lambda: sorted(("same name" in host.obstacle(), host.ready()) for host in hosts) == [(False, True), (True, False)],
                   WAIT_SECONDS, "one serves, and the other says why it doesn't", self.running())

    def test_of_two_identical_hosts_with_several_members_only_one_keeps_serving(self):
        members = self.members(4)
        first, second = hosts = members[:2], members[2:]
        for host in hosts:
            for index, member in enumerate(host):
                member.namespace, member.flags = host[0].namespace, self.flags(key=None)
                command = [f"web{index}" if word == member.name else word for word in member.agent_command()]
                member.agent_command = [*command, "--listen-peer", f"127.0.0.1:{7601 + index}"].copy

        def start(host):
            self.start(host)
            wait_until(lambda: all(member.ready() and len(member.members()) == 2 for member in host), WAIT_SECONDS,
                       "the host's members are a cluster", self.running())

        start(first)
        for member in first:
            os.kill(member.daemon.pid, signal.SIGSTOP)
        start(second)
        for member in first:
            os.kill(member.daemon.pid, signal.SIGCONT)
        wait_until(lambda: any(all(member.ready() for member in winner) and all("cannot reach" in member.obstacle() for member in loser)
                               for winner, loser in (hosts, hosts[::-1])),
                   WAIT_SECONDS, "one host serves, and the other doesn't", self.running())

    def test_two_hosts_that_both_listen_on_loopback_do_not_both_serve(self):
        first, second = self.members(2)
        first.flags = second.flags = self.flags(key=None)
        first.start_daemon()
        self.cluster.wait_ready(first, WAIT_SECONDS)
        second.start_daemon()
        self.wait_shut_out(second, "n1 at 127.0.0.1:7601", "listen.peer")
        self.assertEqual(first.get("/v1/state/cart", method="PUT", body="tea").status // 100, 2)
        self.assertNotIn("lease_lost", first.daemon.log())

    def test_a_stale_row_does_not_lead_into_the_cluster_that_now_has_its_address(self):
        old, new = self.members(2)
        self.start_together([old])
        old.kill()
        self.server.sql("CREATE DATABASE other")
        old.name, old.flags = "foreigner", self.flags(database="other")  # the same key and cluster name
        self.start_together([old])
        self.start_together([new])
        self.assertEqual([member["name"] for member in old.members()], ["foreigner"])

    def test_the_sides_of_a_partition_merge_again(self):
        hosts = self.members(3)
        self.start_together(hosts)
        self.network.part([0], [1, 2])
        wait_until(lambda: "cannot reach n2" in hosts[0].obstacle(), WAIT_SECONDS, "n1 is outvoted", self.running())
        self.network.mend()
        self.form_cluster(hosts)

    def test_the_commands_of_the_compose_file_form_a_cluster(self):
        """Two apps under `ringside run` and a gateway, each with its own host name and folder, as in containers."""
        self.members(3)
        services = yaml.safe_load((ROOT / "config" / "compose" / "postgres.yaml").read_text(encoding="utf-8"))["services"]
        settings = {"RINGSIDE_CLUSTER_KEY_FILE": str(self.folder / "key"), "RINGSIDE_STATE_STORE": self.flags()[-1]}
        for host, service in zip(self.cluster.hosts, ("gateway", "app", "app")):
            self.assertCountEqual(services[service]["environment"], settings)
            home = self.folder / host.name / "shop"
            home.mkdir(parents=True)
            words = shlex.split(services[service]["command"].replace("/demo/", f"{ROOT}/config/compose/"))
            command = host.namespace.enter("unshare", "--uts", "sh", "-ec", f'hostname {host.name}; exec "$@"', "-", host.binary, *words)
            folders = dict.fromkeys(("XDG_RUNTIME_DIR", "XDG_STATE_HOME"), str(home))
            host.daemon = Process(host.name, command, home / "log", cwd=home, env=clean_environment() | host.environment | settings | folders)

        def ask(host, *command):
            return subprocess.run(host.namespace.enter(*command), capture_output=True, text=True, env=clean_environment(), check=False).stdout

        gateway = self.cluster.hosts[0]
        wait_until(lambda: all(ask(host, host.binary, "members").count("alive") == 3 for host in self.cluster.hosts), WAIT_SECONDS,
                   "all three know each other", self.running())
        self.assertIn('"count": 1', ask(gateway, "curl", "--silent", "-X", "POST", "localhost:8080/later", "-H", "Ringside-Key: order:1"))
