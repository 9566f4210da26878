"""Installs, runs, upgrades, removes and purges the Debian package in a fresh Debian of this machine's release.
`scripts/dev package --try`.

debootstrap creates the system in a temporary folder, which takes minutes and downloads; needs root. Programs in it only
have a loopback interface of their own. Prints each step; exits with 1 at the first failure.
"""
import argparse
import pathlib
import platform
import shutil
import subprocess
import sys
import tempfile

from debian_root import DebianRoot, must, say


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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("deb", type=pathlib.Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="ringside-package-") as folder:
        folder = pathlib.Path(folder)
        system = System(folder / "system", platform.freedesktop_os_release()["VERSION_CODENAME"], ["init-system-helpers"])
        say("installing")
        system.install(options.deb)
        check(system.state().startswith("installed"), f"installed: {system.state()}")
        check("ringside" in system.run("ringside", "version"), "it runs there, with the libraries that it depends on")
        enabled = system.root / "etc/systemd/system/multi-user.target.wants/ringside.service"
        check(enabled.is_symlink(), "the service is enabled")
        check("alive" in system.serve(), "the daemon serves with the packaged settings, as an ordinary user")
        settings = system.root / "etc/ringside/ringside.yaml"
        settings.write_text(settings.read_text(encoding="utf-8") + "\ncluster: mine\n", encoding="utf-8")
        system.install(next_version(options.deb.resolve(), folder / "next"))
        check(system.state().endswith("+next"), f"upgraded: {system.state()}")
        check("cluster: mine" in settings.read_text(encoding="utf-8"), "the user's settings are kept")
        check("alive" in system.serve(), "and it still serves")
        system.run("apt-get", "-q", "-y", "remove", "ringside")
        check(settings.exists() and not (system.root / "usr/bin/ringside").exists(), "removed, with the settings kept")
        system.run("apt-get", "-q", "-y", "purge", "ringside")
        left = system.run("find", "/", "-xdev", "-name", "*ringside*", "-not", "-path", "/run/*", "-not", "-path", "/var/log/*")
        check(left.strip() == "", f"purged, and nothing is left {left.strip()}".strip())
        check(system.state() in ("", "not-installed"), "dpkg knows nothing of it any more")


if __name__ == "__main__":
    main()
