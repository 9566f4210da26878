#!/usr/bin/env python3
"""Does the simulator find what is wrong? Plants the faults of keyed state, placement and messages (scripts/lib/mutations.py)
in a copy of the sources below the build folder. Fails if it misses one.

All faults are compiled into one program, and the environment variable PLANTED_FAULT selects one of them.
"""
import argparse
import collections
import os
import pathlib
import re
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.append(str(ROOT / "scripts" / "lib"))
from mutations import BUILDS, MESSAGE_MUTATIONS, PLACEMENT_MUTATIONS, STATE_MUTATIONS, build, copy_sources, run  # noqa: E402

FAULTS = [*STATE_MUTATIONS, *PLACEMENT_MUTATIONS, *MESSAGE_MUTATIONS]
SELECTED = '[] { static const int number = std::atoi(std::getenv("PLANTED_FAULT")); return number; }()'


def body_around(text, place):
    """The start and end of the body of the function that has this place. Its definition must not be indented."""
    head = [found.start() for found in re.finditer(r"^[\w\[]", text[:place], re.MULTILINE)][-1]
    return text.index("{\n", head) + 2, text.index("\n}\n", place) + 1


def planted_files():
    """The text of each file that has faults, by its path from the root. A function has a copy of its body for each of its faults."""
    variants = collections.defaultdict(lambda: collections.defaultdict(str))
    for number, (_, name, there, planted) in enumerate(FAULTS, 1):
        path = f"daemon/keys/{name}"
        text = (ROOT / path).read_text()
        start, end = body_around(text, text.index(there))
        variants[path][start, end] += f"if ({SELECTED} == {number}) {{\n{text[start:end].replace(there, planted)}}} else "
    files = {}
    for path, bodies in variants.items():
        text = (ROOT / path).read_text()
        for (start, end), faulty in sorted(bodies.items(), reverse=True):
            text = f"{text[:start]}{faulty}{{\n{text[start:end]}}}\n{text[end:]}"
        files[path] = '#include <cstdlib>\n#pragma GCC diagnostic ignored "-Wunused-variable"\n' + text
    return files


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("numbers", nargs="*", type=int, help="only these faults; 0 is the run without a fault (all)")
    parser.add_argument("--count", type=int, default=300, help="seeds for each fault (300)")
    options = parser.parse_args()
    if any(not 0 <= number <= len(FAULTS) for number in options.numbers):
        parser.error(f"the faults have the numbers 1 to {len(FAULTS)}")
    copy = BUILDS / "planted-simulator"
    tree = copy / "build" / "release"  # the same relative paths as in the project, so that the compiler's cache has most files
    # The build joins files by their sizes. Each keeps its size, so that only one group is compiled again.
    stubs = {}
    for path, text in planted_files().items():
        (copy / "planted" / path).parent.mkdir(parents=True, exist_ok=True)
        (copy / "planted" / path).write_text(text)
        stubs[path] = f'#include "planted/{path}"\n'.ljust((ROOT / path).stat().st_size)
    copy_sources(copy, stubs)
    werror = f"-DRINGSIDE_WERROR={'ON' if os.environ.get('CI') else 'OFF'}"
    if (configured := run(["cmake", "--preset", "release", "-B", tree, werror], cwd=copy)).returncode != 0:
        sys.exit(f"planted: {configured.stdout}")
    build(tree, "ringside_simulator")
    wrong = 0
    for number, (title, *_) in enumerate([["no fault: the simulator must find nothing"], *FAULTS]):
        if options.numbers and number not in options.numbers:
            continue
        began = time.monotonic()
        played = run([tree / "ringside_simulator", "--count", options.count, "--brief"], cwd=ROOT,
                     env={**os.environ, "PLANTED_FAULT": str(number)})
        violation = re.search(r"^seed \d+ violates \w+", played.stdout, re.MULTILINE)
        if played.returncode != 0 and not violation:
            sys.exit(f"planted: the simulator has failed\n{played.stdout[-3000:]}")
        wrong += bool(violation) != (number > 0)
        print(f"{number:3}  {title:65}  {violation[0] if violation else 'nothing found'} ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{wrong} wrong results")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
