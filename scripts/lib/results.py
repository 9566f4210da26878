"""Reads the XML files of pytest, CTest and Catch2, and writes the summary of scripts/test."""
import collections
import contextlib
import re
from typing import NamedTuple
from xml.etree import ElementTree

# The reader of a CI log may see only its last 180 lines. All failures share FAILURE_LINES of them.
FAILURE_LINES = 150
FEWEST_LINES, MOST_LINES = 4, 40  # of one failure
NEXT_REASON = "; also skipped: "  # between the reasons of a test's subtests
NAMES_SHOWN = 3  # of the tests that failed with the same text


class Result(NamedTuple):
    where: str  # the build, or the step
    test: str
    outcome: str  # "passed", "failed" or "skipped"
    text: str = ""  # why it failed or was skipped, the most important lines first


def cause(output):
    """The part of a command's output that most likely explains its failure: from the first error of a compiler or a sanitizer
    on, or else the end."""
    lines = output.splitlines()
    marks = (" error: ", "CMake Error", "Sanitizer: ")
    first = next((at for at, line in enumerate(lines) if any(mark in line for mark in marks)), None)
    return "\n".join(lines[1 - MOST_LINES:] if first is None else lines[first:])


def junit_cases(file):
    """A runner that was killed has written no file. Its exit code reports that."""
    return ElementTree.parse(file).iter("testcase") if file.exists() else []


def of_pytest(where, junit):
    """One result for each test, even if the file has a second entry for its clean-up."""
    parts = collections.defaultdict(list)
    for case in junit_cases(junit):
        words = f"{case.get('classname')}.{case.get('name')}".strip(".").split(".")
        end = next((at for at, word in enumerate(words, 1) if word.startswith("test_")), len(words))  # folders, and then the file
        parts["::".join([f"tests/{'/'.join(words[:end])}.py", *words[end:]])] += case
    for test, children in parts.items():
        # An error while a file is imported has its cause in the text.
        problems = [cause(child.text) if child.get("message") == "collection failure" else child.get("message")
                    for child in children if child.tag in ("failure", "error")]
        skips = [child.get("message") for child in children if child.tag == "skipped"]
        if problems:
            printed = [line for child in children if child.tag.startswith("system-") for line in (child.text or "").splitlines()
                       if not line.startswith("-----")]  # pytest's headings
            yield Result(where, test, "failed", "\n".join([*problems, *printed]))
        else:
            yield Result(where, test, "skipped", skips[0]) if skips else Result(where, test, "passed")


def of_catch(where, binary, file):
    """The cases of one binary. Catch's own XML is read, since its JUnit counts sections and is lost in a crash."""
    running = None
    with contextlib.suppress(ElementTree.ParseError):  # a crash has cut the file off
        for event, case in ElementTree.iterparse(file, ["start", "end"]):
            if case.tag != "TestCase":
                continue
            test = f'{binary} "{case.get("name")}"'
            running = test if event == "start" else None
            if running:
                continue
            # Catch 2 knows no skipped cases. Ours print "skipped: REASON" to std::cout.
            skip = case.findtext("OverallResult/StdOut", "").partition("skipped: ")[2]
            if case.find("OverallResult").get("success") != "true":
                yield Result(where, test, "failed", "\n".join(catch_lines(case)))
            else:
                yield Result(where, test, "skipped", skip.splitlines()[0]) if skip else Result(where, test, "passed")
    if running:
        yield Result(where, running, "failed")


def catch_lines(case):
    """The failed assertions of a case with their places, sections and messages."""
    for part in case.iter():
        failed_section = part.tag == "Section" and any(each.get("failures") != "0" for each in part.findall("OverallResults"))
        if failed_section:
            yield f"in the section {part.get('name')}"
        elif part.tag in ("Expression", "Exception", "Failure", "FatalErrorCondition"):
            yield f"{part.get('filename')}:{part.get('line')}: {part.get('type', part.tag)}"
        if text := (part.text or "").strip():
            yield f"  {text}"


def of_ctest(where, junit, catch_folder):
    """One result for each case of a Catch2 binary, and one for each other entry."""
    for entry in junit_cases(junit):
        name, passed = entry.get("name"), entry.get("status") == "run"
        file = catch_folder / f"{name}.xml"
        cases = list(of_catch(where, name, file)) if file.exists() else []
        text = f"ended after {float(entry.get('time')):.0f} s\n{cause(entry.findtext('system-out', ''))}"
        yield from (case._replace(text=text) if case.outcome == "failed" and not case.text else case for case in cases)
        if not passed and all(case.outcome != "failed" for case in cases):
            yield Result(where, name, "failed", text)
        elif not file.exists():
            yield Result(where, name, "passed")
        elif not cases:
            yield Result(where, name, "failed", "no case has run")


def unlisted_skips(results, file):
    """A test that is skipped because a tool could not be installed would otherwise be missed for ever."""
    listed = [line for line in file.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]

    def is_listed(test, reason):
        return any(re.search(pattern, f"{test}: {reason}") for pattern in listed)

    return [result._replace(outcome="failed", text=f"a skip that {file.name} does not list: {result.text}") for result in results
            if result.outcome == "skipped" and not all(is_listed(result.test, reason) for reason in result.text.split(NEXT_REASON))]


def count(results):
    outcomes = collections.Counter(result.outcome for result in results)
    return ", ".join(f"{outcomes[outcome]} {outcome}" for outcome in ("passed", "failed", "skipped"))


def failure_lines(tests, text, room):
    """The last line of a text is always shown, since that of a command names its exception."""
    more = [f"{len(tests) - NAMES_SHOWN} more with the same text"] if len(tests) > NAMES_SHOWN else []
    lines = [line for line in text.splitlines() if line.strip()]
    if len(lines) > room:
        lines[room - 2:-1] = ["..."]
    return [*(f"failed: {test}" for test in tests[:NAMES_SHOWN] + more), *(f"  {line:.2000}" for line in lines)]


def summary(results):
    """Lines: the reasons of the skips, the failures, the count."""
    for reason, times in collections.Counter(result.text for result in results if result.outcome == "skipped").items():
        yield f"{times} skipped: {' '.join(reason.split()):.200}"
    failures = collections.defaultdict(list)  # one error in setUpClass fails all tests of the class
    for result in results:
        if result.outcome == "failed":
            failures[result.text].append(f"{result.test} ({result.where})")
    for room in range(MOST_LINES, FEWEST_LINES - 1, -1):
        lines = [line for text, tests in failures.items() for line in failure_lines(tests, text, room)]
        if len(lines) <= FAILURE_LINES:
            break
    yield from lines
    yield count(results)
