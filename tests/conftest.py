"""Adapts pytest to tests that start real processes and are written with unittest. README.md says how to run them."""
import contextlib
import os
import pathlib
import sys
import threading
import traceback
import unittest

import pytest
from xdist.scheduler import LoadFileScheduling

import processes
import selection
from results import NEXT_REASON

ROOT = pathlib.Path(__file__).resolve().parent.parent
FRAMES_SHOWN = 4


def pytest_configure(config):
    if hasattr(config, "workerinput"):  # a worker of xdist
        processes.die_with_parent()


def pytest_collection_modifyitems(items):
    """Large files start first, so that no worker is left with a long one at the end."""
    if os.environ.get("RINGSIDE_WITHOUT_DAPR"):
        items[:] = [item for item in items if not item.get_closest_marker("dapr")]
    for item in items:
        if str(selection.nightly_part(item)) in os.environ.get("RINGSIDE_NIGHTLY_PARTS", "").split():
            item.add_marker("drawn")
    items.sort(key=lambda item: (not item.get_closest_marker("early"), -item.path.stat().st_size))


class WholeFiles(LoadFileScheduling):
    """Gives a file to one worker, since its tests share clusters. Unlike its base, it never runs a test again."""

    def remove_node(self, node):
        """Returns the test in which the worker died, if any. The worker's other tests go back to the queue."""
        left = [test for file in self.assigned_work.pop(node).values() for test, done in file.items() if not done]
        for test in left[1:]:
            self.workqueue.setdefault(self._split_scope(test), {})[test] = False
        return left[0] if left else None

    def _reschedule(self, node):
        """A worker starts a test only when it knows the next one, or that there is none."""
        while node in self.registered_collections and not node.shutting_down and self._pending_of(self.assigned_work[node]) < 2:
            if self.workqueue:
                self._assign_work_unit(node)
            else:
                node.shutdown()


def pytest_xdist_make_scheduler(config, log):
    return WholeFiles(config, log)


@pytest.fixture(scope="module", autouse=True)
def end_of_file(request):
    """A worker runs many files. pytest does not call what `unittest.addModuleCleanup` has registered, and ignores the errors of
    `addClassCleanup`."""
    yield
    unittest.doModuleCleanups()
    processes.release_ports()
    for each in vars(request.module).values():
        for _, error, _ in getattr(each, "tearDown_exceptions", []) if isinstance(each, type) else []:
            raise error


@pytest.fixture(autouse=True)
def sub_tests(request):
    """Makes `subTest` name its parameters and go on after a failure. pytest's own support reports each subtest as a
    result of its own, but the list of accepted skips and the final count go by whole tests."""
    test, failed, skipped = request.instance, [], []

    @contextlib.contextmanager
    def sub_test(*message, **parameters):
        try:
            yield
        except unittest.SkipTest as skip:
            skipped.append(skip)
        except Exception as error:
            failed.append((", ".join([*map(str, message), *(f"{name}={value!r}" for name, value in parameters.items())]), error))

    def report():
        if failed:
            (name, first), *others = failed
            first.add_note(f"in the subtest ({name})")
            for name, error in others:
                first.add_note(f"also in the subtest ({name}): {error!r:.200}")
            raise first
        if skipped:
            raise unittest.SkipTest(NEXT_REASON.join(dict.fromkeys(map(str, skipped))))

    if isinstance(test, unittest.TestCase):
        test.subTest = sub_test
        test.addCleanup(report)


def own_frames(stack):
    """The innermost frames that are in this repository, one a line."""
    own = [frame for frame in stack if frame.filename.startswith(str(ROOT)) and frame.filename != __file__]
    return "".join(f"{pathlib.Path(frame.filename).relative_to(ROOT)}:{frame.lineno}: {frame.line}\n" for frame in own[-FRAMES_SHOWN:])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    """The message in the JUnit file says where a test failed, and includes the exception's notes, which have the logs."""
    report = (yield).get_result()
    if report.failed and getattr(report.longrepr, "reprcrash", None):
        error = traceback.TracebackException.from_exception(call.excinfo.value)
        report.longrepr.reprcrash.message = own_frames(error.stack) + "".join(error.format_exception_only())


def pytest_timeout_set_timer(item, settings):
    """Reports where a test hangs, a second before pytest-timeout ends the worker. The output of a worker is lost."""
    thread = threading.get_ident()

    def report():
        text = f"no end within {settings.timeout:.0f} s, at\n{own_frames(traceback.extract_stack(sys._current_frames()[thread]))}"
        item.ihook.pytest_runtest_logreport(report=pytest.TestReport(item.nodeid, item.location, {}, "failed", text, "call"))

    item.hang_timer = threading.Timer(settings.timeout - 1, report)
    item.hang_timer.daemon = True
    item.hang_timer.start()


def pytest_timeout_cancel_timer(item):
    if hasattr(item, "hang_timer"):
        item.hang_timer.cancel()
