#!/usr/bin/env python3
"""Who may include whom: reads every #include line of proto/ and daemon/ against the table below.

The CMake libraries already keep a layer from linking what it should not; includes can still cheat (headers need no
linking), so they are read here. The table is the architecture in short: a line that has to change is a decision.

  scripts/check_layers.py               checks this checkout; prints one line per violation; exit 1 if there are any
  scripts/check_layers.py --self-test   proves on a made-up tree that each rule can fail
"""
import graphlib
import pathlib
import re
import sys
import tempfile

BELOW_WORKER = ["daemon/base", "daemon/json", "daemon/security", "daemon/ring", "daemon/forward", "daemon/routes", "daemon/obs", "daemon/config", "daemon/net",
                "daemon/trace", "daemon/api", "proto/"]
KEYS = ["daemon/ownership", "daemon/keys", "daemon/key_service", "daemon/store/store.hpp"]


def in_worker(*folders):
    return BELOW_WORKER + [f"daemon/worker/{folder}" for folder in folders]


# Folder -> what of ours it may include, as path prefixes (its own folder is always allowed). A subfolder that is not
# listed belongs to its parent. The table must have no cycle.
LAYERS = {
    "proto/wire": [],
    "proto/http": ["proto/wire"],
    "proto/tchannel": ["proto/wire"],
    "proto/ringpop": ["proto/wire", "proto/http/"],
    "proto/http1": ["proto/wire", "proto/http/"],
    "proto/http2": ["proto/wire", "proto/http/"],
    "proto/websocket": [],
    "proto/proxy_protocol": [],
    "daemon/base": [],
    "daemon/security": ["daemon/base"],
    "daemon/ring": ["daemon/base"],
    "daemon/swim": ["daemon/base", "daemon/ring/hash.hpp", "daemon/ring/snapshot.hpp", "proto/wire",
                    "proto/ringpop/messages.hpp"],
    "daemon/forward": ["daemon/base", "daemon/ring", "proto/wire", "proto/websocket/codes.hpp"],
    "daemon/json": ["daemon/base", "proto/http/"],
    "daemon/routes": ["daemon/base", "daemon/json", "proto/http/"],
    "daemon/calendar": ["daemon/base"],
    "daemon/ownership": ["daemon/base", "daemon/ring"],
    "daemon/keys": ["daemon/base", "daemon/calendar", "daemon/ring", "daemon/ownership", "proto/websocket/codes.hpp"],
    "daemon/store": ["daemon/base", "daemon/keys", "daemon/ownership/presence.hpp", "proto/http/"],
    "daemon/obs": ["daemon/base"],
    "daemon/trace": ["daemon/base", "proto/http/"],
    "daemon/config": ["daemon/base", "daemon/routes"],
    "daemon/net": ["daemon/base", "daemon/security", "daemon/obs", "daemon/config/config.hpp", "daemon/ring/snapshot.hpp", "proto/"],
    "daemon/api": ["daemon/base", "daemon/json", "daemon/ownership/layout.hpp", "daemon/ring", "daemon/store/store.hpp", "daemon/obs", "daemon/config/config.hpp", "daemon/config/syntax.hpp",
                   "daemon/routes/callbacks.hpp", "daemon/routes/rule.hpp", "proto/ringpop", "proto/http/", "proto/websocket"],
    "daemon/sim": ["daemon/base", "daemon/ring", "daemon/swim", "daemon/forward", "proto/ringpop"],
    "daemon/control": ["daemon/base", "daemon/ownership",
                       "daemon/key_service/key_service.hpp", "daemon/security", "daemon/ring", "daemon/swim", "daemon/obs", "daemon/routes/rule.hpp", "daemon/config", "daemon/net",
                       "daemon/trace", "daemon/api", "proto/"],
    "daemon/key_service": ["daemon/base", "daemon/ring", "daemon/ownership", "daemon/keys", "daemon/store/store.hpp", "daemon/obs", "daemon/net/clock.hpp",
                           "daemon/net/write_batch.hpp"],
    "daemon/worker/request": in_worker(),
    "daemon/worker/exchange": in_worker("request"),  # it knows no feature, and so nothing of keys
    "daemon/worker/state": in_worker("request", "exchange") + KEYS + ["daemon/calendar"],
    "daemon/worker/sockets": in_worker("request", "exchange", "state") + KEYS,
    "daemon/worker/ringpop": in_worker("request", "exchange"),
    "daemon/worker/upstream": in_worker("request", "exchange", "ringpop"),
    "daemon/worker/stages": in_worker("request", "exchange", "state", "upstream") + KEYS,
    "daemon/worker/downstream": in_worker("request", "exchange", "state", "sockets", "upstream"),
    "daemon/worker/tchannel": in_worker("request", "exchange", "state", "upstream", "downstream"),
    "daemon/worker": in_worker("request", "exchange", "state", "sockets", "ringpop", "upstream", "stages", "downstream", "tchannel") + KEYS + [
        "daemon/run/descriptor.hpp"],
    "daemon/dapr": ["daemon/base", "daemon/json", "daemon/ring/hash.hpp", "daemon/keys", "proto/http/"],
    "daemon/dapr/service": in_worker("request", "exchange", "state", "upstream", "stages") + KEYS + ["daemon/dapr", "daemon/control"],
    "daemon/dapr/commands": ["daemon/base", "daemon/dapr", "daemon/store", "daemon/config", "daemon/net/clock.hpp", "daemon/cli"],
    "daemon/run": ["daemon/base", "daemon/config"],
    "daemon/cli": ["daemon/base", "daemon/keys", "daemon/store/store.hpp", "daemon/security", "daemon/ring", "daemon/routes", "daemon/obs", "daemon/config", "daemon/net", "daemon/api",
                   "daemon/run", "proto/"],
    "daemon/tools": ["daemon/base", "daemon/config", "daemon/api/json_body.hpp", "daemon/net/listener.hpp", "daemon/run", "daemon/cli", "daemon/sim/scenario.hpp", "proto/"],
    "daemon/app": ["daemon/", "proto/"],
    "daemon": ["daemon/", "proto/"],  # main.cpp
}
# A file that may include more than its folder: the table of commands, and the translators of what the core tells, to log lines and to Ringpop's
# statistics. Names of metrics are for obs/ alone, and the core must not know them.
EXTRA = {"daemon/cli/cli.cpp": ["daemon/dapr/commands/commands.hpp"],
         "daemon/config/config.hpp": ["daemon/swim/settings.hpp"],
         "daemon/config/swim_config.cpp": ["daemon/swim/node.hpp"],
         "daemon/config/swim_config.hpp": ["daemon/swim/node_types.hpp"],
         "daemon/obs/ringpop_stats.cpp": ["proto/ringpop/messages.hpp"],
         "daemon/obs/ringpop_stats.hpp": ["daemon/swim/node_types.hpp"],
         "daemon/obs/notice_log.cpp": ["daemon/swim/notice.hpp", "daemon/swim/node.hpp"],
         "daemon/obs/notice_log.hpp": ["daemon/swim/notice.hpp"]}

