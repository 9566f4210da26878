"""The real peers, installed on first use: ringpop-node, npm's tchannel, ringpop-go's testpop, the tool ringpop-admin, porcupine (a
checker of histories, which linearizable/ uses), OpenTelemetry's protobuf definitions, the stateful frameworks of frameworks/,
the conformance suite and clients of Durable Streams, and its reference server, Restate, Centrifugo and workerd, which benchmarks compare with.

None of them is in this repository. Packages from npm go to build/interop (or $RINGSIDE_BUILD/interop) and are installed again
when tests/interop/npm changes. ringpop-go has no module file and old dependencies, so it is not fetched here:
RINGSIDE_TESTPOP_GO names a built testpop; or its sources and dependencies are on the GOPATH, and it is built. ringpop-admin was
never published: RINGSIDE_RINGPOP_ADMIN names a checkout, or it is fetched from GitHub. If a peer is not available, the tests
that need it are skipped with the reason.

The packages of OpenTelemetry, Durable Streams, Restate and the frameworks are in ~/.cache/ringside (or $XDG_CACHE_HOME/ringside), which
outlives a clean build.

As a program it installs those without a slash in their name, and prints the missing ones, as JSON. scripts/test runs it
once and passes the result on in RINGSIDE_MISSING_PEERS. Otherwise each test file would wait again for a registry that cannot be
reached. Each framework is needed by one test file only, which installs it.
"""
import functools
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path.insert(0, str(ROOT / "scripts" / "lib"))
import conda  # noqa: E402

FRAMEWORKS = HERE / "frameworks" / "packages"
BUILD = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve() / "interop"
GO_PACKAGE = "github.com/uber/ringpop-go/scripts/testpop"
CENTRIFUGO_VERSION = "v6.9.1"
ADMIN_REPOSITORY = "https://github.com/uber/ringpop-admin"
ADMIN_COMMIT = "8522dc6c90d9b2680cc6077dcb4fc8c1719319c7"


class Missing(Exception):
    """This peer is not available on this machine; the text has the reason."""


def _run(command, timeout, **options):
    """Raises Missing with the first errors if it fails."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False,
                              stdin=subprocess.DEVNULL, **options)
    except subprocess.TimeoutExpired:
        raise Missing(f"`{' '.join(command[:2])}` took longer than {timeout} s") from None
    if done.returncode != 0:
        errors = [line.removeprefix("npm error ").removeprefix("npm ERR! ") for line in done.stderr.splitlines()
                  if not line.lower().startswith("npm warn")]
        raise Missing(f"`{' '.join(command[:2])}` failed: {'; '.join(errors[:4])}")


def _npm_ci(folder, optional=False):
    """Installs what the lock file in this folder names. Programs for one platform are `optional` packages."""
    if not shutil.which("npm"):
        raise Missing("npm is not installed")
    # No install scripts: nothing here has to be compiled.
    _run(["npm", "ci", "--ignore-scripts", f"--{'include' if optional else 'omit'}=optional", "--no-audit", "--no-fund",
          "--fetch-retries=1", "--fetch-timeout=20000"], timeout=180, cwd=folder)


def _install_npm(source=HERE / "npm", optional=False):
    target = BUILD / source.name
    files = sorted(file for file in source.rglob("*") if file.is_file())
    stamp = hashlib.sha256(b"\0".join(file.read_bytes() for file in files)).hexdigest()
    done = target / "installed"
    if not done.exists() or done.read_text(encoding="ascii") != stamp:
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
        _npm_ci(target, optional)
        done.write_text(stamp, encoding="ascii")
    return target


def _build_testpop_go():
    given = os.environ.get("RINGSIDE_TESTPOP_GO")
    if given:
        if not os.access(given, os.X_OK):
            raise Missing(f"RINGSIDE_TESTPOP_GO={given} is not a program")
        return pathlib.Path(given).resolve()
    if not shutil.which("go"):
        raise Missing("RINGSIDE_TESTPOP_GO is not set, and there is no Go compiler")
    on_gopath = {**os.environ, "GO111MODULE": "off"}
    if subprocess.run(["go", "list", GO_PACKAGE], capture_output=True, env=on_gopath, check=False).returncode != 0:
        raise Missing(f"RINGSIDE_TESTPOP_GO is not set, and {GO_PACKAGE} is not on the GOPATH")
    BUILD.mkdir(parents=True, exist_ok=True)
    binary = BUILD / "testpop-go"
    _run(["go", "build", "-o", binary, GO_PACKAGE], timeout=300, env=on_gopath)
    return binary


def _build_go(source):
    """Its dependencies come from Go's module proxy, in the versions that its go.sum names."""
    if not shutil.which("go"):
        raise Missing("there is no Go compiler")
    BUILD.mkdir(parents=True, exist_ok=True)
    binary = BUILD / source.name
    _run(["go", "build", "-o", binary, "."], timeout=300, cwd=source)
    return binary


def _build_centrifugo():
    """From Go's module proxy. The first build takes minutes."""
    binary = BUILD / f"centrifugo-{CENTRIFUGO_VERSION}" / "centrifugo"
    if not binary.exists():
        if not shutil.which("go"):
            raise Missing("there is no Go compiler")
        _run(["go", "install", f"github.com/centrifugal/centrifugo/v6@{CENTRIFUGO_VERSION}"], timeout=1800,
             env={**os.environ, "GOBIN": str(binary.parent), "CGO_ENABLED": "0"})
    return binary


