"""Every command, call, program and setting in our documents, run against real daemons; and their links."""
import contextlib
import dataclasses
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent / "scripts" / "lib"))
import pages  # noqa: E402
from documents import PROGRAMS, ROOT, Shell, blocks, commands, missing_framework, pattern, played_blocks, scenes, why_not  # noqa: E402

BINARY = pathlib.Path(os.environ.get("RINGSIDE_BINARY", ROOT / "build" / "release" / "ringside")).resolve()


def documents(*patterns):
    return sorted({str(file.relative_to(ROOT)) for files in patterns for file in ROOT.glob(files)})


def text_of(document):
    return (ROOT / document).read_text(encoding="utf-8")


def prose(document):
    """A document without its fenced blocks."""
    return re.sub(r"^```.*?^```", "", text_of(document), flags=re.MULTILINE | re.DOTALL)


INDEX = "config/guide/README.md"
PAGES = documents("config/guide/*/*.md")
FOR_USERS = ["README.md", INDEX, *PAGES]
CURRENT = documents(*FOR_USERS, "*/README.md", "proto/spec/*.md", "daemon/*/*.md", ".github/*.md")
DOCUMENTS = documents(*CURRENT, "config/CHANGELOG.md")  # which also names what has been removed
README_COLUMNS = 165  # except in tables, whose rows cannot be wrapped
NOT_RUN_AT_MOST = 4
AT_ONCE = 3  # documents that are played at the same time; their commands mostly wait
SETTLED = 10  # seconds: until gossip has reached all members


def anchors(document):
    """The valid `#...` anchors of a document, made from its headings like GitHub does."""
    for heading in re.findall(r"^#+ (.*)$", prose(document), re.MULTILINE):
        yield re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def links(document):
    """(file, anchor) of each link into the project."""
    for target in re.findall(r"\]\(([^)\s]+)\)", prose(document)):
        if "://" not in target:
            path, _, anchor = target.partition("#")
            yield ((ROOT / document).parent / path if path else ROOT / document).resolve(), anchor


def kills_by_pattern(text):
    """Commands that select processes by name. They would also end the reader's other processes. `pgrep -P` selects by parent."""
    return re.findall(r"\b(?:pkill|killall|pidof|pgrep(?! -P \$\S+(?:\)| \|))|ps\b[^|\n]*\| *grep)\b.*", text)


class Documents(unittest.TestCase):
    def test_every_link_leads_somewhere(self):
        for document in DOCUMENTS:
            for file, anchor in links(document):
                with self.subTest(document=document, file=str(file), anchor=anchor):
                    self.assertTrue(file.exists())
                    if anchor and file.suffix == ".md":
                        self.assertIn(anchor, anchors(file.relative_to(ROOT)))

    def test_pages_that_other_files_name_exist(self):
        files = [file for top in ("config", "daemon", "proto", "scripts") for file in (ROOT / top).rglob("*") if file.is_file()]
        named = {(str(file.relative_to(ROOT)), page.decode()) for file in files if "__pycache__" not in file.parts
                 for page in re.findall(rb"config/(?:guide|reference)[\w/-]*\.md", file.read_bytes())}
        self.assertTrue(named)
        self.assertEqual(sorted((file, page) for file, page in named if page not in FOR_USERS), [])

    def test_the_readme_has_no_long_lines(self):
        self.assertEqual([line for line in text_of("README.md").splitlines() if len(line) > README_COLUMNS and line[0] != "|"], [])

    def test_the_index_lists_every_page(self):
        listed = {str(file.relative_to(ROOT)) for file, _ in links(INDEX)}
        self.assertEqual(set(PAGES) - listed, set())

    def test_the_page_on_limits_for_clients_accounts_for_every_limit(self):
        sections = re.findall(r"^\[(.*)\]\n([^[]*)", text_of("tests/docs/limits.txt"), re.MULTILINE)
        table = text_of("config/guide/reference/client-limits.md").partition("\n| Resource | Limit |")[2]
        self.assertEqual([row for row, _ in sections], [*re.findall(r"^\| (.*?) \|", table, re.MULTILINE), "out of reach"])
        code = re.sub(r"//.*|static_assert.*", "", "".join(file.read_text() for file in ROOT.glob("daemon/*/limits.hpp")))
        self.assertCountEqual(re.findall(r"(?<![:\w])(\w+)(?: =|\{)", code), [name for _, names in sections for name in names.split()],
                              "each limit of limits.hpp needs one place in tests/docs/limits.txt")

    def test_no_command_kills_processes_by_a_pattern(self):
        self.assertEqual([(document, found) for document in DOCUMENTS for found in kills_by_pattern(text_of(document))], [])

    def test_every_fence_has_a_kind_and_few_are_not_run(self):
        left_out = [block for document in DOCUMENTS for block in blocks(document) if block.not_run]
        self.assertLessEqual(len(left_out), NOT_RUN_AT_MOST, [block.where for block in left_out])

    def test_commands_stand_in_fences_where_they_are_run(self):
        found = []  # indented, as Markdown's other way to write code
        for document in FOR_USERS:
            found += re.findall(r"^ {4}(?:\$ )?(?:ringside|curl|docker|python3|node|kill) .*$", prose(document), re.MULTILINE)
        self.assertEqual(found, [])

    def test_scripts_that_documents_name_exist_with_the_verbs_they_are_given(self):
        verbs = set(re.findall(r"^  (?!  )([\w|]+)", subprocess.run(["scripts/dev", "help"], cwd=ROOT, capture_output=True,
                                                                   text=True, check=True).stdout, re.MULTILINE))
        for document in DOCUMENTS:
            text = text_of(document)
            with self.subTest(document=document):
                for script in re.findall(r"\bscripts/[\w./]+\b", text):
                    self.assertTrue((ROOT / script).exists(), script)
                for verb in re.findall(r"scripts/dev (\w+)", text):
                    self.assertIn(verb, verbs | {"help"})


