"""Programs that Debian does not have, or only in an old version. They come from conda-forge, into ~/.cache/ringside, on first use."""
import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "ringside"
SYSTEM_AUTHORITIES = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")
# The conda project's own library. Unlike conda and micromamba, it is on PyPI.
INSTALLER = "py-rattler==0.30.2"
INSTALL = """
import asyncio, os, sys, rattler
async def install(target, cache, *packages):
    records = await rattler.solve(["conda-forge"], packages, gateway=rattler.Gateway(cache_dir=cache),
                                  virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, target, cache_dir=cache, show_progress=False)
asyncio.run(install(*sys.argv[1:]))
os._exit(0)  # rattler's threads may still run, and can crash an interpreter that is shutting down
"""


def programs(name, packages):
    """The folder with the programs of these packages. Skips the calling test if they cannot be installed."""
    target = CACHE / f"{name.lower()}-{hashlib.sha256(repr(packages).encode()).hexdigest()[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{target}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another checkout may be installing the same
        # Packages contain their own path, so the folder can't be moved into place. A marker says that it's complete.
        if not (target / "installed").exists():
            shutil.rmtree(target, ignore_errors=True)
            install(name, packages, target)
            (target / "installed").touch()
    return target / "bin"


def install(name, packages, target):
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        for command in (["-m", "pip", "install", "--quiet", "--only-binary=:all:", "--retries=1", "--timeout=20", "--target", work, INSTALLER],
                        ["-c", INSTALL, target, f"{work}/cache", *packages]):
            done = subprocess.run([sys.executable, *command], cwd=work, capture_output=True, text=True, timeout=600, check=False)
            if done.returncode != 0:
                raise unittest.SkipTest(f"{name} cannot be installed (exit code {done.returncode}): {done.stderr.strip()[-300:]}")
    # The programs should trust the same authorities as the system, such as that of a company's proxy.
    if (target / "ssl" / "cacert.pem").exists() and SYSTEM_AUTHORITIES.exists():
        (target / "ssl" / "cacert.pem").unlink()
        (target / "ssl" / "cacert.pem").symlink_to(SYSTEM_AUTHORITIES)
