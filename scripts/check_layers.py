#!/usr/bin/env python3
"""Who may include whom: reads every #include line of proto/ and daemon/ against the table below.

The CMake libraries already keep a layer from linking what it should not; includes can still cheat (headers need no
linking), so they are read here. The table is the architecture in short: a line that has to change is a decision.

Features are not in the table. Each folder of daemon/ with a feature.cpp is one, and daemon/app/features.cpp gives their
order. The core must not include them or mention their types, tables and paths, so that a feature can be deleted.

  scripts/check_layers.py               checks this checkout; prints one line per violation; exit 1 if there are any
  scripts/check_layers.py --self-test   proves on a made-up tree that each rule can fail
"""
import graphlib
import pathlib
import re
import sys
import tempfile
from typing import NamedTuple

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
    "daemon/forward": ["daemon/base", "daemon/ring", "proto/wire"],
    "daemon/json": ["daemon/base", "proto/http/"],
    "daemon/routes": ["daemon/base", "daemon/json", "proto/http/"],
    "daemon/calendar": ["daemon/base"],
    "daemon/ownership": ["daemon/base", "daemon/ring"],
    "daemon/keys": ["daemon/base", "daemon/ring", "daemon/ownership"],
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
    "daemon/worker/exchange": in_worker("request"),  # it knows nothing of keys
    "daemon/worker/state": in_worker("request", "exchange") + KEYS,
    "daemon/worker/ringpop": in_worker("request", "exchange"),
    "daemon/worker/upstream": in_worker("request", "exchange", "ringpop"),
    "daemon/worker/stages": in_worker("request", "exchange", "state", "upstream") + KEYS,
    "daemon/worker/downstream": in_worker("request", "exchange", "state", "upstream"),
    "daemon/worker/tchannel": in_worker("request", "exchange", "state", "upstream", "downstream"),
    "daemon/worker": in_worker("request", "exchange", "state", "ringpop", "upstream", "stages", "downstream", "tchannel") + KEYS + [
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
# What a feature and its pure model/ may include, apart from the features that are listed before it in FEATURE_LIST.
# A model may only include their models. Only a feature's commands.hpp and commands.cpp may include daemon/cli.
BELOW_FEATURE = in_worker("request", "exchange", "state", "upstream", "stages", "downstream") + KEYS + [
    "daemon/calendar", "daemon/store/part_tables.hpp"]
BELOW_MODEL = ["daemon/base", "daemon/calendar", "daemon/ring", "daemon/ownership", "daemon/keys", "proto/http/", "proto/websocket/codes.hpp"]
FEATURE_LIST = "daemon/app/features.cpp"
# Apart from FEATURE_LIST and later features, only the adapter for Dapr may include a feature: its reminders are messages.
USERS_OF_FEATURES = {"daemon/dapr": ["daemon/messages/model"], "daemon/dapr/service": ["daemon/messages"],
                     "daemon/dapr/commands": ["daemon/messages/model"]}
# These folders must not mention a feature's types, tables or paths, even in a comment.
CORE = ["daemon/keys", "daemon/key_service", "daemon/store", "daemon/worker"]
STANDARD_TERMS = {"EventSource", "WebSocket"}  # comments may use these words, even if a feature has named a type after one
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
          "daemon/dapr/commands", "a feature"]