SHELLS = ["daemon/net", "daemon/key_service", "daemon/control", "daemon/worker", "daemon/cli", "daemon/app", "daemon/dapr/service",
          "daemon/dapr/commands"]

# Outside libraries: the .cpp files of which folders may include them. In .hpp files only what `header` says.
OUTSIDE = [
    # name, pattern, folders whose .cpp may, folders whose .hpp may, or single headers
    ("nlohmann/json", r"nlohmann/", ["proto/ringpop", "daemon/routes", "daemon/dapr", "daemon/api", "daemon/config", "daemon/run", "daemon/cli", "daemon/tools",
                                  "daemon/json", "daemon/obs"],
     ["daemon/api/json_body.hpp", "daemon/cli/output.hpp"]),
    ("Protozero", r"protozero/", ["daemon/dapr", "daemon/trace"], ["daemon/dapr/fields.hpp"]),
    ("Boost.Regex", r"boost/regex", ["daemon/routes"], []),
    ("spdlog", r"spdlog/", ["daemon/obs"], []),
    ("fmt", r"fmt/", ["daemon/obs"], []),
    ("yaml-cpp", r"yaml-cpp/", ["daemon/config"], ["daemon/config/yaml.hpp"]),
    ("program_options", r"boost/program_options", ["daemon/config"], []),
    ("prometheus", r"prometheus/", ["daemon/obs"], []),
    ("llhttp", r"llhttp", [], []),  # tests only
    ("nghttp2", r"nghttp2/", [], []),  # tests only
    ("liburing", r"liburing", ["daemon/net"], []),
    ("cctz", r"cctz/", ["daemon/calendar"], []),
    ("zlib", r"zlib\.h", ["proto/tchannel"], []),
    ("SQLite", r"sqlite3\.h", ["daemon/store"], ["daemon/store/libraries.hpp"]),
    ("libpq", r"libpq-fe\.h", ["daemon/store"], ["daemon/store/libraries.hpp"]),
    ("OpenSSL", r"openssl/", ["daemon/security"], ["daemon/security/openssl_ptr.hpp"]),
    ("farmhash", r"farmhash\.h", ["daemon/ring", "proto/tchannel"], []),
    ("Asio", r"boost/asio", SHELLS, SHELLS),
]

