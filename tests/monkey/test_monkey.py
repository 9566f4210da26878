"""The random tester as a test of scripts/test.

RINGSIDE_MONKEY_SECONDS: the time of play (30). RINGSIDE_SEED: the seed (1).
"""
import os
import pathlib
import subprocess
import sys
import unittest

import pytest

MONKEY = pathlib.Path(__file__).resolve().parent / "monkey.py"
sys.path.append(str(MONKEY.parent.parent.parent / "scripts" / "lib"))
from processes import die_with_parent  # noqa: E402

pytestmark = [pytest.mark.early, pytest.mark.keyed, pytest.mark.monkey, pytest.mark.sanitized]


class Monkey(unittest.TestCase):
    def test_random_clients_apps_and_faults_break_no_promise(self):
        arguments = [os.environ.get("RINGSIDE_MONKEY_SECONDS", "30"), os.environ.get("RINGSIDE_SEED", "1")]
        if os.environ.get("RINGSIDE_WITHOUT_DAPR"):
            arguments += ["--without", "dapr"]
        done = subprocess.run([sys.executable, MONKEY, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              preexec_fn=die_with_parent, check=False)
        # The violation, its scripts and its round are named first and last too, because a long report may be cut.
        violation = [line[:600] for line in done.stdout.splitlines() if line.startswith(("VIOLATION", "script:")) or "FAILED" in line]
        self.assertEqual(done.returncode, 0, "\n".join([*violation, done.stdout, *violation]))
