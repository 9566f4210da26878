#!/usr/bin/env python3
"""Does the simulator find what is wrong? Plants the faults of keyed state, placement, messages, sockets, items, steps and queues
(scripts/lib/mutations.py) and those of the random tester in a copy of the sources below the build folder. Fails if it misses one.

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
sys.path += [str(ROOT / "scripts" / "lib"), str(ROOT)]
from mutations import (BUILDS, HANDOVER_MUTATIONS, ITEM_MUTATIONS, MESSAGE_MUTATIONS, OUTBOX_MUTATIONS, PLACEMENT_MUTATIONS,  # noqa: E402
                       QUEUE_MUTATIONS, SILENCE_MUTATIONS, SOCKET_MUTATIONS, STATE_MUTATIONS, build, copy_sources, run)
from tests.monkey import planted as monkey  # noqa: E402

FAULTS = [*STATE_MUTATIONS, *PLACEMENT_MUTATIONS, *MESSAGE_MUTATIONS, *HANDOVER_MUTATIONS, *SILENCE_MUTATIONS, *SOCKET_MUTATIONS]
LATER_FAULTS = [*ITEM_MUTATIONS, *QUEUE_MUTATIONS, *OUTBOX_MUTATIONS]  # numbered after those of the random tester
TITLES = [*(title for title, *_ in FAULTS), *monkey.FAULTS, *(title for title, *_ in LATER_FAULTS)]
OPTIONS = {title: option for option, faults in (("--sockets", SOCKET_MUTATIONS), ("--items", ITEM_MUTATIONS), ("--outboxes", OUTBOX_MUTATIONS))
           for title, *_ in faults}
BEYOND_REACH = {"a request that ends changes the table without the lock":
                "a data race, and simulated threads switch only at locks; tests/monkey/planted.py finds it"}


def function_around(text, place):
    """The head and the body of the function that has this place. Its definition must not be indented."""
    head = [found.start() for found in re.finditer(r"^[\w\[]", text[:place], re.MULTILINE)][-1]
    body = text.index("{\n", head) + 2
    return text[head:body], text[body:text.index("\n}\n", place) + 1]


def planted_files():
    """The text of each file that has faults, by its path from the root. A function has a copy of its body for each of its faults."""
    variants = collections.defaultdict(str)
    for title, name, there, planted in [*FAULTS, *LATER_FAULTS]:
        number = TITLES.index(title) + 1
        path = os.path.normpath(f"daemon/keys/{name}")
        text = (ROOT / path).read_text()
        head, body = function_around(text, text.index(there))
        variants[path, head] += f"if (planted_fault == {number}) {{\n{body.replace(there, planted)}}} else "
    files = monkey.planted_files(len(FAULTS) + 1)
    for (path, head), faulty in variants.items():
        text = files.get(path) or monkey.SELECTION + (ROOT / path).read_text()
        _, body = function_around(text, text.index(head) + len(head))
        files[path] = text.replace(head + body, f"{head}{faulty}{{\n{body}}}\n")
    return files


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("numbers", nargs="*", type=int, help="only these faults; 0 is the run without a fault (all)")
    parser.add_argument("--count", type=int, default=600, help="most seeds for each fault (600)")
    options = parser.parse_args()
    if any(not 0 <= number <= len(TITLES) for number in options.numbers):
        parser.error(f"the faults have the numbers 1 to {len(TITLES)}")
    copy = BUILDS / "planted-simulator"
    tree = copy / "build" / "release"  # the same relative paths as in the project, so that the compiler's cache has most files
    # The build joins files by their sizes. Each keeps its size, so that only one group is compiled again.
    stubs = {}
    for path, text in planted_files().items():
        file = copy / "planted" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        if not file.exists() or file.read_text() != text:
            file.write_text(text)
        stubs[path] = f'#include "planted/{path}"\n'.ljust((ROOT / path).stat().st_size)
    copy_sources(copy, stubs)
    werror = f"-DRINGSIDE_WERROR={'ON' if os.environ.get('CI') else 'OFF'}"
    if (configured := run(["cmake", "--preset", "release", "-B", tree, werror], cwd=copy)).returncode != 0:
        sys.exit(f"planted: {configured.stdout}")
    build(tree, "ringside_simulator")
    wrong = 0
    for number, title in enumerate(["no fault: the simulator must find nothing", *TITLES]):
        if options.numbers and number not in options.numbers:
            continue
        if title in BEYOND_REACH:
            print(f"{number:3}  {title:65}  not tried: {BEYOND_REACH[title]}")
            continue
        began = time.monotonic()
        work = [OPTIONS[title]] if title in OPTIONS else []
        played = run([tree / "ringside_simulator", "--count", options.count, "--brief", *work], cwd=ROOT,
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
