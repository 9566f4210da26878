"""A fresh Debian in a folder, made by debootstrap. Needs root, and downloads from the mirror that this machine's apt uses."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

RELEASES = {"12": "bookworm", "13": "trixie"}
STARTED = time.monotonic()
# Not chroot: tests in the root make namespaces and mounts, which need a root that is a mount point. The mounts end with the
# command, so removing the folder cannot reach this machine's /dev.
ENTER = """
mount --bind "$0" "$0"
cd "$0"
mount -t proc none proc
mount --rbind /dev dev
mount --rbind /sys sys
pivot_root . mnt
umount --lazy /mnt
exec "$@"
"""


def say(text):
    print(f"{time.monotonic() - STARTED:5.0f} s  {text}", flush=True)


def must(command, **options):
    done = subprocess.run([str(c) for c in command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode != 0:
        sys.exit(f"{' '.join(str(c) for c in command)}: exit code {done.returncode}\n{done.stdout[-3000:]}")
    return done.stdout


def apt_proxy():
    """The proxy of apt, for programs that do not read its settings."""
    proxy = must(["apt-config", "shell", "proxy", "Acquire::http::Proxy"]).partition("'")[2].rpartition("'")[0]
    return {"http_proxy": proxy} if proxy else {}


def mirror():
    """A list of one URL. It is empty on a machine that is no Debian, and debootstrap then uses its default."""
    urls = must(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]).split()
    return [url for url in urls if url.startswith("http")][:1]


class DebianRoot:
    def __init__(self, root, release, packages=()):
        self.root = root
        say(f"making a Debian ({release}) with debootstrap")
        must(["debootstrap", "--variant=minbase", *(f"--include={name}" for name in packages), release, root, *mirror()],
             env={**os.environ, **apt_proxy()})
        # Packages must not start services: there is no init.
        (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n", encoding="utf-8")
        (root / "usr/sbin/policy-rc.d").chmod(0o755)
        # debootstrap leaves this file to the installer. The rest is what this machine needs to reach the registries.
        (root / "etc/hosts").write_text("127.0.0.1 localhost\n", encoding="utf-8")
        checks = re.findall(r"^Acquire::Check-.*\n", must(["apt-config", "dump"]), re.MULTILINE)
        (root / "etc/apt/apt.conf.d/90host").write_text("".join(checks), encoding="utf-8")
        authorities = pathlib.Path("/usr/local/share/ca-certificates")
        if authorities.exists():
            shutil.copytree(authorities, root / authorities.relative_to("/"), dirs_exist_ok=True)

    def command(self, *words):
        """The command line that runs `words` in the root."""
        environment = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive",
                       **apt_proxy()}
        return ["unshare", "--mount", "sh", "-ec", ENTER, self.root, "env", "-i", *(f"{k}={v}" for k, v in environment.items()), *words]

    def run(self, *words):
        return must(self.command(*words))

    def run_offline(self, *words):
        """With a loopback interface of its own, so that the default ports are free."""
        return must(["unshare", "--net", "sh", "-ec", 'ip link set lo up; exec "$@"', "-", *self.command(*words)])
