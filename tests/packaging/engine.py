"""A container engine for the tests of the Compose files, with the images that these files name.

Debian's dockerd runs in its own namespaces, with its data in memory. So it shares no ports, firewall rules, networks or
images with the engine of this machine, and all of it ends with the process that has started it. It reaches no registry: the base image
is a Debian that mmdebstrap makes of packages, once for each build folder.
"""
import functools
import hashlib
import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import tempfile
import unittest

from debian_root import apt_proxy
from shared import BINARY, CONFIG, ROOT, Process, Timeout, clean_environment, wait_until

COMPOSE = CONFIG / "compose"
BUILDS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve()
TOOLS = ("dockerd", "docker-init", "docker-compose", "mmdebstrap", "unshare", "nsenter", "ip", "iptables", "curl")
BASES = ("debian:12-slim", "python:3-slim")  # those of the Dockerfile; the Debian made here has Python
IN_CONTEXT = ("Dockerfile", "scripts/bootstrap", "scripts/lib/image_files", *(f"config/compose/{file.name}" for file in COMPOSE.iterdir()))
START = """
ip link set lo up
mkdir -p /run/containerd && mount -t tmpfs none /run/containerd  # else the engine would use the machine's
mkdir "$1/data" && mount -t tmpfs none "$1/data"
exec docker-init -- dockerd --data-root "$1/data" --exec-root "$1/run" --pidfile "$1/pid" --host "$2" --config-file "$1/none.json"
"""
HERE = pathlib.Path(__file__).resolve().parent


def make_base():
    """The archive with the Debian of the base images."""
    bootstrap = ROOT / "scripts" / "bootstrap"
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]  # the binary under test needs its libraries
    archive = BUILDS / "engine" / f"debian-{hashlib.sha256(bootstrap.read_bytes()).hexdigest()[:12]}.tar"
    if archive.exists():
        return archive
    archive.parent.mkdir(parents=True, exist_ok=True)
    unfinished = archive.with_suffix(".new.tar")
    done = subprocess.run(
        ["mmdebstrap", "--variant=apt", "--include=python3", "--dpkgopt=force-unsafe-io", f"--customize-hook=copy-in {bootstrap} /tmp",
         '--customize-hook=chroot "$1" bash /tmp/bootstrap image', release, unfinished],
        capture_output=True, text=True, check=False, env={**os.environ, **apt_proxy()})
    if done.returncode != 0:
        raise unittest.SkipTest(f"no Debian for the base image: {done.stderr.strip().splitlines()[-1]}")
    return unfinished.rename(archive)


