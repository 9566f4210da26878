"""Builds a target of the release and shows the progress, for scripts/demo and scripts/install. usage: build_release.py FOLDER TARGET

Ninja's own count would mislead, because a few of its steps take almost all of the time: the parts of decision 0111.
"""
import os
import pathlib
import queue
import re
import subprocess
import sys
import threading
import time

STATUS = "[step] "
PART = re.compile(r"ringside_joined\.dir/joined/(\w+)\.cpp\.o$", re.MULTILINE)
SILENCE_SECONDS = 15


def outdated_parts(folder, target):
    # A dry run ends at the step that checks build.ninja. With an absolute path, Ninja does not find that step.
    plan = subprocess.run(["ninja", "-n", "-f", folder / "build.ninja", target], cwd=folder, stdout=subprocess.PIPE, text=True)
    return PART.findall(plan.stdout)


def watch(output, compiled):
    """Puts the name of each compiled part into the queue, and None at the end. Prints warnings and errors."""
    try:
        for line in output:
            if not line.startswith((STATUS, "ninja: no work")):
                print(line, end="", flush=True)
            elif part := PART.search(line):
                compiled.put(part[1])
    finally:
        compiled.put(None)


def build(folder, target):
    started = time.monotonic()
    print("building the release (minutes the first time, seconds after) ...", flush=True)
    is_configured = (folder / "build.ninja").exists()
    configure = ["ninja", "-C", folder, "build.ninja"] if is_configured else ["cmake", "--preset", "release", "-B", folder]
    if code := subprocess.call(configure, stdout=subprocess.DEVNULL):
        return code
    left = set(outdated_parts(folder, target))
    total = len(left)
    compiled = queue.SimpleQueue()
    # In a pipe, Ninja prints a step when it has ended.
    with subprocess.Popen(["ninja", target], cwd=folder, env={**os.environ, "NINJA_STATUS": STATUS}, stdout=subprocess.PIPE,
                          errors="replace") as ninja:
        threading.Thread(target=watch, args=(ninja.stdout, compiled), daemon=True).start()
        while True:
            if total:
                rest = ", ".join(sorted(left)) or "linking"
                print(f"{time.monotonic() - started:5.0f} s: {total - len(left)} of {total} parts; to do: {rest}", flush=True)
            try:
                part = compiled.get(timeout=SILENCE_SECONDS)
            except queue.Empty:
                continue
            if part is None:
                return ninja.wait()
            left.discard(part)


if __name__ == "__main__":
    try:
        sys.exit(build(pathlib.Path(sys.argv[1]).absolute(), sys.argv[2]))
    except KeyboardInterrupt:
        sys.exit(130)
