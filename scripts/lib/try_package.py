"""Tries the packages in a fresh Debian of this machine's release: `scripts/dev package --try`.

The README's quick start runs from the wheel and from the npm packages, and should take under 30 s including the installation.
The Debian package is installed, run, upgraded, removed and purged.

debootstrap creates the system in a temporary folder, which takes minutes and downloads; needs root. ringside only
has a loopback interface of its own there. Prints each step; exits with 1 at the first failure.
"""
import argparse
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time

from debian_root import DebianRoot, must, say

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "tests" / "docs"))
import documents  # noqa: E402
from packages import NAME, NPM_PROCESSORS, VERSION  # noqa: E402

TARGET_SECONDS = 30
# Both use the system's certificate authorities, in case the registries are behind a proxy.
WITH_PIP = """python3 -m venv venv
venv/bin/pip install --quiet --cert /etc/ssl/certs/ca-certificates.crt ./*.whl fastapi uvicorn"""
WITH_NPM = """NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt npm install --silent --no-audit express
npm install --silent --no-audit --offline ./*.tgz"""


def next_version(deb, folder):
    """The same package with a higher version."""
    must(["dpkg-deb", "-R", deb, folder])
    control = folder / "DEBIAN" / "control"
    text = control.read_text(encoding="utf-8")
    version = next(line.split()[1] for line in text.splitlines() if line.startswith("Version:"))
    control.write_text(text.replace(f"Version: {version}", f"Version: {version}+next"), encoding="utf-8")
    newer = folder.with_suffix(".deb")
    must(["dpkg-deb", "--root-owner-group", "-b", folder, newer])
    return newer


class System(DebianRoot):
    def install(self, deb):
        shutil.copy(deb, self.root / "package.deb")
        self.run("apt-get", "-q", "-y", "install", "--no-install-recommends", "/package.deb")

    def state(self):
        out = subprocess.run(["chroot", self.root, "dpkg-query", "-W", "-f", "${db:Status-Status} ${Version}", "ringside"],
                             capture_output=True, text=True, check=False).stdout
        return out.strip()

    def serve(self):
        """Runs a daemon with the packaged settings and queries it, as an ordinary user and in its own network namespace."""
        # systemd would make these folders. Here they are mounts, which end with the command.
        return self.run_offline("sh", "-c", """
            mount -t tmpfs none /run && mount -t tmpfs none /var/lib && install -d -o nobody /run/ringside /var/lib/ringside || exit
            setpriv --reuid=nobody ringside agent -c /etc/ringside/ringside.yaml &
            agent=$!
            ringside wait --timeout 20s && ringside members --addr unix:/run/ringside/api.sock
            code=$?
            kill $agent && wait $agent && exit $code""")


def check(true, what):
    if not true:
        sys.exit(f"not so: {what}")
    say(what)


def try_quick_start(system, kind, files, install, programs, app=None):
    """Installs the files in an empty folder, and runs the README's commands there. `app` replaces the command for FastAPI."""
    folder = system.root / "srv" / kind
    folder.mkdir()
    for file in files:
        shutil.copy(file, folder)
    script, shown = [], []
    for block in documents.played_blocks("README.md"):
        if block.name:
            (folder / block.name).write_text(block.text, encoding="utf-8")
        elif block.kind == "sh":
            script.append(re.sub(r"uvicorn .*?{port}", app, block.text) if app else block.text)
        else:
            for _, command, lines in documents.scenes(block.text):
                script.append(command)
                shown += [line for line in lines if command.startswith("curl")]
    began = time.monotonic()
    system.run("sh", "-ec", f"cd /srv/{kind}\n{install}")
    installed = time.monotonic()
    output = system.run_offline("bash", "-ec", f"cd /srv/{kind}; PATH=$PWD/{programs}:$PATH; HOME=$PWD\n"
                                "trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n" + "\n".join(script) + "\nwait")
    took = time.monotonic() - began
    if not shown or not all(line in output for line in shown):
        sys.exit(f"the quick start from {kind} should print {shown}:\n{output}")
    say(f"{kind}: installed in {installed - began:.1f} s, and the quick start was done after {took:.1f} s "
        f"({'within' if took < TARGET_SECONDS else 'MISSES'} the target of {TARGET_SECONDS} s; load {os.getloadavg()[0]:.1f})")


def try_wheel_and_npm(system, packages):
    system.run("apt-get", "-q", "-y", "install", "--no-install-recommends", "ca-certificates", "curl", "python3-venv", "npm")
    check(system.run("sh", "-c", "command -v cc || command -v c++ || true") == "", "there is no compiler")
    machine = platform.machine()
    try_quick_start(system, "pip", packages.glob(f"*_{machine}.whl"), WITH_PIP, "venv/bin")
    for_npm = [packages / f"{name}-{VERSION}.tgz" for name in (NAME, f"{NAME}-linux-{NPM_PROCESSORS[machine]}")]
    try_quick_start(system, "npm", for_npm, WITH_NPM, "node_modules/.bin", app="node app.js")


def try_deb(system, deb, folder):
    say("installing the Debian package")
    system.install(deb)
    check(system.state().startswith("installed"), f"installed: {system.state()}")
    check("ringside" in system.run("ringside", "version"), "it runs there, with the libraries that it depends on")
    enabled = system.root / "etc/systemd/system/multi-user.target.wants/ringside.service"
    check(enabled.is_symlink(), "the service is enabled")
    check("alive" in system.serve(), "the daemon serves with the packaged settings, as an ordinary user")
    settings = system.root / "etc/ringside/ringside.yaml"
    settings.write_text(settings.read_text(encoding="utf-8") + "\ncluster: mine\n", encoding="utf-8")
    system.install(next_version(deb.resolve(), folder / "next"))
    check(system.state().endswith("+next"), f"upgraded: {system.state()}")
    check("cluster: mine" in settings.read_text(encoding="utf-8"), "the user's settings are kept")
    check("alive" in system.serve(), "and it still serves")
    system.run("apt-get", "-q", "-y", "remove", "ringside")
    check(settings.exists() and not (system.root / "usr/bin/ringside").exists(), "removed, with the settings kept")
    system.run("apt-get", "-q", "-y", "purge", "ringside")
    left = system.run("find", "/", "-xdev", "-name", "*ringside*", "-not", "-path", "/run/*", "-not", "-path", "/var/log/*")
    check(left.strip() == "", f"purged, and nothing is left {left.strip()}".strip())
    check(system.state() in ("", "not-installed"), "dpkg knows nothing of it any more")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("packages", type=pathlib.Path, help="the folder with the packages")
    packages = parser.parse_args().packages
    debs, has_wheel = list(packages.glob("*.deb")), any(packages.glob("*.whl"))
    if not debs and not has_wheel:
        parser.error(f"{packages} has no packages")
    with tempfile.TemporaryDirectory(prefix="ringside-package-") as folder:
        folder = pathlib.Path(folder)
        system = System(folder / "system", platform.freedesktop_os_release()["VERSION_CODENAME"], ["init-system-helpers"])
        for deb in debs:
            try_deb(system, deb, folder)
        if has_wheel:
            try_wheel_and_npm(system, packages)


if __name__ == "__main__":
    main()
