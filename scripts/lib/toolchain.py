#!/usr/bin/env python3
"""Prints a PATH that has the compilers and interpreters that ringside needs, which are newer than Debian's (decision 0141).

    PATH=$(scripts/lib/toolchain.py build)     GCC, CMake and Python
    PATH=$(scripts/lib/toolchain.py demo)      besides: Node.js
    PATH=$(scripts/lib/toolchain.py test)      besides: the Python packages of tests/requirements.txt
    PATH=$(scripts/lib/toolchain.py all)       besides: Go and Java

A tool that is already on the PATH is used if it's recent enough. Any other comes from conda-forge, into ~/.cache/ringside, so this needs
no root and changes nothing else on the system. With RINGSIDE_SKIP_BOOTSTRAP=1, the PATH is printed unchanged.

This file and conda.py run before the project's Python is there, so they must work with Debian 12's Python 3.11.
"""
import fcntl
import hashlib
import os
import pathlib
import platform
import re
import shlex
import shutil
import subprocess
import sys
import unittest
from typing import NamedTuple

import conda

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
LEVELS = ["build", "demo", "test", "all"]
CONDA_PLATFORM = {"x86_64": "linux-64"}.get(platform.machine(), f"linux-{platform.machine()}")
GCC = f"{{bin}}/{platform.machine()}-conda-linux-gnu"


class Tool(NamedTuple):
    name: str
    level: str
    version: str  # the oldest that will do
    probe: str  # a command whose output has the version as its first number
    package: str
    commands: dict  # the shell command behind each name on the PATH; {bin} is the package's folder of programs


def plain(*names):
    return {name: f"{{bin}}/{name}" for name in names}


TOOLS = [
    # By default, conda's compilers use a glibc of their own, and make every program search their folder for libraries.
    Tool("GCC", "build", "16", "g++ -dumpversion", f"gxx_impl_{CONDA_PLATFORM}=16",
         {**{name: f"{GCC}-{name} --sysroot=/ -specs=builtin.specs" for name in ("cc", "c++", "gcc", "g++")},
          **{name: f"{GCC}-{name}" for name in ("gcc-ar", "gcc-ranlib")}}),
    Tool("CMake", "build", "4.4", "cmake --version", "cmake=4.4", plain("cmake", "cpack", "ctest")),
    Tool("Python", "build", "3.15", "python3 --version", "python=3.15", plain("python3")),
    Tool("Node.js", "demo", "26", "node --version", "nodejs=26", {"node": "env NODE_USE_SYSTEM_CA=1 {bin}/node", **plain("npm", "npx")}),
    # The package may lag behind, so we let Go fetch the right release itself.
    Tool("Go", "all", "1.27", "go version", "go-nocgo>=1.26", {"go": "env GOTOOLCHAIN=go1.27.0+auto {bin}/go", **plain("gofmt")}),
    Tool("Java", "all", "25", "javac -version", "openjdk=25", plain("java", "javac")),
]


def say(text):
    print(f"toolchain: {text}", file=sys.stderr, flush=True)


def digest(*texts):
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:12]


def numbers(version):
    return [int(part) for part in version.split(".")]


def is_recent(tool):
    output = subprocess.run(tool.probe, shell=True, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, check=False).stdout
    found = re.search(r"\d+(\.\d+)*", output)
    return bool(found) and numbers(found[0]) >= numbers(tool.version)


def install(tool):
    """Returns a folder with only the tool's commands. The package's own folder would also put its OpenSSL and others on the PATH."""
    folder = conda.CACHE / f"commands-{digest(repr(tool))}"
    if not folder.exists():
        say(f"installing {tool.name} {tool.version} into {conda.CACHE}")
        programs = conda.programs(tool.name, [tool.package])
        new = folder.with_suffix(".new")
        new.mkdir(exist_ok=True)
        for name, command in tool.commands.items():
            (new / name).write_text(f'#!/bin/sh\nexec {command.format(bin=shlex.quote(str(programs)))} "$@"\n', encoding="utf-8")
            (new / name).chmod(0o755)
        new.rename(folder)
    return folder


def install_test_packages():
    """Returns the folder of programs of a virtual environment. That can't be moved, so a marker says when it's complete."""
    requirements = ROOT / "tests" / "requirements.txt"
    python = subprocess.check_output(["python3", "-c", "import sys; print(sys.base_prefix, sys.version)"], text=True)
    folder = conda.CACHE / f"tests-{digest(python, requirements.read_text(encoding='utf-8'))}"
    if not (folder / "installed").exists():
        say(f"installing the Python packages of the tests into {conda.CACHE}")
        shutil.rmtree(folder, ignore_errors=True)
        subprocess.run(["python3", "-m", "venv", folder], stdout=sys.stderr, check=True)
        subprocess.run([folder / "bin" / "pip", "install", "--quiet", "--disable-pip-version-check", "--only-binary=:all:",
                        "--requirement", requirements], stdout=sys.stderr, check=True)
        (folder / "installed").touch()
    return folder / "bin"


def put_first(folder):
    others = [entry for entry in os.environ["PATH"].split(os.pathsep) if entry != str(folder)]
    os.environ["PATH"] = os.pathsep.join([str(folder), *others])


def prepare(level):
    levels = LEVELS[:LEVELS.index(level) + 1]
    conda.CACHE.mkdir(parents=True, exist_ok=True)
    with open(conda.CACHE / "toolchain.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another checkout may be installing the same
        for tool in TOOLS:
            if tool.level in levels and not is_recent(tool):
                put_first(install(tool))
        if "test" in levels:
            put_first(install_test_packages())


def main():
    if len(sys.argv) != 2 or sys.argv[1] not in LEVELS:
        sys.exit(__doc__)
    try:
        if os.environ.get("RINGSIDE_SKIP_BOOTSTRAP") != "1":
            prepare(sys.argv[1])
    except (unittest.SkipTest, subprocess.CalledProcessError) as error:
        sys.exit(f"toolchain: {error}\nCheck the network and that scripts/bootstrap has run, or install it yourself and put it on the PATH.")
    print(os.environ["PATH"])


if __name__ == "__main__":
    main()