class Engine:
    """Runs until stop(). Raises SkipTest where none can run."""

    def __init__(self):
        missing = [tool for tool in TOOLS if not shutil.which(tool)]
        if missing:
            raise unittest.SkipTest(f"{', '.join(missing)} not installed (scripts/bootstrap engine)")
        if os.geteuid() != 0:
            raise unittest.SkipTest("a container engine needs root")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-engine-"))
        (self.folder / "none.json").write_text("{}", encoding="ascii")
        host = f"unix://{self.folder}/socket"
        self.environment = {**clean_environment(), "DOCKER_HOST": host, "DOCKER_CONFIG": str(self.folder), "DOCKER_BUILDKIT": "0"}
        self.process = Process("dockerd", ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                                           "sh", "-ec", START, "-", self.folder, host], self.folder / "log")
        try:
            wait_until(lambda: self.run("docker", "version")[0] == 0, 60, "the engine answers", [self.process])
            self.make_images()
        except Timeout as problem:
            self.stop()
            raise unittest.SkipTest(f"no container engine can run here: {problem}") from problem
        except BaseException:
            self.stop()
            raise

    def stop(self):
        self.process.stop()
        shutil.rmtree(self.folder)

    def run(self, *command, timeout=120, cwd=None):
        """Exit code and output of a command that uses this engine, in its network."""
        inside = [] if command[0] in ("docker", "docker-compose") else ["nsenter", f"--net=/proc/{self.init}/ns/net"]
        done = subprocess.run([*inside, *map(str, command)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=timeout, check=False, env=self.environment, cwd=cwd)
        return done.returncode, done.stdout.strip()

    def must(self, *command, **options):
        code, output = self.run(*command, **options)
        assert code == 0, f"{' '.join(map(str, command))}: exit code {code}\n{output[-3000:]}"
        return output

    @functools.cached_property
    def init(self):
        """A process in the engine's network."""
        return int(pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text(encoding="ascii"))

    def make_images(self):
        """The Dockerfile's, around the binary under test."""
        self.must("docker", "import", make_base(), BASES[0])
        for name in BASES[1:]:
            self.must("docker", "tag", BASES[0], name)
        context = self.folder / "context"
        for name in IN_CONTEXT:
            (context / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, context / name)
        shutil.copy(BINARY, context / "ringside")
        for image, options in (("ringside", []), ("ringside-demo", ["--target=demo"])):
            self.must("docker", "build", "--build-arg=BINARY=ringside", f"--tag={image}", *options, context)

    def inspect(self, container, what):
        return self.must("docker", "inspect", "--format", f"{{{{{what}}}}}", container)

    def wait_healthy(self, containers, timeout=60):
        wait_until(lambda: all(self.inspect(each, ".State.Health.Status") == "healthy" for each in containers), timeout,
                   f"{len(containers)} containers are healthy", [self.process])


class Project:
    """The services of one Compose file. `override`: what a test sets besides, as a Compose file."""

    def __init__(self, engine, name, override=None):
        self.engine, self.name = engine, name
        self.options = ["-p", name, "-f", COMPOSE / f"{name}.yaml"]
        if override:
            file = engine.folder / f"{name}-{id(self)}.yaml"
            file.write_text(json.dumps(override), encoding="utf-8")
            self.options += ["-f", file]

    def compose(self, *words):
        return self.engine.must("docker-compose", *self.options, *words)

    def up(self, *words):
        self.compose("up", "-d", *words)

    def down(self):
        self.compose("down", "--volumes", "--timeout", "1")

    def containers(self, service):
        """Their ids, the oldest first."""
        labels = (f"--filter=label=com.docker.compose.{label}" for label in (f"project={self.name}", f"service={service}"))
        return self.engine.must("docker", "ps", "--quiet", "--no-trunc", *labels).split()[::-1]

    def scale(self, **services):
        """Without a change to those that stay."""
        self.up("--no-recreate", *(f"--scale={name}={count}" for name, count in services.items()))
        for name in services:
            self.engine.wait_healthy(self.containers(name))

    def ask(self, service, *command):
        """Exit code and output of a command in the first container of a service."""
        return self.engine.run("docker", "exec", self.containers(service)[0], *command)

    def members(self, service):
        """Name -> the member, as a ringside of this service sees it."""
        code, output = self.ask(service, "ringside", "members", "-o", "json")
        return {member["name"]: member for member in json.loads(output)["members"]} if code == 0 else {}

    @property
    def network(self):
        return f"{self.name.replace('_', '')}_default"


class Load:
    """Clients in a container that send GETs to one address until stop()."""

    def __init__(self, project, entry, rate):
        self.engine = project.engine
        self.container = self.engine.must(
            "docker", "run", "--detach", "--init", f"--network={project.network}", f"--volume={HERE / 'load.py'}:/load.py:ro",
            "--entrypoint=python3", "ringside-demo", "/load.py", rate, entry)
        self.go_on(1)

    def report(self):
        """What load.py has printed last."""
        lines = re.findall(r"^\{.*\}$", self.engine.must("docker", "logs", "--tail=2", self.container), re.MULTILINE)
        return json.loads(lines[-1]) if lines else {"requests": 0}

    def go_on(self, requests):
        """Returns when there were this many more requests."""
        wanted = self.report()["requests"] + requests
        wait_until(lambda: self.report()["requests"] >= wanted, 120, f"{requests} more requests", [self.engine.process])

    def stop(self):
        self.engine.must("docker", "stop", "--time=60", self.container)
        report = self.report()
        self.engine.must("docker", "rm", self.container)
        return report