# Folders whose assertions stay on in the release build.
ALWAYS_ASSERT = ["daemon/ownership", "daemon/keys", "daemon/key_service", "daemon/forward"]

# Pure code: same input, same output, on every compiler. No clock, chance, thread, file or socket, and nothing whose
# order differs between libraries.
PURE = ["proto/", "daemon/base", "daemon/ring", "daemon/swim", "daemon/forward", "daemon/routes", "daemon/dapr", "daemon/ownership", "daemon/keys", "daemon/sim"]
IMPURE_INCLUDES = {"random", "iostream", "fstream", "thread", "mutex", "shared_mutex", "condition_variable", "future",
                   "unordered_map", "unordered_set", "ctime", "time.h", "unistd.h", "filesystem", "syncstream"}
IMPURE_PREFIXES = ("sys/", "netinet/", "arpa/")
IMPURE_INCLUDES_EXCEPT = {("daemon/base/address.cpp", "arpa/"), ("daemon/base/address.cpp", "netinet/"),
                          ("daemon/base/network.cpp", "arpa/"), ("proto/proxy_protocol/header.cpp", "arpa/")}
IMPURE_CODE = [
    (re.compile(r"\b(steady_clock|system_clock|high_resolution_clock)::now\b"), "asks a clock; take Now as a parameter"),
    (re.compile(r"\bstd::(shuffle|random_device|mt19937)|\brand\(\)"), "own randomness; take Rng as a parameter"),
    (re.compile(r"\b(std::cout|std::cerr|printf\()"), "prints"),
]
# The options, the wiring, and a header field that every member removes from a client's request.
NAME_DAPR = {"daemon/config/config.hpp", "daemon/config/options.cpp", "daemon/app/agent.cpp", "daemon/cli/cli.cpp", "proto/http/names.cpp"}
INCLUDE = re.compile(r'^\s*#\s*include\s+([<"])([^>"]+)[>"]')


def folder_of(path):
    """proto/http1/parser.cpp -> proto/http1; daemon/main.cpp -> daemon."""
    parts = path.split("/")
    if len(parts) > 3 and ("/".join(parts[:3]) in LAYERS or parts[1] == "worker"):
        return "/".join(parts[:3])
    return "/".join(parts[:2]) if len(parts) > 2 else parts[0]


def matches(path, prefix):
    if prefix.endswith(("/", ".hpp")):
        return path.startswith(prefix)
    return path.startswith(prefix + "/")


def is_pure(path):
    return any(matches(path, p) for p in PURE) and folder_of(path) not in SHELLS


def strip_comment(line):
    return line.split("//", 1)[0]


def check_include(path, quote, target):
    """Returns what is wrong with one include line, or None."""
    folder = folder_of(path)
    if target.startswith(("proto/", "daemon/")):
        if quote != '"':
            return f'our own header in angle brackets: write "{target}"'
        allowed = LAYERS[folder] + EXTRA.get(path, [])
        if folder_of(target) != folder and not any(matches(target, a) for a in allowed):
            return f"{folder} must not include {target} (allowed: {', '.join(allowed) or 'nothing of ours'})"
        return None
    if quote == '"':
        return f'"{target}" is not a path from the root of the repository'
    for name, pattern, in_cpp, in_hpp in OUTSIDE:
        if re.match(pattern, target):
            may = in_hpp if path.endswith(".hpp") else in_cpp
            if not any(matches(path, place) for place in may):
                where = "a header" if path.endswith(".hpp") and folder in in_cpp else folder
                return f"{name} is not for {where} (only for .cpp files of {', '.join(in_cpp)})"
    if target == "boost/asio.hpp":
        return "include the narrow Asio header; the whole of Asio costs 10 s a file"
    if is_pure(path) and (target in IMPURE_INCLUDES or target.startswith(IMPURE_PREFIXES)):
        if not any(path == p and target.startswith(t) for p, t in IMPURE_INCLUDES_EXCEPT):
            return f"<{target}> in pure code"
    return None


def check_file(root, path):
    problems = []
    for number, line in enumerate((root / path).read_text(encoding="utf-8").splitlines(), 1):
        include = INCLUDE.match(line)
        if include:
            problem = check_include(path, *include.groups())
            if problem:
                problems.append(f"{path}:{number}: {problem}")
        elif folder_of(path) in ALWAYS_ASSERT and re.search(r"\bassert\(", strip_comment(line)):
            problems.append(f"{path}:{number}: the release build drops assert; use RINGSIDE_ASSERT of daemon/base/assert.hpp")
        elif is_pure(path):
            for pattern, problem in IMPURE_CODE:
                if pattern.search(strip_comment(line)):
                    problems.append(f"{path}:{number}: pure code {problem}")
    return problems