class Names(unittest.TestCase):
    """Names in documents and decisions must exist: settings, commands, metrics, files."""

    def named(self, expression, where=CURRENT):
        """(document, name) of the matches of the expression in code spans and fences."""
        for document in where:
            for span in re.findall(r"```.*?```|`[^`]+`", text_of(document), re.DOTALL):
                for name in re.findall(expression, span):
                    yield document, name

    def check(self, found, known):
        wrong = sorted({(document, name) for document, name in found if name not in known})
        self.assertEqual(wrong, [])

    def test_settings_are_options(self):
        options = {path for path, _ in pages.settings_of(pages.ask(BINARY, "config", "default"))}
        groups = {path[:i] for path in options for i, c in enumerate(path) if c == "."}
        # Code spans that begin like an option. Ringpop's statistics do too, so the page about them is left out.
        sections = "|".join(sorted({path.split(".")[0] for path in options}))
        where = [document for document in CURRENT if document != "proto/spec/ringpop.md"]
        found = [(document, name) for document, name in self.named(rf"^`((?:{sections})(?:\.[a-z_0-9]+)+)(?=[`: ])", where)
                 if not name.endswith((".cpp", ".hpp"))]
        self.assertGreater(len(found), 60)
        self.check(found, options | groups)

    def test_the_tables_of_the_reference_are_the_daemons(self):
        for page, text in pages.reference_pages(BINARY).items():
            with self.subTest(page=page.name):
                self.assertEqual(page.read_text(encoding="utf-8"), text, "run `scripts/dev settings` to regenerate it")

    def test_flags_are_flags(self):
        known = set()
        for verb in pages.verb_names(pages.ask(BINARY, "--help")):
            known |= set(re.findall(r"--[\w-]+", pages.ask(BINARY, verb, "--help")))
        self.check(self.named(r"^`(--[a-z][\w-]+)(?=[` =])", FOR_USERS), known | {"--scale", "--build-only", "--keep", "--try", "--all", "--arm64", "--host"})

    def test_verbs_are_verbs(self):
        verbs = {*pages.verb_names(pages.ask(BINARY, "--help")), "help"}
        found = [*self.named(r"^`ringside ([a-z]+(?:-[a-z]+)*)\b"), *self.named(r"(?m)^(?:\$ )?ringside ([a-z]+(?:-[a-z]+)*)\b")]
        self.assertGreater(len(found), 30)
        self.check(found, verbs)

    def test_metrics_are_in_the_catalog(self):
        catalog = set(re.findall(r"\bringside_[a-z_]+\b", (ROOT / "daemon/obs/catalog.cpp").read_text(encoding="utf-8")))
        catalog |= {"ringside_state", "ringside_answers", "ringside_messages", "ringside_streams", "ringside_chunks", "ringside_values",
                    "ringside_members", "ringside_sockets", "ringside_items", "ringside_deleted_ranges", "ringside_key_items",
                    "ringside_steps", "ringside_spill_lists",
                    "ringside_enqueued", "ringside_enqueued_numbers", "ringside_send"}  # tables and other objects of the store
        catalog |= {"ringside_state_due", "ringside_state_next"}  # its indexes
        catalog |= {"ringside_key", "ringside_call_chain", "ringside_sender"}  # headers, as FastAPI names them
        catalog |= {"ringside_bin"}  # the file name of the wheel
        found = list(self.named(r"\b(ringside_[a-z_]+)\b", FOR_USERS))
        self.assertGreater(len(found), 8)
        self.check(((d, name) for d, name in found if not name.endswith("_")), catalog)


