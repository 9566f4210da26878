"""A normal start logs no warning, in any order of apps and seeds. Trouble that lasts does."""
import re
import signal
import subprocess
import unittest

from support import ECHO, ClusterTest, free_port, run, sanitized, wait_until

# The steady clock of the control thread, which is the main thread, runs 60 times as fast. libfaketime would also move the
# deadlines of the other threads.
FAST_CLOCK = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec* time) {
  static long long first;
  const int result = syscall(SYS_clock_gettime, clock, time);
  if (clock != CLOCK_MONOTONIC || gettid() != getpid()) return result;
  long long now = time->tv_sec * 1000000000LL + time->tv_nsec;
  if (first == 0) first = now;
  now = first + 60 * (now - first);
  *time = (struct timespec){now / 1000000000, now % 1000000000};
  return result;
}
"""
needs_preload = unittest.skipIf(sanitized(), "a sanitizer does not start after a preloaded library")


def warnings(host):
    return set(re.findall(r"^\S+ (?:warn|error) (\w+)", host.daemon.log(), re.MULTILINE))


class QuietStart(ClusterTest):
    def fast_clock(self):
        library = self.folder / "fast_clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=FAST_CLOCK, text=True, check=True)
        return {"LD_PRELOAD": str(library)}

    def start_early(self, *flags, environment=None):
        """Starts a daemon before its app and its seed, and before a seed file exists."""
        a, b = self.cluster.add("a", app_command=ECHO, flags=flags, environment=environment), self.cluster.add("b")
        a.seeds = [b.peer, f"file:{self.folder / 'seeds'}"]
        a.start_daemon()
        return a, b

    def test_an_app_and_seeds_that_start_later_are_no_warning(self):
        a, b = self.start_early("--join-alone", "true")
        for event in ("app_not_up_yet", "seed_unusable", "join_failing", "serving_alone"):
            self.assert_logs(a.daemon, event)
        a.start_app()
        b.start_daemon()
        self.assertEqual(run("wait", "--for", "members=2", "--addr", a.api_address, timeout=40)[0], 0)
        a.daemon.kill(signal.SIGTERM)
        self.assertEqual(a.daemon.wait(20), 0)
        self.assertEqual(warnings(a), set())

    @needs_preload
    def test_with_join_alone_a_remembered_member_may_stay_away(self):
        flags = ["--join-alone", "true", "--node-data-dir", self.folder / "a", "--observability-log-level", "debug"]
        a = self.start_host("a", *flags)
        b = self.start_host("b", seeds=[a.peer])
        wait_until(lambda: (file := self.folder / "a" / "members").exists() and b.peer in file.read_text(), 20,
                   "a remembers b", [a.daemon])
        for host in (a, b):
            host.kill()
        a.environment = self.fast_clock()
        earlier = len(a.daemon.log())
        a.start_daemon()
        wait_until(lambda: "warn app_not_up_yet" in a.daemon.log()[earlier:], 20, "the start is over", [a.daemon])
        rounds = a.daemon.log().count("joined=0")
        wait_until(lambda: a.daemon.log().count("joined=0") > rounds + 1, 20, "two more rounds fail", [a.daemon])
        self.assertNotIn("join_failing", a.daemon.log())

    @needs_preload
    def test_an_app_and_seeds_that_stay_away_are_warnings(self):
        a, _ = self.start_early(environment=self.fast_clock())
        wait_until(lambda: warnings(a) >= {"app_not_up_yet", "seed_unusable", "join_failing"}, 20, "it warns", [a.daemon])

    def test_a_seed_of_another_cluster_is_a_warning_at_once(self):
        a = self.start_host("a", "--cluster", "shop")
        self.assert_logs(self.start_host("b", "--cluster", "blog", seeds=[a.peer]).daemon, "warn join_failing")

    def test_wait_advises_starting_a_daemon_only_when_it_gives_up(self):
        address = f"127.0.0.1:{free_port()}"
        code, _, text = run("wait", "--timeout", "1s", "--addr", address)
        self.assertEqual((code, text.splitlines()[0]), (5, f"waiting: nothing is listening at {address}"))
        self.assertIn("start one with `ringside agent`", text.splitlines()[-1])