def _fetch_admin():
    given = os.environ.get("RINGSIDE_RINGPOP_ADMIN")
    target = pathlib.Path(given).resolve() if given else BUILD / "ringpop-admin"
    if not given and not (target / "status.js").exists():
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        for step in ["init -q", f"fetch -q --depth=1 {ADMIN_REPOSITORY} {ADMIN_COMMIT}", "checkout -q FETCH_HEAD"]:
            _run(["git", *step.split()], timeout=60, cwd=target)
    if not (target / "status.js").exists():
        raise Missing(f"{target} is no checkout of ringpop-admin")
    return target


def _install_frameworks(what, source=FRAMEWORKS):
    """The packages of WHAT.txt in `source` from PyPI, or, without that file, those of its package.json."""
    from_npm = not (source / f"{what}.txt").exists()
    files = [source / name for name in (["package.json", "package-lock.json"] if from_npm else [f"{what}.txt"])]
    stamp = hashlib.sha256(b"\0".join([sys.version.encode(), *(file.read_bytes() for file in files)])).hexdigest()[:12]
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "ringside"
    target = cache / f"{what}-{stamp}"
    if not target.exists():
        cache.mkdir(parents=True, exist_ok=True)
        # Another checkout may do the same now, so the folder gets its name when it is complete.
        with tempfile.TemporaryDirectory(dir=cache) as name:
            new = pathlib.Path(name) / what
            new.mkdir()
            if from_npm:
                for file in files:
                    shutil.copy(file, new)
                _npm_ci(new, optional=what != "npm")
            else:
                _run([sys.executable, "-m", "pip", "install", "--quiet", "--no-warn-conflicts", "--root-user-action=ignore",
                      "--only-binary=:all:", "--retries=1", "--timeout=20", "--target", new, "-r", files[0]], timeout=300)
            try:
                new.rename(target)
            except OSError:
                if not target.exists():
                    raise
    return target


def _find_tomcat():
    """The class path of the distribution's Tomcat."""
    jars = [pathlib.Path("/usr/share/java") / f"tomcat10-{name}.jar" for name in ("embed-core", "annotations-api")]
    if not shutil.which("javac") or not all(jar.exists() for jar in jars):
        raise Missing("Java or Tomcat is not installed; `scripts/bootstrap frameworks` installs them")
    return os.pathsep.join(map(str, jars))


_recipes = {"npm": _install_npm, "ringpop-go": _build_testpop_go, "ringpop-admin": _fetch_admin,
            "porcupine": functools.partial(_build_go, HERE / "linearizable"),
            "libraries/go": functools.partial(_build_go, HERE / "libraries" / "handlers"),
            "otlp": functools.partial(_install_frameworks, "otlp"), "frameworks/tomcat": _find_tomcat,
            "bench/centrifugo": _build_centrifugo,
            "bench/socket_peers": functools.partial(_install_npm, ROOT / "tests" / "bench" / "socket_peers", optional=True),
            "bench/restate": functools.partial(_install_frameworks, "restate", ROOT / "tests" / "bench" / "restate"),
            "bench/durable_streams": functools.partial(_install_frameworks, "durable_streams", ROOT / "tests" / "bench" / "durable_streams"),
            **{f"streams/{what}": functools.partial(_install_frameworks, f"streams-{what}", HERE / "streams") for what in ("js", "python")},
            **{f"sockets/{what}": functools.partial(_install_frameworks, f"sockets-{what}", HERE / "sockets") for what in ("js", "python")},
            **{f"libraries/{what}": functools.partial(_install_frameworks, f"libraries-{what}", HERE / "libraries") for what in ("js", "python")},
            **{f"production/{what}": functools.partial(_install_frameworks, f"production-{what}", HERE / "production") for what in ("js", "python")},
            "shop/python": functools.partial(_install_frameworks, "shop-python", HERE / "shop"),
            **{f"frameworks/{what}": functools.partial(_install_frameworks, what)
               for what in ("npm", "mcp1", "mcp2", "shiny", "gradio", "a2a", "counter", "llama", "fastapi", "pydantic_ai", "cronsim")}}


@functools.cache
def _made(what):
    missing = json.loads(os.environ.get("RINGSIDE_MISSING_PEERS", "{}"))
    if what in missing:
        return None, missing[what]
    try:
        return _recipes[what](), None
    except Missing as missing:
        return None, str(missing)


def need(what):
    """The folder (npm, ringpop-admin) or program (ringpop-go). Skips the calling test if it is not available."""
    made, reason = _made(what)
    if reason:
        raise unittest.SkipTest(f"{what} is missing here: {reason}")
    return made


def old_node():
    """The command for programs that use ringpop-node or npm's tchannel. Both are unmaintained, and rely on parts of Node.js that have
    since been removed, such as util.isError()."""
    return [conda.programs("node-20", ["nodejs=20"]) / "node", "--no-warnings"]


def command(kind, address, hosts_file, identity=None, http_port=None):
    """The command line of one real node. There are two ringpop-nodes with an app in them: with an `http_port` it is
    npm/app.js, and the kind "ringpop-node tchannel" is npm/tchannel_app.js."""
    if kind == "ringpop-go":
        program = [need(kind), *([f"--identity={identity}"] if identity else [])]
    elif http_port:
        program = [*old_node(), need("npm") / "app.js", f"--http={http_port}"]
    elif kind == "ringpop-node tchannel":
        program = [*old_node(), need("npm") / "tchannel_app.js"]
    else:
        program = [*old_node(), need("npm") / "node_modules" / "ringpop" / "main.js"]
    return [*program, f"--listen={address}", f"--hosts={hosts_file}"]


if __name__ == "__main__":
    print(json.dumps({what: reason for what in _recipes if "/" not in what and (reason := _made(what)[1])}))
