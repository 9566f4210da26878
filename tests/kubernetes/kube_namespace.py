"""A namespace for one test, with the Pod Security level "restricted", and the load in it."""
import contextlib
import json
import os
import pathlib
import secrets
import sys

from kube_cluster import PAUSE, run
from kube_images import BINARY, HERE, ROOT, STORE_PASSWORD
from processes import Process, Timeout, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
import counts  # noqa: E402

PATIENCE = 180  # seconds; a pod may take 75 s to end
LOGS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve() / "kubernetes"


def new_key():
    return run(BINARY, "keygen").strip()


def name_of(pod):
    return pod["metadata"]["name"]


def is_ready(pod):
    return any(each["type"] == "Ready" and each["status"] == "True" for each in pod["status"].get("conditions", []))


def restarts(pod):
    return sum(each["restartCount"] for kind in ("initContainerStatuses", "containerStatuses") for each in pod["status"].get(kind, []))


def process_in(pod, *words):
    """The pid of the pod's process whose command line begins with these words. None if this machine does not show it."""
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended, or belongs to another user
            command = [pathlib.Path(word).name for word in (folder / "cmdline").read_text(errors="replace").split("\0")]
            if tuple(command[:len(words)]) == words and f"/pods/{pod['metadata']['uid']}/" in (folder / "mountinfo").read_text():
                return int(folder.name)
    return None


