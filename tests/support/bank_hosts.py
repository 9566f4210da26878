"""Builds tests/bench/transfers.go, and starts hosts that have it or transfers.js as their app."""
import pathlib
import subprocess

SOURCE = pathlib.Path(__file__).resolve().parent.parent / "bench" / "transfers.go"
IN_NODE = ["node", SOURCE.with_suffix(".js")]


def build(folder):
    program = pathlib.Path(folder) / "transfers"
    subprocess.run(["go", "build", "-o", program, SOURCE], check=True)
    return program


def start(cluster, names, command, flags):
    for name in names:
        host = cluster.add(name, app_command=command, flags=flags)
        host.app_command = [*command, "app", host.api_port]  # the calls of a turn must reach the app's own ringside
    cluster.start()
    cluster.wait_agreed()
