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
# The variable is read before main(), because the simulator clears its environment.
SELECTION = """#ifndef HAS_PLANTED_FAULT
#define HAS_PLANTED_FAULT
#pragma GCC diagnostic ignored "-Wunused-variable"
#include <cstdlib>
inline const int planted_fault = std::atoi(std::getenv("PLANTED_FAULT"));
#endif
"""
FORGET = ("worker/exchange/attempt.hpp", "  void cancel() {\n", "  void forget() { if (active()) upstream_->release(); }\n  void cancel() {\n")

# What is wrong, and its edits: the file in daemon, the text that is there, and the text that replaces it. PLANTED is true
# while this fault is selected. The first two are the crashes of version 0.1.0.
FAULTS = {
    "a refused response without a body closes the connection that is reading it": [
        FORGET,
        ("worker/upstream/app_connection.cpp", "    detach().reply(head, true);\n",
         "    (PLANTED ? *exchange() : detach()).reply(head, true);\n    release();\n"),
        ("worker/exchange/http_exchange.cpp", "  context_.dispatcher->answered(*this);\n",
         "  if (PLANTED && response.end) attempt_.forget();\n  context_.dispatcher->answered(*this);\n"),
        ("worker/stages/turn.hpp", "    forwarding_.response_waits();\n",
         "    if (PLANTED && is_bodyless) exchange_.attempt().forget();\n    forwarding_.response_waits();\n")],
    "a tunnel loses its connection if the app closes while the 101 waits for the store": [
        ("worker/stages/turn.hpp", "    pending_->trailers.emplace().assign(trailers);\n",
         "    if (PLANTED) exchange_.attempt().forget();\n    pending_->trailers.emplace().assign(trailers);\n"),
        ("worker/exchange/attempt.hpp", "if (active()) upstream_->send_body(data);", "if (active() || PLANTED) upstream_->send_body(data);")],
    "a turn ends when its client leaves": [
        ("worker/stages/turn.hpp", "    if (is_running() &&", "    if (!PLANTED && is_running() &&")],
    "a response with 5xx changes the value": [
        ("worker/state/state_fields.cpp", "if (head.status >= 500 ||", "if ((!PLANTED && head.status >= 500) ||")],
    "a response replaces a value that the app has not seen": [
        ("worker/stages/state.hpp", "if (change.value && is_withheld_ &&", "if (!PLANTED && change.value && is_withheld_ &&")],
    "a repeat with another body gets the stored response": [
        ("worker/stages/replay.hpp", "if (body && *body !=", "if (!PLANTED && body && *body !=")],
    "a response leaves before its change is stored": [
        ("worker/stages/turn.hpp", "    if (end == End::wait) keep_pending(",
         "    if (PLANTED && end == End::wait) return release(), Next::go;\n"
         "    if (end == End::wait) keep_pending(")],
    "a request that ends while it waits for its turn stays in the queue": [
        ("key_service/guards.cpp", "  all_.waiting_.erase(id.value);\n", "  if (all_.waiting_.erase(id.value) > 0 && PLANTED) return;\n")],
    "the events of all requests go to the first worker": [
        ("key_service/key_service.cpp", "workers_[worker](", "workers_[PLANTED ? 0 : worker](")],
    "the reading thread gives the rows of a batch to the wrong keys": [
        ("key_service/server_threads_reads.cpp", "shares.give(rows.found,",
         "shares.give(PLANTED ? std::vector(rows.found.rbegin(), rows.found.rend()) : rows.found,")],
    "a request that ends changes the table without the lock": [
        ("key_service/guards.cpp", "  all_.service_.in_shard(shard_, [&](Table& table) { table.end(",
         "  if (PLANTED) all_.service_.in_shard(shard_, [](Table& table) { return &table; })->end(key_, id, all_.service_.now());\n"
         "  all_.service_.in_shard(shard_, [&](Table& table) { table.end(")],
    "a late call of an aborted turn is stored": [
        ("keys/transaction.cpp", "return aborted_.contains(transaction_id) ?", "return !PLANTED && aborted_.contains(transaction_id) ?")],
    "a message overtakes an earlier one that waits for its next attempt": [
        ("messages/model/outbox.cpp", "(!message->keeps_order || is_first", "(PLANTED || !message->keeps_order || is_first")],
    "a producer's last append is stored again when it is repeated": [
        ("streams/model/stream.cpp", "  return sent.seq <= known.seq ?", "  if (PLANTED && sent.seq == known.seq) return applies;\n  return sent.seq <= known.seq ?")],
    "a turn that sends a message loses its appends": [
        ("streams/model/stream.cpp", "namespace ringside::streams {\n", '#include "daemon/messages/model/outbox.hpp"\nnamespace ringside::streams {\n'),
        ("streams/model/stream.cpp", "  draft.set(*after);\n",
         "  if (PLANTED && draft.commit != nullptr && !draft.operations.of<ringside::messages::MessageChange>().empty()) return true;\n"
         "  draft.set(*after);\n")],
    "a reader that is slow loses the rest of its page": [
        ("streams/reader.cpp", "    if (piece.empty()) return;\n",
         "    if (PLANTED && piece.empty()) break;\n    if (piece.empty()) return;\n")],
}


def planted_files(first=1):
    """The text of each file that has faults, by its path from the root. `first` is the number of the first fault."""
    files = {}
    for number, (title, edits) in enumerate(FAULTS.items(), first):
        for name, there, planted in edits:
            path = f"daemon/{name}"
            text = files.get(path) or SELECTION + (ROOT / path).read_text()
            if text.count(there) != 1:
                sys.exit(f"planted: '{title}' fits {text.count(there)} places in {path}; bring the list up to date")
            files[path] = text.replace(there, planted.replace("PLANTED", f"(planted_fault == {number})"))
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
        played = run([sys.executable, ROOT / "tests/monkey/monkey.py", SECONDS, options.seed, "--without", "no-store"],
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