def private_names(text):
    """The functions and types that a file defines in its anonymous namespaces, with their lines."""
    private = False
    for number, line in enumerate(text.splitlines(), 1):
        if line == "namespace {":
            private = True
        elif line.startswith("}  // namespace"):
            private = False
        elif private and (found := PRIVATE_FUNCTION.match(line) or PRIVATE_TYPE.match(line)):
            yield found[1], number


def check_private_names(root):
    """Files of a folder are compiled together: of two functions of one name the wrong one could be called."""
    problems, seen = [], {}
    for top in ("proto", "daemon"):
        for file in sorted((root / top).rglob("*.hpp")):
            for line in file.read_text(encoding="utf-8").splitlines():
                if found := PUBLIC_FUNCTION.match(line):
                    seen.setdefault((file.parent, found[1]), file.relative_to(root).as_posix())
        for file in sorted((root / top).rglob("*.cpp")):
            path = file.relative_to(root).as_posix()
            for name, number in private_names(file.read_text(encoding="utf-8")):
                other = seen.setdefault((file.parent, name), path)
                if other != path:
                    problems.append(f"{path}:{number}: {name} is a name of {other} too; files of a folder are compiled together")
    return problems


def check_cycles(layers):
    """A folder must not be able to reach itself through what it may include."""
    top = {"daemon", "daemon/app"}  # they may include everything, and nothing may include them
    graph = {folder: {folder_of(prefix if prefix.endswith(".hpp") else prefix.rstrip("/") + "/a") for prefix in allowed} - {folder}
             for folder, allowed in layers.items() if folder not in top}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return [f"the table of layers has a cycle: {' -> '.join(reversed(error.args[1]))}"]
    return []


def check_size_and_words(path, text):
    if "dapr" in text.lower() and not path.startswith("daemon/dapr/") and path not in NAME_DAPR:
        yield f"{path}: names Dapr, which is an adapter; use worker/state/adapter.hpp or config::adapter_name"


def check_tree(root):
    problems, count = check_private_names(root) + check_cycles(LAYERS), 0
    for top in ("proto", "daemon"):
        for file in sorted((root / top).rglob("*.[ch]pp")):
            path = file.relative_to(root).as_posix()
            if folder_of(path) not in LAYERS:
                problems.append(f"{path}: its folder is not in the table of scripts/check_layers.py")
                continue
            count += 1
            problems += check_file(root, path)
            problems += check_size_and_words(path, file.read_text(encoding="utf-8"))
            if path.endswith(".hpp") and "#pragma once" not in file.read_text(encoding="utf-8"):
                problems.append(f"{path}: no #pragma once")
    return problems, count


PRIVATE_FUNCTION = re.compile(r"^(?![ }/#]|using |return |static_assert)[\w:<>,&*\s\[\]\"()]*?[ &*>](\w+)\(")
PUBLIC_FUNCTION = re.compile(r"^(?:\[\[nodiscard\]\] )?(?:inline |constexpr )*(?![ }/#]|using |return )[\w:<>,&*\s]*?[ &*>](\w+)\(")
PRIVATE_TYPE = re.compile(r"^(?:class|struct|enum class) (\w+)")


