#!/usr/bin/env python3
"""The processor time of the release build from nothing, in this checkout and at a commit: `scripts/dev bench build COMMIT`.

The builds run at the same time, so that other work on the machine slows both. Each has one job and an empty ccache.
"""
import argparse
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent


def start(source, folder):
    script = 'cmake --preset release -B "$0" >/dev/null && cd "$0" && ninja -j1 --quiet ringside'
    # Commits from before decision 0141 don't link libstdc++ statically, and the system's is too old for this compiler.
    environment = {**os.environ, "CCACHE_DIR": f"{folder}.ccache", "LDFLAGS": "-static-libstdc++"}
    return subprocess.Popen(["sh", "-c", script, folder], cwd=source, env=environment)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as name:
        folder = pathlib.Path(name)
        subprocess.run(["git", "archive", "--prefix=source/", "-o", folder / "source.tar", options.commit], cwd=ROOT, check=True)
        subprocess.run(["tar", "-xf", "source.tar"], cwd=folder, check=True)
        builds = [start(ROOT, folder / "this"), start(folder / "source", folder / "other")]
        _, statuses, usages = zip(*(os.wait4(build.pid, 0) for build in builds))
    if any(statuses):
        sys.exit("a build has failed")
    print(f"{'':8}{'user, s':>9}{'system, s':>11}{'largest process, MiB':>22}")
    for row, usage in zip(("this", "other"), usages):
        print(f"{row:8}{usage.ru_utime:9.0f}{usage.ru_stime:11.0f}{usage.ru_maxrss / 1024:22.0f}")
    this, other = (usage.ru_utime + usage.ru_stime for usage in usages)
    print(f"this / other: {this / other:.3f}")


if __name__ == "__main__":
    main()
