#!/usr/bin/env python3
"""Real app servers behind ringside: `scripts/dev interop apps`.

Each server of the table (servers.py) gets the same requests (checks.py) in three ways: directly, each request on its own
connection; through HAProxy; through ringside, both without settings for this server. Each way has its own instance of the
server. Fails if ringside loses more requests of a kind than the direct way or HAProxy, at any server. Behind
ringside, each app must also report a path that agrees with its key.
"""
import argparse
import collections
import contextlib
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib"), str(HERE.parent)]
import namespaces  # noqa: E402
from checks import CHECKS, RENEWAL_CLIENTS, RENEWALS, REPEATS_LOST, Trial  # noqa: E402
from cluster import Cluster  # noqa: E402
from processes import Process, Timeout, accepts, free_port, wait_until  # noqa: E402
from servers import SERVERS  # noqa: E402

AT_ONCE = 4  # trials; they mostly wait
PATH = os.environ["PATH"] + ":/usr/sbin"

HAPROXY = """
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
listen entry
  bind 127.0.0.1:{port}
  server app {app}{protocol}
"""

RINGSIDE = """
listen: {{ingress: ["127.0.0.1:{port}"]}}
routes: [{{match: "/k/{{k}}/**", key: "{{k}}"}}, {{match: "/docs/{{name...}}", key: "{{name}}"}}, {{match: "/**", key: "all"}}]
app: {{protocol: {protocol}}}
"""


def missing(server):
    """What this machine lacks for a server; "" if nothing."""
    return " ".join(need for need in server.needs.split() if not shutil.which(need, path=PATH) and not os.path.exists(need))


def start(name, command, folder, where, stack, environment=None):
    """A process that listens on this port or socket and ends with the stack."""
    process = Process(name, command, folder / f"{name}.log".replace("/", "-"), env={**os.environ, "PATH": PATH, **(environment or {})})
    stack.callback(process.stop)
    wait_until(lambda: accepts(where), 90, f"{name} listens", [process])
    return process


def start_server(server, folder, apps, stack):
    """Its process and what it listens on: a port or the path of a socket."""
    port = free_port()
    where = folder / "socket" if "{folder}/socket" in server.command else port
    places = {"port": port, "folder": folder, "apps": apps}
    for name, text in server.files.items():
        (folder / name).write_text(text.format(**places), encoding="ascii")
    environment = {name: text.format(**places) for name, text in server.environment.items()}
    return start(server.name, shlex.split(server.command.format(**places)), folder, where, stack, environment), where


def address(where):
    """The address in the form of ringside's `app.address`."""
    return f"127.0.0.1:{where}" if isinstance(where, int) else f"unix:{where}"


def directly(_server, app, _folder, _stack, _binary):
    return app


def haproxy(server, app, folder, stack, _binary):
    port, config = free_port(), folder / "haproxy.cfg"
    protocol = " proto h2" if server.protocol == "h2c" else ""
    target = address(app).replace("unix:", "unix@")
    config.write_text(HAPROXY.format(port=port, app=target, protocol=protocol), encoding="ascii")
    start("HAProxy", ["haproxy", "-db", "-f", config], folder, port, stack)
    return port


def ringside(server, app, folder, stack, binary):
    port, config = free_port(), folder / "ringside.yaml"
    config.write_text(RINGSIDE.format(port=port, protocol=server.protocol), encoding="ascii")
    cluster = stack.enter_context(Cluster(binary, folder))
    cluster.add("a", app_address=address(app), flags=["-c", config])
    cluster.start()
    return port


WAYS = {"direct": directly, "HAProxy": haproxy, "ringside": ringside}


