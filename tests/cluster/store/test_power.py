"""A power cut at any moment: a copy of the state's file, as a disk could have it then, opens and has every change that was safe.

RINGSIDE_POWER_CUTS copies (6); `scripts/dev nightly power-cuts` makes more.
"""
import os
import random
import shutil
import struct
import sys

from support import ROOT, ClusterTest, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from open_load import OpenLoad  # noqa: E402

CUTS = int(os.environ.get("RINGSIDE_POWER_CUTS", 6))
SEED = int(os.environ.get("RINGSIDE_SEED", 1))
RATE = 300
KEYS = [f"counter:{number}" for number in range(20)]
COUNTER = [sys.executable, ROOT / "tests" / "apps" / "counter.py"]


class Log:
    """SQLite's write-ahead log (sqlite.org/fileformat2.html, "The Write-Ahead Log") and its index (sqlite.org/walformat.html)."""

    HEADER, FRAME = 32, 24 + 4096
    COMMITTED, CHECKPOINTED = 16, 128  # where the index has the last frame of each kind

    def __init__(self, file):
        self.file, self.index = file.with_name(file.name + "-wal"), file.with_name(file.name + "-shm")

    def generation(self):
        """Changes when the log starts again at its beginning."""
        with open(self.file, "rb") as log:
            return log.read(self.HEADER)[16:24]

    def end(self, kind):
        """Behind the last frame that has been committed, or that a checkpoint has begun to copy."""
        with open(self.index, "rb") as index:
            return self.HEADER + struct.unpack_from("=I", index.read(136), kind)[0] * self.FRAME


class PowerCut(ClusterTest):
    def setUp(self):
        super().setUp()
        self.dice = random.Random(SEED)
        self.file = self.folder / "state.db"
        for name in "ab":
            self.cluster.add(name, app_command=COUNTER, flags=["--state-store", f"file:{self.file}", "--workers", "1"])
        self.cluster.start()
        self.cluster.wait_agreed()
        self.load = OpenLoad({host.name: host.api_port for host in self.cluster.hosts}, RATE, self.folder / "record", KEYS, ["POST"],
                             "/1000")
        self.addCleanup(setattr, self.load, "stopping", True)
        self.go_on()

    def go_on(self):
        until = self.load.ended + RATE / 4
        wait_until(lambda: self.load.ended >= until, 60, "requests are answered")

    def safe_numbers(self):
        """The numbers that are stored now."""
        return {key: int(self.cluster.hosts[0].get(f"/v1/state/{key}").body) for key in KEYS}

    def copy(self, target):
        """What the disk has if the power fails now. Returns the numbers that are safe.

        Pages that were written lately may be there or not: behind what was synced, the log has anything. A log that starts again has been
        copied into the file before, so then the copy would mix two moments."""
        log = Log(self.file)
        while True:
            generation, safe = log.generation(), self.safe_numbers()
            synced = log.end(log.COMMITTED)
            self.go_on()
            for end in ("", "-wal", "-shm"):
                shutil.copyfile(f"{self.file}{end}", f"{target}{end}")
            synced = max(synced, log.end(log.CHECKPOINTED))  # it syncs them first
            if log.generation() == generation:
                break
        size = os.path.getsize(f"{target}-wal")
        with open(f"{target}-wal", "r+b") as copied:
            cut = self.dice.randint(synced, max(synced, log.end(log.COMMITTED)))
            copied.seek(cut)
            copied.write(self.dice.choice([bytes, self.dice.randbytes])(max(0, size - cut)))
        if self.dice.random() < 0.5:
            os.remove(f"{target}-shm")
        return safe

    def test_a_copy_of_any_moment_opens_and_has_all_that_was_safe(self):
        copy = self.folder / "copy" / "state.db"
        host = self.cluster.add("c", app_command=COUNTER, flags=["--state-store", f"file:{copy}", "--workers", "1"])
        for number in range(CUTS):
            copy.parent.mkdir()
            safe = self.copy(copy)
            host.start_app()
            host.start_daemon()
            self.cluster.wait_ready(host)
            with self.subTest(number=number):
                for key, least in safe.items():
                    answer = host.get(f"/v1/state/{key}")
                    self.assertEqual((answer.status, len(answer.body)), (200, 1000))
                    self.assertGreaterEqual(int(answer.body), least, key)
            host.kill()
            shutil.rmtree(copy.parent)
