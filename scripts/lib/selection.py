"""Chooses the groups of tests that `scripts/test --changed` runs (daemon/decisions/0103). As a program, it tests itself."""
import fnmatch
import functools
import pathlib
import random
import subprocess
import unittest
import zlib
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
NIGHTLY_PARTS = 12
BUILD = "CMake scripts/cmake/ tests/CMakeLists.txt "  # for the groups that have programs of their own
# Each of these modules reaches from the API through the workers and the threads of the keys to the store.
FEATURES = "daemon/ownership/ " + "".join(f"daemon/{file.parent.name}/ " for file in sorted(ROOT.glob("daemon/*/feature.cpp")))


class Group(NamedTuple):
    """run_tests.py has the steps of a group without files."""
    paths: str  # a change chooses the group if a path begins with one of these patterns, or is one of its files
    files: str = ""  # patterns of its files for pytest, below tests/
    heavy: bool = False  # costs five minutes or more
    rotates: bool = True  # a commit's hash may choose it


GROUPS = {
    "slow": Group("*", rotates=False, files="""
        cluster/api/test_events cluster/api/test_reads cluster/api/test_scatter cluster/app/test_drain cluster/app/test_rolling
        cluster/control/test_app_health cluster/control/test_names cluster/control/test_remembered_members cluster/dapr/test_dapr
        cluster/dapr/test_faults cluster/dapr/test_import cluster/dapr/test_moves cluster/enqueue/test_sql_function
        cluster/items/test_commands cluster/items/test_large_keys cluster/items/test_stores cluster/keys/test_key_history
        cluster/keys/test_refused_requests cluster/keys/test_slow_keys cluster/keys/test_state_* cluster/keys/test_stored_responses
        cluster/keys/test_turn_details cluster/messages/test_backlogs cluster/messages/test_dead_messages cluster/messages/test_fairness
        cluster/messages/test_job_tools cluster/messages/test_poison cluster/messages/test_queue_limits cluster/messages/test_transfers
        cluster/obs/test_traces cluster/ownership/test_hosts_with_room cluster/ownership/test_moves* cluster/ownership/test_other_points
        cluster/ownership/test_silence cluster/ownership/test_spill cluster/ownership/test_stay cluster/routes/test_*sessions
        cluster/run/test_run cluster/security/test_keyring cluster/sockets/test_cached_rooms cluster/sockets/test_closes
        cluster/sockets/test_crowds cluster/sockets/test_fairness cluster/sockets/test_faults cluster/sockets/test_keepalive
        cluster/sockets/test_limits cluster/sockets/test_recovery cluster/sockets/test_release_store cluster/sockets/test_retries
        cluster/sockets/test_surroundings cluster/sockets/test_turned_away cluster/store/test_backups cluster/store/test_cache
        cluster/store/test_check cluster/store/test_clock cluster/store/test_failover cluster/store/test_growth cluster/store/test_load
        cluster/store/test_pools cluster/store/test_power cluster/store/test_proxies cluster/store/test_queries cluster/store/test_rows
        cluster/store/test_servers cluster/store/test_setup cluster/streams/test_backups cluster/streams/test_cache
        cluster/streams/test_faults cluster/streams/test_growth cluster/streams/test_moves cluster/streams/test_own_calls
        cluster/streams/test_slow_clients cluster/streams/test_stores cluster/streams/test_vanished_host cluster/swim/test_cluster_ids
        cluster/swim/test_faults cluster/swim/test_hostile_peers cluster/swim/test_replacement cluster/tools/test_dev
        cluster/worker/test_app_connections cluster/worker/test_slow_* interop/test_balancers interop/test_grpc interop/test_linearizable
        interop/test_npm_client interop/test_tchannel_apps monkey/test_monkey packaging/test_host_app packaging/test_package
        scenarios/test_*"""),
    "containers": Group("Dockerfile .dockerignore config/compose/ config/guide/operations/containers.md daemon/run/ daemon/app/cpu_limit "
                        "scripts/bootstrap scripts/lib/image_files tests/packaging/engine", "packaging/test_engine", heavy=True),
    "kubernetes": Group("config/kubernetes/ config/guide/operations/kubernetes scripts/lib/kubernetes_node scripts/lib/image_files tests/kubernetes/",
                        "kubernetes/test_*", heavy=True),
    "app servers": Group("proto/http1/ daemon/worker/upstream/ tests/interop/app_servers/", "interop/test_app_servers", heavy=True),
    "frameworks": Group("proto/websocket/ daemon/routes/ config/guide/how-to/frameworks tests/interop/frameworks/", "interop/test_frameworks",
                        heavy=True),
    "production": Group("proto/http/origin daemon/worker/request/handshake daemon/worker/exchange/upstream_head config/guide/how-to/host-and-csrf "
                        "tests/interop/production/", "interop/test_production"),
    "nemesis": Group(FEATURES + "daemon/store/ daemon/key_service/ scripts/lib/postgres tests/interop/nemesis_", "interop/test_nemesis", heavy=True),
    "backup faults": Group(FEATURES + "daemon/store/ daemon/cli/", "cluster/*/test_backup_faults"),
    "browser": Group(FEATURES + "daemon/api/ config/examples/ scripts/cmake/embed_page tests/browser/", "browser/test_*"),
    "site": Group("config/guide/ config/mkdocs.yml config/CHANGELOG.md README.md proto/spec/ proto/clients/*/README.md "
                  "scripts/lib/docs_site scripts/lib/site_", "docs/test_site"),
    "Dapr's SDKs": Group("daemon/dapr/ tests/interop/dapr/", "interop/test_dapr_apps"),
    "stream clients": Group("daemon/streams/ tests/interop/streams/", "interop/test_stream_*"),
    "socket clients": Group("proto/websocket/ daemon/sockets/ config/balancers/haproxy "
                            "config/guide/how-to/socket-clients tests/interop/sockets/", "interop/test_socket_clients interop/test_socket_matrix"),
    "libraries": Group(FEATURES + "proto/clients/ proto/vectors/clients/ config/examples/ daemon/worker/state/ tests/interop/libraries/ "
                       "tests/interop/example_apps", "interop/test_libraries* interop/test_example_apps"),
    "shop": Group("daemon/enqueue/ daemon/messages/ daemon/store/postgres_functions config/examples/shop/ tests/interop/shop/", "interop/test_shop"),
    "traced app": Group("daemon/trace/ tests/apps/traced_", "interop/test_traced_app"),
    "cron": Group("daemon/calendar/ tests/interop/cron_ tests/interop/frameworks/packages/cronsim", "interop/test_cron"),
    "stopped agent": Group("daemon/messages/ daemon/worker/exchange/http_exchange "
                           "tests/apps/pydantic_ tests/interop/frameworks/packages/pydantic_", "interop/test_stopped_agent"),
    "benchmarks": Group(BUILD + FEATURES + "tests/bench/ scripts/lib/pgo daemon/forward/ daemon/net/"),
    "epoll": Group("daemon/net/ daemon/worker/downstream/ daemon/worker/upstream/ tests/unit/net/"),
    "both builds": Group(BUILD + FEATURES + "proto/ daemon/net/ daemon/worker/ tests/cluster/ tests/monkey/"),
    "fuzzing": Group(BUILD + FEATURES + "proto/ daemon/api/ daemon/config/ daemon/routes/ daemon/worker/request/ scripts/lib/fuzz tests/fuzz/"),
    "gossip": Group(BUILD + "daemon/swim/ daemon/ring/ daemon/sim/ proto/ringpop/ scripts/lib/budgets tests/sim/ tests/unit/sim/"),
    "slow simulations": Group("tests/unit/sim/ tests/unit/rooms/", heavy=True),
    "brief races": Group("daemon/keys/commit_queue daemon/keys/row.hpp daemon/obs/ daemon/trace/span_queue daemon/dapr/actors "
                         "daemon/forward/write_reuse daemon/worker/upstream/app_ tests/monkey/", heavy=True),
    "races": Group(FEATURES + "daemon/key_service/ daemon/store/ daemon/net/io_thread", heavy=True, rotates=False),
}


