"""The times of daemon/calendar against those of cronsim, which follows Debian's cron and reads zones with Python's zoneinfo.

cronsim has our rules for a change of the clock, except that it leaves out a skipped time if the minute or the hour begins with `*`. It
then also misses some times after a change of half an hour (findings/cronsim-half-hour-change.sh). So it gets each expression both as it
is and with ranges in place of these stars, and our times must be those that it finds for either, plus any in a repeated half hour.
"""
import importlib
import itertools
import subprocess
import sys
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock
from zoneinfo import ZoneInfo

import pytest

import mixed  # noqa: F401 (finds `support`)
import peers
from support import BINARY

pytestmark = pytest.mark.release_only
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu",
         "Australia/Lord_Howe",  # changes by half an hour
         "America/Santiago", "Africa/Cairo",  # skip midnight
         "America/Havana",  # has midnight twice
         "Pacific/Chatham",  # changes at 02:45
         "Antarctica/Troll"]  # changes by two hours
EXPRESSIONS = [
    "* * * * *", "*/5 * * * *", "*/7 * * * *", "0 * * * *", "30 * * * *",
    "15,45 * * * *", "0 */2 * * *", "10 */6 * * *", "*/20 2 * * *", "*/15 9-17 * * mon-fri",
    "0 0 * * *", "30 0 * * *", "0 1 * * *", "30 1 * * *", "59 1 * * *",
    "0 2 * * *", "15 2 * * *", "30 2 * * *", "45 2 * * *", "0 3 * * *",
    "30 3 * * *", "0 23 * * *", "59 23 * * *", "0,30 0-3 * * *", "5-55/10 23,0,1 * * *",
    "10/25 1/5 * * *", "0 0 * * 0", "30 2 * * 7", "0 0 * * FRI", "30 23 * * thu,sat",
    "0 2 * * 5-7", "0 12 * * 1-5/2", "0 1 * * */3", "0 0 1 * *", "0 2 31 * *",
    "59 23 28-31 * *", "0 0 */10 * *", "0 6 2-30/7 * *", "0 0 13 * fri", "30 2 1,15 * sun",
    "0 2 */2 * sun", "0 2 1-7 * */7", "0 4 1-31 * mon", "0 0 1 1 *", "0 0 29 2 *",
    "0 0 1 */3 *", "30 2 25-31 mar,oct *", "0 0 * Apr-Sep sun", "0 0 30 2 mon", "05 02 01-10 04,09-11 *"]
HOUR, DAY = 3600, 86400


def offset(time, zone):
    return datetime.fromtimestamp(time, zone).utcoffset()


def starts(zone):
    """A time shortly before each change of the clock in one year, so that frequent expressions meet it too."""
    first = int(datetime(2025, 1, 1, 0, 0, 17, tzinfo=timezone.utc).timestamp())
    hours = range(first, first + 365 * DAY, HOUR)
    return [time for time in hours if offset(time, zone) != offset(time + HOUR, zone)] or [first]


def with_ranges(expression):
    minute, hour, rest = expression.split(" ", 2)
    return " ".join([minute.replace("*", "0-59"), hour.replace("*", "0-23"), rest])


def is_in_repeated_half_hour(time, zone):
    return datetime.fromtimestamp(time, zone).fold and (offset(time, zone) - offset(time - DAY, zone)) % timedelta(hours=1)


class Cron(unittest.TestCase):
    def setUp(self):
        with mock.patch.object(sys, "path", [str(peers.need("frameworks/cronsim")), *sys.path]):
            self.cronsim = importlib.import_module("cronsim")

    def theirs(self, expression, zone, after, last):
        times = (int(time.timestamp()) for time in self.cronsim.CronSim(expression, datetime.fromtimestamp(after, zone)))
        return list(itertools.takewhile(lambda time: time <= last, times))

    def compare(self, count):
        for zone in map(ZoneInfo, ZONES):
            for after, expression in itertools.product(starts(zone), EXPRESSIONS):
                command = [BINARY.with_name("cron_times"), f"{expression} {zone}", str(after), str(count)]
                ours = list(map(int, subprocess.check_output(command).split()))
                self.assertEqual(len(ours), count, command)
                theirs = {time for each in {expression, with_ranges(expression)} for time in self.theirs(each, zone, after, ours[-1])}
                if expression != with_ranges(expression):
                    theirs |= {time for time in ours if is_in_repeated_half_hour(time, zone)}
                self.assertEqual(ours, sorted(theirs), command)

    def test_the_next_70_times(self):
        self.compare(70)

    @pytest.mark.nightly
    def test_the_next_1000_times(self):
        self.compare(1000)