def attempt(server, way, apps, binary, rounds):
    """Runs all checks of one server in one way, several times: number of requests, the failed ones, and the end of the server's log."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="server-", dir=apps.parent))
    folder.chmod(0o777)  # Apache's processes have a user of their own
    os.chdir(folder)  # where some servers leave files
    with contextlib.ExitStack() as stack:
        trial = None
        try:
            process, app = start_server(server, folder, apps, stack)
            trial = Trial(WAYS[way](server, app, folder, stack, binary), way, server, process)
            for check in CHECKS * rounds:
                trial.check = check.__name__
                check(trial)
        except Timeout as late:
            if trial is None:
                return {"asked": 1, "failures": [("start", "", str(late))]}
            trial.failures.append((trial.check, "", str(late)))
        return {"asked": trial.asked, "failures": trial.failures, "log": process.tail(30)}


def build_apps(servers, folder):
    """A copy of apps/ that every user may read, with what must be compiled."""
    apps = folder / "apps"
    shutil.copytree(HERE / "apps", apps)
    folder.chmod(0o755)
    for command in {server.build for server in servers if server.build}:
        subprocess.run(shlex.split(command.format(apps=apps)), check=True, stdin=subprocess.DEVNULL)
    return apps


def run(servers, ways, binary, rounds):
    """{server's name: {way: outcome}}"""
    with tempfile.TemporaryDirectory(prefix="ringside-apps-") as name, ProcessPoolExecutor(AT_ONCE) as pool:
        apps = build_apps(servers, pathlib.Path(name))
        pending = {(server.name, way): pool.submit(attempt, server, way, apps, binary, rounds) for server in servers for way in ways}
        outcomes = {server.name: {} for server in servers}
        for (server, way), result in pending.items():
            outcomes[server][way] = result.result()
        return outcomes


def worse(outcome):
    """Whether ringside loses more requests of any kind than another way, apart from those whose loss is chance."""
    lost = {way: collections.Counter(check for check, _, _ in result["failures"]) for way, result in outcome.items()}
    ours = lost.pop("ringside", {})
    if "spellings" in ours:  # only ringside gives the app a key
        return True
    if ours.pop(REPEATS_LOST, 0) > RENEWALS * RENEWAL_CLIENTS:  # more than were in flight
        return True
    return any(count > of_other[check] for check, count in ours.items() for of_other in lost.values())


def table(outcomes):
    print(f"{'failed of asked':<32}" + "".join(f"{way:>14}" for way in WAYS))
    for server, outcome in outcomes.items():
        cells = (f"{len(outcome[way]['failures'])} of {outcome[way]['asked']}" if way in outcome else "-" for way in WAYS)
        print(f"{server:<32}" + "".join(f"{cell:>14}" for cell in cells) + ("   WORSE" if worse(outcome) else ""))


def explain(server, outcome, most=3):
    """Lines with the first failures of each check."""
    for way, result in outcome.items():
        for check in dict.fromkeys(check for check, _, _ in result["failures"]):
            failures = [f"{request}: {came}" for of, request, came in result["failures"] if of == check]
            yield f"  {server}, {way}, {check}, {len(failures)} failed:"
            yield from (f"    {failure}" for failure in failures[:most])
        if way == "ringside" and worse(outcome) and "log" in result:
            yield result["log"]


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev interop apps", description=__doc__)
    parser.add_argument("names", nargs="*", help="only servers with one of these texts in their names")
    parser.add_argument("--binary", default=ROOT / "build" / "release" / "ringside", type=pathlib.Path)
    parser.add_argument("--ways", default=",".join(WAYS), help="comma-separated (default %(default)s)")
    parser.add_argument("--rounds", type=int, default=1, help="how often each check is done (default %(default)s)")
    parser.add_argument("--json", action="store_true", help="all outcomes as JSON instead of the table")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        os.execvp("unshare", namespaces.isolated([sys.executable, *sys.argv, "--inside"]))
    wanted = [s for s in SERVERS if not options.names or any(n.lower() in s.name.lower() for n in options.names)]
    skipped = {server.name: missing(server) for server in wanted if missing(server)}
    outcomes = run([s for s in wanted if s.name not in skipped], options.ways.split(","), options.binary.resolve(), options.rounds)
    if options.json:
        print(json.dumps(outcomes))
        return 0
    table(outcomes)
    for server, outcome in outcomes.items():
        for line in explain(server, outcome):
            print(line)
    for server, what in skipped.items():
        print(f"skipped: {server}: this machine lacks {what} (scripts/bootstrap apps)")
    return any(worse(outcome) for outcome in outcomes.values())


if __name__ == "__main__":
    sys.exit(main())
