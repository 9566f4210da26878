"""Builds ringside with profile-guided optimisation: `scripts/dev build pgo`.

The first build counts which branches it takes. It runs under the loads of the benchmarks and of pgo_keys.py, on the loopback.
The second build is optimised for those counts. usage: pgo.py FOLDER
"""
import asyncio
import pathlib
import signal
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "bench"))
import dapr  # noqa: E402
import forward  # noqa: E402
import measure  # noqa: E402
import pgo_keys  # noqa: E402
from processes import wait_until  # noqa: E402
from proxies import KEYS, Scenario  # noqa: E402
from tchannel import TchannelBench  # noqa: E402

TOOLS = ["bench_app", "bench_actor_app", "bench_load", "bench_open_load", "bench_relay", "bench_tchannel_app", "bench_tchannel_load"]
TIMES = [0, 0.5]  # seconds of each load: warm-up, measurement
KEY_STEPS = 150  # the compiler takes code for cold if it has run much less often than that of forwarding


def build(folder, step):
    subprocess.run(["cmake", "--preset", "release", "-B", folder, f"-DRINGSIDE_PGO={step}"], cwd=ROOT, check=True,
                   stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", folder, "--quiet", "ringside", *TOOLS], check=True)


def write_counts(daemons):
    """A program writes its counts when it ends by itself."""
    for daemon in daemons:
        daemon.kill(signal.SIGTERM)
    for daemon in daemons:
        if daemon.wait(60) != 0:
            sys.exit(f"pgo: a daemon did not end well:\n{daemon.tail()}")


def train_forwarding(folder, scratch):
    with TchannelBench(folder, scratch) as bench:
        http = [*bench.ringside(), *bench.ringside_epoll(), *bench.ringside_tls()]
        for scenario in http:
            for connections, method in ((256, "GET"), (16, "GET"), (1, "GET"), (16, "POST")):
                measure.measure(scenario, [folder / "bench_load", scenario.port, connections, *TIMES, method])
            forward.download(scenario, 256 << 20)
        calls = bench.tchannel()
        for scenario in calls:
            measure.measure(scenario, [folder / "bench_tchannel_load", scenario.port, 8, 8, *TIMES])
        write_counts({daemon for scenario in http + calls for daemon in scenario.daemons})


def train_actors(folder, scratch):
    with dapr.Stands(folder, scratch) as stands:
        port, daemons = stands.ringside()
        wait_until(lambda: dapr.count(port, "first"), 60, "the app has the actors", daemons)
        for actors in (KEYS, KEYS, KEYS[:1]):
            measure.measure(Scenario("actors", port, actors, daemons), [folder / "bench_load", port, 64, *TIMES, "POST", dapr.PATH])
        write_counts(daemons)


def train_keys(folder, scratch):
    asyncio.run(pgo_keys.train(folder / "ringside", pathlib.Path(scratch), KEY_STEPS, write_counts))


def main():
    folder = pathlib.Path(sys.argv[1]).resolve()
    print("pgo: building a program that counts", flush=True)
    build(folder, "generate")
    for counts in folder.rglob("*.gcda"):
        counts.unlink()
    print("pgo: running it under load", flush=True)
    for train in (train_forwarding, train_actors, train_keys):
        with tempfile.TemporaryDirectory(prefix="ringside-pgo-") as scratch:
            train(folder, scratch)
    print(f"pgo: building {folder / 'ringside'}", flush=True)
    build(folder, "use")


if __name__ == "__main__":
    main()