class Namespace:
    def __init__(self, kubectl):
        self.name = f"ringside-test-{secrets.token_hex(3)}"
        self.command = [*kubectl, f"--namespace={self.name}"]
        self.readers = {}  # of logs, by the pod's uid
        (LOGS / self.name).mkdir(parents=True)
        self.apply({"kind": "Namespace", "metadata": {"name": self.name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.kubectl("wait", "--for=create", "serviceaccount/default", f"--timeout={PATIENCE}s")

    def delete(self):
        for reader in self.readers.values():
            reader.stop()
        self.kubectl("delete", "pod/load", "--ignore-not-found", "--wait=false")  # its connections would keep the others
        self.kubectl("delete", "namespace", self.name, "--wait=false")

    def kubectl(self, *words, **options):
        return run(*self.command, *words, **options)

    def apply(self, resource):
        self.kubectl("apply", "-f", "-", text=json.dumps({"apiVersion": "v1", **resource}))

    def start_pod(self, name):
        self.kubectl("apply", "-f", HERE / f"{name}.yaml")
        self.wait(lambda: is_ready(json.loads(self.kubectl("get", "pod", name, "-o", "json"))), f"{name} is ready")

    def set_secret(self, app, *keys):
        self.apply({"kind": "Secret", "metadata": {"name": f"{app}-ringside"},
                    "stringData": {"cluster_key": "\n".join(keys), "store_password": STORE_PASSWORD}})

    def pods(self, app="shop"):
        """Also those that are ending, but no gateways."""
        return json.loads(self.kubectl("get", "pods", f"--selector=ringside-cluster={app}-ringside,app!={app}-gateway", "-o", "json"))["items"]

    def get(self, pod, port, path, **options):
        return self.kubectl("get", "--raw", f"/api/v1/namespaces/{self.name}/pods/{pod}:{port}/proxy{path}", **options)

    def log(self, pod):
        return self.kubectl("logs", name_of(pod), "--container=ringside", "--timestamps")

    def members(self, pod):
        """The names of the members that are alive, as this pod sees them."""
        members = json.loads(self.kubectl("exec", name_of(pod), "--container=ringside", "--", "ringside", "members", "-o", "json"))
        return {member["name"] for member in members["members"] if member["status"] == "alive"}

    def wait(self, condition, what):
        try:
            return wait_until(condition, PATIENCE, what, pause=PAUSE)
        except Timeout as timeout:
            timeout.add_note(self.describe())
            raise

    def wait_ready(self, replicas, app="shop", ending=False):
        """Returns the pods when there are this many, all ready. With `ending`, others may still be ending."""
        def ready():
            pods = self.pods(app)
            staying = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
            return len(staying) == replicas and all(map(is_ready, staying)) and (ending or staying == pods) and staying
        pods = self.wait(ready, f"{replicas} pods of {app} are ready")
        for pod in pods:
            self.keep_log(pod)
        return pods

    def keep_log(self, pod):
        """Kubernetes deletes the log with its pod."""
        if pod["metadata"]["uid"] not in self.readers:
            self.readers[pod["metadata"]["uid"]] = Process(
                name_of(pod), [*self.command, "logs", "--follow", name_of(pod), "--container=ringside"], LOGS / self.name / f"{name_of(pod)}.log")

    def describe(self):
        return "\n".join(self.kubectl(*words, check=False) or "" for words in (
            ["get", "pods", "-o", "wide"], ["events", "--types=Warning"], ["logs", "--selector=app=postgres", "--tail=5"],
            ["logs", "--selector=ringside-cluster", "--all-containers", "--prefix", "--ignore-errors", "--tail=15"])
        ) + f"the logs of ended pods are in {LOGS / self.name}"


class Load:
    """The clients of shop/load.go. After stop(), `requests`, `answers` and `sockets` have the records of all that has ended.
    `turns` has the POSTs with long turns, and `runs` the calls of their handlers. `players` has the sockets of shop/rooms.go."""

    def __init__(self, namespace):
        self.namespace = namespace
        self.requests = self.answers = self.sockets = self.turns = self.runs = self.players = self.counts = None
        namespace.start_pod("load")
        self.go_on(9)  # until the last stream is open

    def go_on(self, seconds):
        self.namespace.get("load", 8000, f"/more?counts={100 * seconds}")

    def add_long_turns(self):
        self.namespace.get("load", 8000, "/turns")
        self.go_on(10)  # until turns of every age run

    def add_players(self, service):
        self.namespace.get("load", 8000, f"/players?at={service}")
        self.go_on(2)  # until all have sent messages

    def stop(self):
        """Prints the figures."""
        records = json.loads(self.namespace.get("load", 8000, "/stop"))
        self.requests, self.answers, self.sockets = (sorted(records[kind], key=lambda each: each["due"]) for kind in ("count", "answer", "ws"))
        self.turns, self.runs, self.players = records["turn"], records["run"], records["rooms"]
        assert all(each["status"] == 200 for each in records["stored"]), [each for each in records["stored"] if each["status"] != 200]
        self.counts = counts.compare(self.requests, {each["key"]: int(each["said"]) for each in records["stored"]})
        seconds = [each["ended"] - each["due"] for each in self.requests]
        print(f"{self.counts}\nthe slowest request took {max(seconds):.2f} s, {sum(each > 1 for each in seconds)} took over 1 s; "
              f"{len(self.answers)} streamed answers, {len(self.cut_answers())} cut; "
              f"{len(self.sockets)} WebSockets ended, {len(self.cut_sockets())} without 1012")

    def failed_requests(self):
        return [each for each in self.requests if each["status"] != 200]

    def failed_turns(self):
        return [each for each in self.turns if each["status"] != 200]

    def overlapped_runs(self):
        def overlap(one, other):
            return one["key"] == other["key"] and one is not other and one["due"] < other["ended"] and other["due"] < one["ended"]
        return [each for each in self.runs if any(overlap(each, other) for other in self.runs)]

    def repeated_runs(self):
        first = {}
        return [each for each in self.runs if first.setdefault(each["turn"], each) is not each]

    def cut_answers(self):
        return [each for each in self.answers if (each["status"], each["said"]) != (200, "end")]

    def cut_sockets(self):
        """Includes the handshakes that ringside turned away, which also end with 101 and 1012, but have a Ringside-Error."""
        return [each for each in self.sockets if (each["status"], each["code"], each["said"]) != (101, "", "1012")]
