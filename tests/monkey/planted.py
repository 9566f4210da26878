#!/usr/bin/env python3
"""Does the random tester find what is wrong? Plants faults in the request path and in the state's threads, in a copy of the sources
below the build folder, and gives the tester a minute for each. Fails if it misses one.

All faults are compiled into one daemon with ThreadSanitizer, and the environment variable PLANTED_FAULT selects one of them.
"""
import argparse
import os
import pathlib
import re
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.append(str(ROOT / "scripts" / "lib"))
from mutations import BUILDS, build, copy_sources, run  # noqa: E402

SECONDS = 60
FORGET = ("request/attempt.hpp", "  void cancel() {\n", "  void forget() { if (active()) upstream_->release(); }\n  void cancel() {\n")

# What is wrong, and its edits: the file in daemon/worker, the text that is there, and the text that replaces it. PLANTED is true
# while this fault is selected. The first two are the crashes of version 0.1.0.
FAULTS = {
    "a refused response without a body closes the connection that is reading it": [
        FORGET,
        ("upstream/app_connection.cpp", "    detach().reply(head, true);\n",
         "    (PLANTED ? *exchange() : detach()).reply(head, true);\n    release();\n"),
        ("request/http_exchange_response.cpp", "  const bool at_app = request_.at_app();\n  const Instant now",
         "  if (PLANTED && end) attempt_.forget();\n  const bool at_app = request_.at_app();\n  const Instant now"),
        ("request/http_exchange_commit.cpp", "  context_.admission->leave_key(*this);\n",
         "  if (PLANTED && end) attempt_.forget();\n  context_.admission->leave_key(*this);\n")],
    "a tunnel loses its connection if the app closes while the 101 waits for the store": [
        ("request/http_exchange_response.cpp", "    waiting_reply_->trailers.emplace().assign(trailers);\n",
         "    if (PLANTED) attempt_.forget();\n    waiting_reply_->trailers.emplace().assign(trailers);\n"),
        ("request/attempt.hpp", "if (active()) upstream_->send_body(data);", "if (active() || PLANTED) upstream_->send_body(data);")],
    "a turn ends when its client leaves": [
        ("request/http_exchange_state.cpp", "  if (!runs_in_turn() || !(body_", "  if (PLANTED || !runs_in_turn() || !(body_")],
    "a response with 5xx changes the value": [
        ("request/http_exchange_commit.cpp", "if (head.status >= 500 ||", "if ((!PLANTED && head.status >= 500) ||")],
    "a response replaces a value that the app has not seen": [
        ("request/http_exchange_commit.cpp", "if (was_withheld &&", "if (!PLANTED && was_withheld &&")],
    "a repeat with another body gets the stored response": [
        ("request/http_exchange_commit.cpp", "if (body && *body !=", "if (!PLANTED && body && *body !=")],
    "a response leaves before its change is stored": [
        ("request/http_exchange_commit.cpp", "return hold_back(head, end);",
         "return PLANTED ? (leave_key_state(), pass_on(head, take_reply(head), end)) : hold_back(head, end);")],
    "a request that ends while it waits for its turn stays in the queue": [
        ("state/state_client.cpp", "  waiting_.erase(id.value);\n", "  if (waiting_.erase(id.value) > 0 && PLANTED) return;\n")],
    "the events of all requests go to the first worker": [
        ("state/state_service.cpp", "all[id.value >> 48]", "all[PLANTED ? 0 : id.value >> 48]")],
    "the reading thread gives the rows of a batch to the wrong keys": [
        ("state/state_service.cpp", "table_.read(*rows, net::now());",
         "table_.read(PLANTED ? std::vector(rows->rbegin(), rows->rend()) : *rows, net::now());")],
    "a request that ends changes the table without the lock": [
        ("state/state_service.cpp", "  Lock lock(mutex_);\n  table_.end(key, id, net::now());\n",
         "  Lock lock(mutex_, std::defer_lock);\n  if (!PLANTED) lock.lock();\n  table_.end(key, id, net::now());\n"
         "  if (PLANTED) lock.lock();\n")],
}


def planted_files():
    """The text of each file that has faults, by its path from the root."""
    files = {}
    for number, (title, edits) in enumerate(FAULTS.items(), 1):
        for name, there, planted in edits:
            path = f"daemon/worker/{name}"
            text = files.get(path) or "#include <cstdlib>\n" + (ROOT / path).read_text()
            if text.count(there) != 1:
                sys.exit(f"planted: '{title}' fits {text.count(there)} places in {path}; bring the list up to date")
            files[path] = text.replace(there, planted.replace("PLANTED", f'(std::atoi(std::getenv("PLANTED_FAULT")) == {number})'))
    return files


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("numbers", nargs="*", type=int, help="only these faults; 0 is the run without a fault (all)")
    parser.add_argument("--seed", type=int, default=1, help="(1)")
    parser.add_argument("--fit", action="store_true", help="only see whether each still fits the code")
    options = parser.parse_args()
    if any(not 0 <= number <= len(FAULTS) for number in options.numbers):
        parser.error(f"the faults have the numbers 1 to {len(FAULTS)}")
    files = planted_files()
    if options.fit:
        return 0
    copy = BUILDS / "planted"
    tree = copy / "build" / "tsan"  # the same relative paths as in the project, so that the compiler's cache has most files
    copy_sources(copy, files)
    if (configured := run(["cmake", "--preset", "tsan", "-B", tree], cwd=copy)).returncode != 0:
        sys.exit(f"planted: {configured.stdout}")
    build(tree, "ringside")
    wrong = 0
    for number, title in enumerate(["no fault: the tester must find nothing", *FAULTS]):
        if options.numbers and number not in options.numbers:
            continue
        began = time.monotonic()
        played = run([sys.executable, ROOT / "tests/monkey/monkey.py", SECONDS, options.seed],
                     env={**os.environ, "RINGSIDE_BINARY": str(tree / "ringside"), "PLANTED_FAULT": str(number)})
        violation = re.search(r"^VIOLATION after [\d.]+ s: (?!an error of the tester)(.{0,100})", played.stdout, re.MULTILINE)
        if played.returncode != 0 and not violation:
            sys.exit(f"planted: the tester has failed\n{played.stdout[-3000:]}")
        wrong += bool(violation) != (number > 0)
        print(f"{number:3}  {title}\n     {violation[1] if violation else 'nothing found'} ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{wrong} wrong results")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