@functools.cache
def files_of(name):
    return sorted(str(file.relative_to(ROOT)) for pattern in GROUPS[name].files.split() for file in ROOT.glob(f"tests/{pattern}.py"))


def git(*words):
    """The lines of the output, or none if git fails."""
    done = subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False)
    return done.stdout.splitlines() if done.returncode == 0 else []


def change(base):
    """The base and the paths that differ from it, committed or not. There are none if the history lacks the base."""
    for each in [base] if base else ["@{upstream}", "HEAD^"]:
        if paths := git("diff", "--name-only", "--no-renames", "--merge-base", each, "--"):
            return each, paths + git("ls-files", "--others", "--exclude-standard")
    return None, []


def choose(paths, commit):
    """The chosen groups with their reasons, and the part of the nightly tests."""
    chosen = {}
    for name, group in GROUPS.items():
        patterns = [*group.paths.split(), *files_of(name)]
        if matches := [path for pattern in patterns for path in fnmatch.filter(paths, f"{pattern}*")]:
            chosen[name] = f"{matches[0]} has changed"
    chance = random.Random(commit)
    has_heavy = any(GROUPS[name].heavy for name in chosen)
    if others := [name for name, group in GROUPS.items() if group.rotates and name not in chosen and not (has_heavy and group.heavy)]:
        chosen[chance.choice(others)] = f"drawn from the hash {commit}"
    return chosen, chance.randint(1, NIGHTLY_PARTS)


def nightly_part(item):
    """The part to which a test of pytest belongs. A file stays together, since its tests share clusters. Slow variants are spread."""
    name = item.name if item.get_closest_marker("nightly") else item.path.name
    return zlib.crc32(name.encode()) % NIGHTLY_PARTS + 1


class SelfTest(unittest.TestCase):
    def test_each_pattern_matches_a_file(self):
        for group in GROUPS.values():
            for pattern in group.paths.split():
                self.assertTrue(any(ROOT.glob(f"{pattern.rstrip('*')}*")), pattern)
            for pattern in group.files.split():
                self.assertTrue(any(ROOT.glob(f"tests/{pattern}.py")), pattern)

    def test_no_file_is_in_two_groups(self):
        files = [file for name in GROUPS for file in files_of(name)]
        self.assertCountEqual(files, set(files))

    def test_a_changed_test_runs(self):
        for name in GROUPS:
            for file in files_of(name):
                self.assertEqual(choose([file], "0")[0].get(name), f"{file} has changed")

    def test_the_hashes_combine_each_group_with_each_nightly_part(self):
        choices = [choose(["README.md"], str(commit)) for commit in range(2000)]
        self.assertEqual({(name, part) for groups, part in choices for name in groups},
                         {(name, part + 1) for name in GROUPS.keys() - {"races"} for part in range(NIGHTLY_PARTS)})

    def test_a_change_of_the_keys_gets_at_most_one_heavy_group(self):
        paths = [str(file.relative_to(ROOT)) for file in ROOT.glob("daemon/keys/*")]
        for commit in range(100):
            self.assertLessEqual(sum(GROUPS[name].heavy for name in choose(paths, str(commit))[0]), 1)


if __name__ == "__main__":
    unittest.main()
