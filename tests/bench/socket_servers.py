"""The candidates of `scripts/dev bench sockets`: how each is started, and what its clients say. Their programs are in socket_peers/."""
import configparser
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import peers
from cluster import fetch
from messages import new_cluster, new_folder
from processes import Process, accepts, anonymous_bytes, die_with_parent, free_port, wait_until

TEXT = "0123456789" * 10


def program(name):
    """A file of socket_peers/, beside the installed packages."""
    return peers.need("bench/socket_peers") / name


def family(pid):
    """The process and all its descendants."""
    children = []
    for other in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # that process has just ended
            if b"\nPPid:\t%d\n" % pid in pathlib.Path(f"/proc/{other}/status").read_bytes():
                children.append(int(other))
    return [pid, *(each for child in children for each in family(child))]


class Server:
    """A fresh server with its app and its clients, which all end with the ExitStack `ends`. With `counts`, each message changes the
    state of its room. A subclass has a `name`, and a `start` that returns the server's Process."""
    message = TEXT  # asks for an echo
    most_rooms = sys.maxsize

    def __init__(self, ends, options, counts=False):
        self.ends, self.options, self.folder, self.port = ends, options, new_folder(ends), free_port()
        self.prefix = "/state/" if counts else "/echo/"
        self.rooms = set()
        self.process = self.start()
        self.pids = family(self.process.pid)
        self.clients = ends.enter_context(subprocess.Popen(["node", program("clients.js"), TEXT], stdin=subprocess.PIPE,
                                                           stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent))
        ends.callback(self.clients.kill)

    def spawn(self, name, argv, *ports):
        process = Process(name, argv, self.folder / f"{name}.log", env={"PATH": os.environ["PATH"]}, cwd=self.folder)

        def stop():
            for pid in family(process.pid) if process.running() else []:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            process.wait()

        self.ends.callback(stop)
        wait_until(lambda: all(map(accepts, ports)), 60, f"{name} listens", [process])
        return process

    def start_app(self):
        port = free_port()
        self.spawn("app", ["node", program("app.js"), self.name, port], port)
        return port

    def ask(self, command, **values):
        """The result of a command of clients.js. Ends the benchmark if the clients have given up."""
        with contextlib.suppress(BrokenPipeError):
            os.write(self.clients.stdin.fileno(), json.dumps([command, values]).encode() + b"\n")
        if not (line := self.clients.stdout.readline()):
            sys.exit(f"bench: the clients of {self.name} gave up\n{self.process.tail()}")
        return json.loads(line)

    def connect(self, count, apart):
        """Opens `count` more sockets: each in a new room if `apart`, else all in room-0."""
        rooms = [f"room-{len(self.rooms) + number if apart else 0}" for number in range(count)]
        self.rooms.update(rooms)
        self.ask("connect", targets=list(map(self.target, rooms)))

    def target(self, room):
        return {"url": f"ws://127.0.0.1:{self.port}{self.prefix}{room}"}

    def publication(self, room):
        """The POST that sends TEXT to all sockets of the room."""
        return {"url": f"http://127.0.0.1:{self.port}{self.prefix}{room}", "body": TEXT}

    def counted(self):
        """The number of messages by the state of all rooms."""
        return sum(fetch(self.port, self.prefix + room).json() for room in self.rooms)

    def cpu_seconds(self):
        """User and system time. /proc counts in steps of 10 ms, which is more than a broadcast takes. So this reads the clock that
        clock_getcpuclockid(3) would name."""
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def memory_bytes(self):
        return sum(map(anonymous_bytes, self.pids))


class Ringside(Server):
    name = "ringside"

    def start(self):
        cluster, config = new_cluster(self.ends, self.options.binary), self.folder / "config.yaml"
        config.write_text(json.dumps({"routes": [{"match": self.prefix + "{room}", "key": "{room}", "socket": True}]}), encoding="ascii")
        self.host = cluster.add("a", app_command=["node", program("app.js")], flags=[
            "--config", config, "--state-store", f"file:{self.folder}/state.db", "--listen-ingress", f"127.0.0.1:{self.port}",
            *self.options.flags])
        cluster.start()
        return self.host.daemon

    def publication(self, room):
        return {"url": f"http://{self.host.api_address}/v1/sockets/{room}", "body": TEXT}

    def key_writes(self):
        lines = self.host.get("/metrics").body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith("ringside_state_writes_total"))

    def commits(self):
        """All transactions that have written to the store. SQLite counts them in the header of its WAL index."""
        return int.from_bytes((self.folder / "state.db-shm").read_bytes()[8:12], sys.byteorder)