# Outside libraries: the .cpp files of which folders may include them. In .hpp files only what `header` says.
OUTSIDE = [
    # name, pattern, folders whose .cpp may, folders whose .hpp may, or single headers
    ("nlohmann/json", r"nlohmann/", ["proto/ringpop", "daemon/routes", "daemon/dapr", "daemon/api", "daemon/config", "daemon/run", "daemon/cli", "daemon/tools",
                                  "daemon/json", "daemon/obs", "a feature"],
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

# Folders whose assertions stay on in the release build, as do those of the features' models.
ALWAYS_ASSERT = ["daemon/ownership", "daemon/keys", "daemon/key_service", "daemon/forward"]

# Pure code: same input, same output, on every compiler. No clock, chance, thread, file or socket, and nothing whose
# order differs between libraries. The features' models are pure too.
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


class Architecture(NamedTuple):
    """The table of layers, completed with the features of one tree."""
    layers: dict
    features: list  # their folders, such as daemon/streams, in the order of FEATURE_LIST

    def folder_of(self, path):
        """proto/http1/parser.cpp -> proto/http1; daemon/main.cpp -> daemon."""
        parts = path.split("/")
        if len(parts) > 3 and ("/".join(parts[:3]) in self.layers or parts[1] == "worker"):
            return "/".join(parts[:3])
        return "/".join(parts[:2]) if len(parts) > 2 else parts[0]

    def feature_of(self, path):
        return next((feature for feature in self.features if matches(path, feature)), None)

    def is_model(self, path):
        return any(matches(path, f"{feature}/model") for feature in self.features)

    def is_pure(self, path):
        return self.is_model(path) or (any(matches(path, p) for p in PURE) and self.folder_of(path) not in SHELLS)

    def allowed_for(self, path):
        allowed = self.layers[self.folder_of(path)] + EXTRA.get(path, [])
        if path.rpartition(".")[0] == f"{self.feature_of(path)}/commands":
            allowed.append("daemon/cli")
        return allowed

    def kind_of(self, path):
        """The path under which OUTSIDE lists a file: all features are alike, and so are all models."""
        return "a model/" if self.is_model(path) else "a feature/" if self.feature_of(path) else path


def read(file):
    return file.read_text(encoding="utf-8")


def find_architecture(root):
    """Returns the architecture of a tree, and the problems with its list of features."""
    found = sorted(file.parent.name for file in root.glob("daemon/*/feature.cpp"))
    code = without_comments(read(root / FEATURE_LIST)) if (root / FEATURE_LIST).exists() else ""
    listed = re.findall(r"&(\w+)::feature\(\)", code)
    problems = [f"{FEATURE_LIST}: the feature {name} is not listed" for name in found if name not in listed]
    problems += [f"{FEATURE_LIST}: there is no daemon/{name}/feature.cpp" for name in listed if name not in found]
    features = [f"daemon/{name}" for name in dict.fromkeys(listed + found) if name in found]
    layers = {folder: allowed + USERS_OF_FEATURES.get(folder, []) for folder, allowed in LAYERS.items()}
    for index, feature in enumerate(features):
        layers[feature] = BELOW_FEATURE + features[:index] + [f"{feature}/model"]
        layers[f"{feature}/model"] = BELOW_MODEL + [f"{each}/{part}" for each in features[:index + 1] for part in ("model", "limits.hpp")]
    return Architecture(layers, features), problems


def matches(path, prefix):
    if prefix.endswith(("/", ".hpp")):
        return path.startswith(prefix)
    return path.startswith(prefix + "/")


def strip_comment(line):
    return line.split("//", 1)[0]


def without_comments(text):
    return "\n".join(map(strip_comment, text.splitlines()))


def check_include(architecture, path, quote, target):
    """Returns what is wrong with one include line, or None."""
    folder = architecture.folder_of(path)
    if target.startswith(("proto/", "daemon/")):
        if quote != '"':
            return f'our own header in angle brackets: write "{target}"'
        allowed = architecture.allowed_for(path)
        if "daemon/" in allowed and architecture.feature_of(target) and path != FEATURE_LIST:
            return f"{folder} must not include {target}; features are registered in {FEATURE_LIST}"
        if architecture.folder_of(target) != folder and not any(matches(target, a) for a in allowed):
            return f"{folder} must not include {target} (allowed: {', '.join(allowed) or 'nothing of ours'})"
        return None
    if quote == '"':
        return f'"{target}" is not a path from the root of the repository'
    for name, pattern, in_cpp, in_hpp in OUTSIDE:
        if re.match(pattern, target):
            may = in_hpp if path.endswith(".hpp") else in_cpp
            if not any(matches(architecture.kind_of(path), place) for place in may):
                where = "a header" if path.endswith(".hpp") and folder in in_cpp else folder
                return f"{name} is not for {where} (only for .cpp files of {', '.join(in_cpp)})"
    if target == "boost/asio.hpp":
        return "include the narrow Asio header; the whole of Asio costs 10 s a file"
    if architecture.is_pure(path) and (target in IMPURE_INCLUDES or target.startswith(IMPURE_PREFIXES)):
        if not any(path == p and target.startswith(t) for p, t in IMPURE_INCLUDES_EXCEPT):
            return f"<{target}> in pure code"
    return None


def check_file(architecture, root, path):
    problems = []
    always_asserts = architecture.folder_of(path) in ALWAYS_ASSERT or architecture.is_model(path)
    for number, line in enumerate(read(root / path).splitlines(), 1):
        include = INCLUDE.match(line)
        if include:
            problem = check_include(architecture, path, *include.groups())
            if problem:
                problems.append(f"{path}:{number}: {problem}")
        elif always_asserts and re.search(r"\bassert\(", strip_comment(line)):
            problems.append(f"{path}:{number}: the release build drops assert; use RINGSIDE_ASSERT of daemon/base/assert.hpp")
        elif architecture.is_pure(path):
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
    folder_of = Architecture(layers, []).folder_of
    graph = {folder: {folder_of(prefix if prefix.endswith(".hpp") else prefix.rstrip("/") + "/a") for prefix in allowed} - {folder}
             for folder, allowed in layers.items() if folder not in top}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return [f"the table of layers has a cycle: {' -> '.join(reversed(error.args[1]))}"]
    return []


def sources(root, *folders):
    return [file for folder in folders for file in sorted((root / folder).rglob("*.[ch]pp"))]


def code_in(files):
    return "\n".join(without_comments(read(file)) for file in files)


def words_of(root, feature, other_types):
    """Patterns for the namespace, folder, tables, endpoint paths and types of a feature.

    `other_types` are defined outside the features, so the core may mention them even if the feature has a type of the same name."""
    name = feature.removeprefix("daemon/")
    code = code_in(sources(root, feature))
    tables = set(TABLE_NAME.findall(code_in((root / feature).glob("tables.cpp"))))
    paths = set(ENDPOINT_PATH.findall(code_in(file for file in sources(root, feature) if file.stem in ("feature", "wire"))))
    types = set(TYPE_DEFINITION.findall(code)) - other_types
    # A name of one word, such as Stream, can also begin a sentence or be part of a header's name, so it only counts in code.
    single_words = {each for each in types if re.fullmatch("[A-Z][a-z0-9]*", each) or each in STANDARD_TERMS}
    anywhere = [rf"\b{name}::", rf"\bnamespace (ringside::)?{name}\b", rf"\b{feature}\b", rf"(?<![\w/]){name}/\w+(/|\.[ch]pp\b)",
                *(rf"{path}\b" for path in paths), *(rf"\b{word}\b" for word in tables | types - single_words)]
    return re.compile("|".join(anywhere)), re.compile("|".join(rf"\b{word}\b" for word in single_words) or "(?!)")


def check_mentions(architecture, root):
    """The core must not know any feature. Includes are left to check_include."""
    other_code = code_in(file for file in sources(root, "proto", "daemon") if not architecture.feature_of(file.relative_to(root).as_posix()))
    other_types = set(TYPE_DEFINITION.findall(re.sub(r"(?m)^ +", "", other_code)))  # nested types too
    words = {feature: words_of(root, feature, other_types) for feature in architecture.features}
    for file in sources(root, *CORE):
        for number, line in enumerate(read(file).splitlines(), 1):
            if INCLUDE.match(line):
                continue
            code = strip_comment(STRING.sub('""', line))
            for feature, (anywhere, in_code) in words.items():
                if found := anywhere.search(line) or in_code.search(code):
                    yield f"{file.relative_to(root).as_posix()}:{number}: the core mentions {found[0]}, which belongs to {feature}"


def check_size_and_words(path, text):
    if "dapr" in text.lower() and not path.startswith("daemon/dapr/") and path not in NAME_DAPR:
        yield f"{path}: names Dapr, which is an adapter; use worker/state/adapter.hpp or config::adapter_name"


def check_tree(root):
    architecture, problems = find_architecture(root)
    problems += [*check_private_names(root), *check_cycles(LAYERS), *check_mentions(architecture, root)]
    count = 0
    for top in ("proto", "daemon"):
        for file in sorted((root / top).rglob("*.[ch]pp")):
            path = file.relative_to(root).as_posix()
            if architecture.folder_of(path) not in architecture.layers:
                problems.append(f"{path}: its folder is not in the table of scripts/check_layers.py")
                continue
            count += 1
            problems += check_file(architecture, root, path)
            problems += check_size_and_words(path, file.read_text(encoding="utf-8"))
            if path.endswith(".hpp") and "#pragma once" not in file.read_text(encoding="utf-8"):
                problems.append(f"{path}: no #pragma once")
    return problems, count


PRIVATE_FUNCTION = re.compile(r"^(?![ }/#]|using |return |static_assert)[\w:<>,&*\s\[\]\"()]*?[ &*>](\w+)\(")
PUBLIC_FUNCTION = re.compile(r"^(?:\[\[nodiscard\]\] )?(?:inline |constexpr )*(?![ }/#]|using |return )[\w:<>,&*\s]*?[ &*>](\w+)\(")
PRIVATE_TYPE = re.compile(r"^(?:class|struct|enum class) (\w+)")
TYPE_DEFINITION = re.compile(r"^(?:class|struct|enum class|enum|using) (?:\[\[\w+\]\] )?(\w+)(?: final)? [:{=]", re.MULTILINE)
TABLE_NAME = re.compile(r'(?:\.name = |\{)"(ringside_\w+)"')  # of a table or an index
ENDPOINT_PATH = re.compile(r'"(/v1/[\w-]+)')
STRING = re.compile(r'"(?:\\.|[^"\\])*"')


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
    ("daemon/extra/feature.cpp", "#include <vector>", "is not listed"),
    (FEATURE_LIST, "{&messages::feature(), &notes::feature(), &badges::feature(), &gone::feature()};", "there is no daemon/gone"),
    ("daemon/notes/a.cpp", '#include "daemon/worker/state/key_call.hpp"', None),
    ("daemon/notes/a.cpp", '#include "daemon/control/control_plane.hpp"', "must not include"),
    ("daemon/notes/a.cpp", '#include "daemon/notes/model/note.hpp"', None),
    ("daemon/notes/a.cpp", '#include "daemon/badges/worker.hpp"', "must not include"),
    ("daemon/badges/a.cpp", '#include "daemon/notes/worker.hpp"', None),
    ("daemon/notes/a.cpp", '#include "daemon/cli/render.hpp"', "must not include"),
    ("daemon/notes/commands.cpp", '#include "daemon/cli/render.hpp"', None),
    ("daemon/notes/a.cpp", "#include <boost/asio/post.hpp>", None),
    ("daemon/notes/a.cpp", "#include <sqlite3.h>", "SQLite is not for"),
    ("daemon/notes/model/a.cpp", '#include "daemon/keys/row.hpp"', None),
    ("daemon/notes/model/a.cpp", '#include "daemon/notes/limits.hpp"', None),
    ("daemon/notes/model/a.cpp", '#include "daemon/notes/worker.hpp"', "must not include"),
    ("daemon/notes/model/a.cpp", '#include "daemon/store/store.hpp"', "must not include"),
    ("daemon/notes/model/a.cpp", '#include "daemon/badges/model/badge.hpp"', "must not include"),
    ("daemon/badges/model/a.cpp", '#include "daemon/notes/model/note.hpp"', None),
    ("daemon/badges/model/a.cpp", '#include "daemon/notes/worker.hpp"', "must not include"),
    ("daemon/notes/model/a.cpp", "#include <boost/asio/post.hpp>", "Asio is not for"),
    ("daemon/notes/model/a.cpp", "#include <mutex>", "in pure code"),
    ("daemon/notes/model/a.cpp", "  assert(a);", "use RINGSIDE_ASSERT"),
    ("daemon/keys/a.cpp", '#include "daemon/notes/model/note.hpp"', "must not include"),
    ("daemon/cli/a.cpp", '#include "daemon/notes/commands.hpp"', "must not include"),
    ("daemon/app/a.cpp", '#include "daemon/notes/feature.hpp"', "features are registered in"),
    ("daemon/main.cpp", '#include "daemon/notes/feature.hpp"', "features are registered in"),
    ("daemon/dapr/service/a.cpp", '#include "daemon/messages/worker.hpp"', None),
    ("daemon/dapr/a.cpp", '#include "daemon/messages/worker.hpp"', "must not include"),
    ("daemon/dapr/service/a.cpp", '#include "daemon/notes/worker.hpp"', "must not include"),
    ("daemon/keys/a.cpp", "notes::flush();", "the core mentions notes::"),
    ("daemon/keys/a.hpp", "namespace ringside::notes {", "the core mentions namespace"),
    ("daemon/keys/a.cpp", "// See daemon/notes.", "the core mentions daemon/notes"),
    ("daemon/keys/a.cpp", "// See notes/wire.hpp.", "the core mentions notes/wire.hpp"),
    ("daemon/store/a.cpp", 'run("DELETE FROM ringside_notes");', "the core mentions ringside_notes"),
    ("daemon/store/a.cpp", 'run("DELETE FROM ringside_state");', None),
    ("daemon/worker/stages/a.cpp", 'if (path == "/v1/notes/all") {', "the core mentions /v1/notes"),
    ("daemon/worker/stages/a.cpp", "// such as POST /v1/notes", "the core mentions /v1/notes"),
    ("daemon/key_service/a.cpp", "// NoteList calls this.", "the core mentions NoteList"),
    ("daemon/key_service/a.cpp", "  const Note* note;", "the core mentions Note,"),
    ("daemon/key_service/a.cpp", "// Note that it takes notes.", None),
    ("daemon/key_service/a.hpp", "struct Note {};", None),
    ("daemon/key_service/a.hpp", "struct Log {\n  enum class Note { a };\n};", None),
    ("daemon/key_service/a.cpp", "// A WebSocket is different.", None),
    ("daemon/key_service/a.cpp", "WebSocket socket;", "the core mentions WebSocket"),
    ("daemon/key_service/a.hpp", "struct Note;", "the core mentions Note,"),
    ("daemon/cli/a.cpp", "// such as POST /v1/notes", None),
]
# Each case is added to this tree.
MADE_UP_FEATURES = {
    FEATURE_LIST: '#include "daemon/notes/feature.hpp"\n{&messages::feature(), &notes::feature(), &badges::feature()};',
    "daemon/messages/feature.cpp": "",
    "daemon/badges/feature.cpp": "",
    "daemon/notes/feature.cpp": '{.path = "/v1/notes"}',
    "daemon/notes/tables.cpp": '{.name = "ringside_notes"}\n"SELECT key FROM ringside_state"',
    "daemon/notes/model/note.hpp": "struct Note {};\nclass NoteList final : public Call {};\nclass WebSocket {};",
}


def check_made_up_tree(files):
    with tempfile.TemporaryDirectory() as folder:
        for path, text in (MADE_UP_FEATURES | files).items():
            file = pathlib.Path(folder) / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"#pragma once\n{text}\n", encoding="utf-8")
        return check_tree(pathlib.Path(folder))[0]


def self_test():
    failed = 0
    for path, line, expected in CASES:
        problems = check_made_up_tree({path: line})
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