class Reading:
    """Plays one document from its first block to its last. An AssertionError names the first block that fails."""

    def __init__(self, played):
        self.played, self.shell, self.trail, self.skipped = played, None, [], []

    def run(self):
        if why := missing_framework(self.played):
            self.skipped.append(why)
            return
        for _, of_one_shell in itertools.groupby(self.played, lambda block: block.shell):
            with contextlib.closing(Shell(BINARY)) as self.shell:
                self.trail.clear()
                for block in of_one_shell:
                    self.play(block)

    def fail(self, block, line, problem, output):
        raise AssertionError(f"{block.document}:{block.line + line}: {problem}\n" + "\n".join(self.trail[-6:]) + f"\n{output[-2000:]}")

    def must(self, block, line, command):
        """Runs it, and fails with the preceding commands."""
        code, output = self.shell.run(command)
        self.trail.append(f"$ {command}   # {code}")
        if code != 0:
            self.fail(block, line, f"exit code {code}", output)
        return output

    def file(self, block, name):
        """Writes the content of a block as a file into the shell's folder."""
        path = self.shell.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(block.text, encoding="utf-8")
        return str(path)

    def play(self, block):
        if block.kind == "sh":
            for line, command in commands(block.text):
                self.must(block, line, command)
        elif block.kind == "console":
            for line, command, shown in scenes(block.text):
                wanted, deadline = pattern(shown), time.monotonic() + SETTLED
                output = self.must(block, line, command)
                while not wanted.search(output) and command.startswith("ringside ") and time.monotonic() < deadline:
                    output = self.must(block, line, command)
                if not wanted.search(output):
                    self.fail(block, line, f"the output is not {shown}", output)
        elif block.kind == "yaml":
            # Many pages show only the routes of a file, and give the listener and the store as flags.
            listener = " --listen-ingress 127.0.0.1:8080" if "routes:" in block.text and "ingress: " not in block.text else ""
            store = " --state" if "socket: true" in block.text and "state:" not in block.text else ""
            self.must(block, 0, f"ringside validate -c {self.file(block, block.name or 'settings.yaml')}{listener}{store}")
        elif block.name:
            self.file(block, block.name)
        else:
            *program, file = PROGRAMS[block.kind]
            if not shutil.which(program[0]):
                self.skipped.append(f"{program[0]} is not installed")
            elif not self.must(block, 0, " ".join([*program, self.file(block, file)])).strip():
                self.fail(block, 0, "the program prints nothing", "")


@unittest.skipIf(why_not(), why_not())
class Commands(unittest.TestCase):
    def readme_with_express(self):
        express, fastapi = re.search(r"For Express, write `(.+?)` instead of `(.+?)`", text_of("README.md")).groups()
        self.assertTrue(any(fastapi in block.text for block in played_blocks("README.md")))
        return [dataclasses.replace(block, text=block.text.replace(fastapi, express)) for block in played_blocks("README.md")]

    def test_the_readme_and_the_guide_do_what_they_say(self):
        readings = [Reading(played) for played in [self.readme_with_express(), *map(played_blocks, FOR_USERS)] if played]
        with ThreadPoolExecutor(AT_ONCE) as pool:
            runs = [pool.submit(reading.run) for reading in readings]
        if failures := [f"{type(error).__name__}: {error}" for run in runs if (error := run.exception())]:
            self.fail("\n\n".join(failures))
        if skipped := {why for reading in readings for why in reading.skipped}:
            self.skipTest("; ".join(sorted(skipped)))


class Reader(unittest.TestCase):
    """Tests of the functions above."""

    def test_shown_output_may_differ_in_numbers_and_where_dots_are(self):
        for shown, output, same in ((["a  1.5 ms"], "a 22,3 ms", True), (["x", "...", "y"], "x\n1\n2\ny\n", True),
                                    (["up"], "down", False), (["b  0x8f"], "b  0x1c", True), (["b -> a"], "b -> c", False),
                                    (['{"a":1,', '"b":2}'], '{"a":7,"b":9}', True)):
            with self.subTest(shown=shown, output=output):
                self.assertEqual(bool(pattern(shown).search(output)), same)

    def test_a_pattern_for_processes_is_noticed(self):
        for command in ("pkill -9 -f 'ringside b'", "killall node", "kill $(pgrep -f app)", "kill $(pidof node)",
                        "ps ax | grep node | xargs kill", "kill $(pgrep -P $! node)"):
            with self.subTest(command=command):
                self.assertTrue(kills_by_pattern(command))
        self.assertFalse(kills_by_pattern("kill -9 $! $(pgrep -P $!); kill $(jobs -p)"))

    def test_commands_go_on_over_lines_and_scenes_have_their_output(self):
        self.assertEqual([c for _, c in commands("a \\\n  b\n# no\nc <<'E'\nd\nE\n")], ["a \\\n  b", "c <<'E'\nd\nE"])
        self.assertEqual(list(scenes("$ a \\\n b\nout\n\n$ c\n")), [(0, "a \\\n b", ["out", ""]), (4, "c", [])])