class Centrifugo(Server):
    """Its proxies pass connections and calls to the app. A room is a channel."""
    name = "centrifugo"
    message = json.dumps({"id": 2, "rpc": {"method": "echo", "data": TEXT}})

    def start(self):
        app = f"http://127.0.0.1:{self.start_app()}/centrifugo"
        (self.folder / "config.json").write_text(json.dumps({
            "http_server": {"address": "127.0.0.1", "port": self.port},
            "http_api": {"insecure": True},
            "usage_stats": {"disabled": True},
            "log": {"level": "error"},
            # Its pings are messages, which our clients do not answer.
            "client": {"ping_interval": "24h", "proxy": {"connect": {"enabled": True, "endpoint": f"{app}/connect", "timeout": "30s"}}},
            "rpc": {"without_namespace": {"proxy_enabled": True}, "proxy": {"endpoint": f"{app}/rpc", "timeout": "30s"}},
        }), encoding="ascii")
        return self.spawn(self.name, [peers.need("bench/centrifugo")], self.port)

    def target(self, room):
        return {"url": f"ws://127.0.0.1:{self.port}/connection/websocket", "hello": json.dumps({"id": 1, "connect": {"data": room}})}

    def publication(self, room):
        return {"url": f"http://127.0.0.1:{self.port}/api/publish", "body": json.dumps({"channel": room, "data": TEXT})}


class Workerd(Server):
    """It runs the handler itself, and has no app."""
    name = "workerd"
    most_rooms = 500  # each is a database with open files

    def start(self):
        binary = next(program("node_modules").glob("@cloudflare/workerd-*/bin/workerd"), None)
        if not binary:
            sys.exit("bench: npm has installed no workerd for this machine; leave it out with --peers")
        return self.spawn(self.name, [binary, "serve", program("workerd.capnp"), f"--socket-addr=clients=127.0.0.1:{self.port}",
                                      f"--directory-path=store={self.folder}"], self.port)


class Ws(Server):
    name = "ws"

    def start(self):
        return self.spawn(self.name, ["node", program("gateway.js"), self.port, self.start_app()], self.port)


class Pushpin(Server):
    """WebSocket-over-HTTP with the package's settings, but without the log of requests and the limit of 2,500 deliveries a second."""
    name = "pushpin"

    def start(self):
        config = configparser.ConfigParser(interpolation=None)
        if not shutil.which("pushpin") or not config.read("/etc/pushpin/pushpin.conf"):
            sys.exit("bench: Pushpin is not installed; it is the distribution's package `pushpin`")
        self.publish_port = free_port()
        local = "ipc://{rundir}/{ipc_prefix}"
        config.read_dict({
            "global": {"rundir": self.folder},
            "runner": {"services": "condure,zurl,pushpin-proxy,pushpin-handler", "http_port": f"127.0.0.1:{self.port}",
                       "logdir": self.folder, "log_level": 1},
            "proxy": {"routesfile": "routes", "updates_check": "off", "zurl_out_specs": local + "zurl-in",
                      "zurl_out_stream_specs": local + "zurl-in-stream", "zurl_in_specs": local + "zurl-out"},
            "handler": {"message_rate": 10**6, "push_in_http_port": self.publish_port, "push_in_spec": local + "push",
                        "push_in_sub_specs": local + "sub", "command_spec": local + "command"}})
        with open(self.folder / "pushpin.conf", "w", encoding="utf-8") as file:
            config.write(file, space_around_delimiters=False)
        (self.folder / "routes").write_text(f"* 127.0.0.1:{self.start_app()},over_http\n", encoding="ascii")
        process = self.spawn(self.name, ["pushpin", f"--config={file.name}"], self.port, self.publish_port)
        wait_until(self.reaches_app, 60, "the processes of Pushpin have found each other", [process])
        return process

    def reaches_app(self):
        try:
            return fetch(self.port, "/", timeout=1).status == 200
        except OSError:
            return False

    def publication(self, room):
        item = {"channel": room, "formats": {"ws-message": {"content": TEXT}}}
        return {"url": f"http://127.0.0.1:{self.publish_port}/publish/", "body": json.dumps({"items": [item]})}


SERVERS = {server.name: server for server in (Centrifugo, Workerd, Ws, Pushpin, Ringside)}
