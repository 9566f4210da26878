"""Gives a daemon a wrong wall clock, by libfaketime. Its steady clock stays true."""
import glob
import subprocess
import unittest

from support import sanitized

LIBRARY = next(iter(glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")), None)
# libfaketime would move the daemon's steady timers with the wall clock (findings/libfaketime-moves-monotonic-timers.sh).
TRUE_TIMERS = """
#include <sys/syscall.h>
#include <unistd.h>
int timerfd_settime(int fd, int flags, const void* new, void* old) { return syscall(SYS_timerfd_settime, fd, flags, new, old); }
"""


def needs_faketime(test):
    test = unittest.skipIf(sanitized(), "a sanitizer does not start under libfaketime")(test)
    return unittest.skipUnless(LIBRARY, "libfaketime is missing: scripts/bootstrap test installs it")(test)


def preload_faketime(folder):
    """Returns variables for the daemon's environment. The caller adds FAKETIME or FAKETIME_TIMESTAMP_FILE."""
    timers = folder / "true_timers.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", timers, "-x", "c", "-"], input=TRUE_TIMERS, text=True, check=True)
    return {"LD_PRELOAD": f"{timers} {LIBRARY}", "DONT_FAKE_MONOTONIC": "1"}
