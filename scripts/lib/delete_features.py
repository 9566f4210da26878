#!/usr/bin/env python3
"""Checks that features can be deleted. In a copy of the sources, it deletes sockets with its registration and its tests, builds the
rest with the `dev` preset, and runs the layer check, the unit tests and the tests in tests/cluster. Then it deletes streams, steps,
items and enqueue as well, one at a time, and does the same after each.

Some checks are left out on purpose. Those in tests/docs compare the guide with the program, and the guide still describes the deleted
features. The lists of planted faults and of test groups still name their files.
"""
import argparse
import contextlib
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
FEATURES = ["sockets", "streams", "steps", "items", "enqueue"]  # in the order of deletion
FEATURE_LIST = "daemon/app/features.cpp"
# In these folders, each file or folder whose name begins with a feature's name belongs to that feature.
TEST_FOLDERS = ["tests/unit", "tests/cluster", "tests/simulator", "tests/fuzz", "tests/fuzz/corpus"]
MARKERS = "not nightly and not release_only"  # the others are too slow for a build without optimisation


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink()


def copy_checkout(copy):
    """Includes new files that git doesn't ignore. Keeps the build of an earlier run, and the files' times, so that little is compiled again."""
    copy.mkdir(parents=True, exist_ok=True)
    for old in copy.iterdir():
        if old.name != "build":
            remove(old)
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, stdout=subprocess.PIPE,
                            text=True, check=True).stdout
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, copy / name)


def delete_feature(copy, feature):
    for path in [copy / "daemon" / feature, *(path for folder in TEST_FOLDERS for path in sorted((copy / folder).glob(f"{feature}*")))]:
        print(f"   deleting {path.relative_to(copy)}")
        remove(path)
    registration = copy / FEATURE_LIST
    text, count = re.subn(rf"#include .daemon/{feature}/.*\n|&{feature}::feature\(\),", "", registration.read_text(encoding="utf-8"))
    if count != 2:
        sys.exit(f"delete_features: expected one include and one entry for {feature} in {FEATURE_LIST}, but found {count} matches")
    registration.write_text(text, encoding="utf-8")


def process_tests(copy, sample):
    """All of tests/cluster, or `sample` random files from each of its folders."""
    if not sample:
        return ["tests/cluster"]
    folders = [sorted(folder.glob("test_*.py")) for folder in sorted(copy.glob("tests/cluster/*/"))]
    return [file.relative_to(copy) for files in folders for file in random.sample(files, min(sample, len(files)))]


def failed_steps(copy, sample):
    """Continues after a failure, unless nothing is left to test."""
    build = copy / "build" / "dev"
    environment = {**os.environ, "RINGSIDE_BUILD": str(build.parent), "RINGSIDE_BINARY": str(build / "ringside")}
    steps = {
        "layers": ["python3", "scripts/check_layers.py"],
        "self-test of the layer check": ["python3", "scripts/check_layers.py", "--self-test"],
        "configure": ["cmake", "--preset", "dev"],
        "build": ["ninja", "-C", build],
        "unit tests": ["ctest", "--test-dir", build, "-L", "^(unit|clocks)$", "-E", "_on_epoll$", "--no-tests=error", "--output-on-failure"],
        "process tests": ["pytest", *process_tests(copy, sample), "-m", MARKERS, "-n", 3, "--timeout=900", "--quiet"],
    }
    for name, words in steps.items():
        command = [str(word) for word in words]
        print(f"-- {name}: {' '.join(command)}", flush=True)
        if subprocess.run(command, cwd=copy, env=environment, stdin=subprocess.DEVNULL, check=False).returncode != 0:
            yield name
            if name in ("configure", "build"):
                return


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", type=pathlib.Path, metavar="DIR",
                        help="put the copy in DIR/without-features and keep it, so that the next run compiles less (default: a temporary folder)")
    parser.add_argument("--sample", type=int, metavar="N", help="run only N random files from each folder of tests/cluster")
    parser.add_argument("--only", choices=FEATURES, help="test only the tree from which this feature and those before it are deleted")
    options = parser.parse_args()
    failed = []
    with contextlib.nullcontext(options.work) if options.work else tempfile.TemporaryDirectory(prefix="ringside-") as folder:
        copy = pathlib.Path(folder).resolve() / "without-features"
        copy_checkout(copy)
        for feature in FEATURES:
            print(f"== without {feature}, in {copy}", flush=True)
            delete_feature(copy, feature)
            if options.only in (None, feature):
                failed += [f"without {feature}: {step}" for step in failed_steps(copy, options.sample)]
            if options.only == feature:
                break
    print(*(f"FAILED {each}" for each in failed), f"delete_features: {len(failed)} steps failed", sep="\n")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