# Each case: a file, a line in it, and a piece of the complaint it must cause (None: it must pass).
CASES = [
    ("proto/http1/a.cpp", '#include "proto/http/message.hpp"', None),
    ("proto/http1/a.cpp", '#include "daemon/base/time.hpp"', "must not include"),
    ("proto/wire/a.cpp", '#include "proto/tchannel/message.hpp"', "must not include"),
    ("daemon/swim/a.cpp", '#include "proto/ringpop/messages.hpp"', None),
    ("daemon/swim/a.cpp", '#include "proto/ringpop/codec.hpp"', "must not include"),
    ("daemon/ring/a.cpp", '#include "daemon/swim/node.hpp"', "must not include"),
    ("daemon/net/a.cpp", '#include "daemon/swim/node.hpp"', "must not include"),
    ("daemon/worker/a.cpp", '#include "daemon/control/control_plane.hpp"', "must not include"),
    ("daemon/api/a.cpp", "#include <boost/asio/ip/tcp.hpp>", "Asio is not for"),
    ("daemon/obs/notice_log.cpp", '#include "daemon/swim/notice.hpp"', None),
    ("daemon/obs/log.cpp", '#include "daemon/swim/notice.hpp"', "must not include"),
    ("daemon/config/a.hpp", "#include <nlohmann/json.hpp>", "not for a header"),
    ("daemon/config/a.cpp", "#include <nlohmann/json.hpp>", None),
    ("daemon/config/a.hpp", "#include <yaml-cpp/yaml.h>", "not for a header"),
    ("daemon/obs/a.hpp", "#include <spdlog/spdlog.h>", "not for a header"),
    ("daemon/config/a.hpp", "#include <boost/program_options.hpp>", "not for a header"),
    ("daemon/worker/a.cpp", "#include <spdlog/spdlog.h>", "spdlog is not for"),
    ("daemon/net/a.cpp", "#include <boost/asio.hpp>", "narrow Asio header"),
    ("daemon/swim/a.cpp", "#include <random>", "in pure code"),
    ("daemon/swim/a.cpp", "#include <iostream>", "in pure code"),
    ("daemon/sim/a.cpp", "#include <unordered_map>", "in pure code"),
    ("proto/http2/a.cpp", "#include <sys/socket.h>", "in pure code"),
    ("daemon/forward/a.cpp", "auto t = std::chrono::steady_clock::now();", "asks a clock"),
    ("daemon/forward/a.cpp", "// the shell calls steady_clock::now()", None),
    ("daemon/keys/a.hpp", "  assert(a);", "use RINGSIDE_ASSERT"),
    ("daemon/keys/a.cpp", "  static_assert(a);", None),
    ("daemon/swim/a.cpp", "std::shuffle(a, b, c);", "own randomness"),
    ("daemon/net/a.cpp", '#include "stream.hpp"', "not a path from the root"),
    ("daemon/net/a.cpp", "#include <daemon/base/time.hpp>", "angle brackets"),
    ("daemon/worker/exchange/a.cpp", '#include "daemon/keys/table.hpp"', "must not include"),
    ("daemon/worker/exchange/a.cpp", '#include "daemon/worker/stages/turn.hpp"', "must not include"),
    ("daemon/worker/stages/a.cpp", '#include "daemon/worker/exchange/stage.hpp"', None),
    ("daemon/worker/stages/a.cpp", '#include "daemon/worker/worker.hpp"', "must not include"),
    ("daemon/worker/state/a.cpp", "// for Dapr", "names Dapr"),
    ("daemon/worker/extra/a.cpp", "#include <vector>", "not in the table"),
    ("daemon/extra/a.cpp", "#include <vector>", "not in the table"),
]


def self_test():
    failed = 0
    for path, line, expected in CASES:
        with tempfile.TemporaryDirectory() as folder:
            file = pathlib.Path(folder) / path
            file.parent.mkdir(parents=True)
            file.write_text(f"#pragma once\n{line}\n", encoding="utf-8")
            problems, _ = check_tree(pathlib.Path(folder))
        good = not problems if expected is None else len(problems) == 1 and expected in problems[0]
        if not good:
            failed += 1
            print(f"self-test: {path}: {line}\n  expected {expected or 'no complaint'}, got {problems}")
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        (root / "daemon/net").mkdir(parents=True)
        for name, text in (("a.cpp", "int f(int);\nint g() {\n"), ("b.cpp", "int f(double) {\n"), ("c.cpp", "int h(int) {\n")):
            (root / "daemon/net" / name).write_text(f"namespace {{\n{text}}}  // namespace\n", encoding="utf-8")
        (root / "daemon/net/d.hpp").write_text("#pragma once\nint h(double);\n", encoding="utf-8")
        problems, _ = check_tree(root)
    if len(problems) != 2 or "b.cpp:2: f is a name of" not in problems[0] or "c.cpp:2: h is a name of" not in problems[1]:
        failed += 1
        print(f"self-test: two functions of one name: got {problems}")
    if not check_cycles({**LAYERS, "daemon/worker/request": ["daemon/worker/stages"]}):
        failed += 1
        print("self-test: a cycle of folders was not found")
    total = len(CASES) + 2
    print(f"check_layers: {total - failed} of {total} self-tests passed")
    return failed


def main():
    if sys.argv[1:] == ["--self-test"]:
        sys.exit(1 if self_test() else 0)
    if sys.argv[1:]:
        sys.exit(__doc__)
    problems, count = check_tree(pathlib.Path(__file__).resolve().parent.parent)
    for problem in problems:
        print(problem)
    print(f"check_layers: {count} files, {len(problems)} violations")
    sys.exit(1 if problems else 0)


if __name__ == "__main__":
    main()
