"""The arm64 build under QEMU: `scripts/dev test arm64`, which sets RINGSIDE_ARM64_BUILD.

QEMU runs arm64 code with the memory ordering of this machine's processor, so these tests can't find a missing memory barrier.
"""
import os
import pathlib
import sys

from shared import BINARY, ROOT, Cluster, TempFolderTest, ringside, run
import elf
import packages
from cluster import route
from postgres import Postgres

sys.path.append(str(ROOT / "tests" / "cluster"))
from keys.test_state import COUNTER  # noqa: E402

BUILD = pathlib.Path(os.environ["RINGSIDE_ARM64_BUILD"]).resolve()
WAIT_SECONDS = 120


class Arm64(TempFolderTest):
    def check_cases(self, program, files):
        """Runs the unit tests of the files NAME_test.cpp."""
        for name in files.split():
            code, out = run("qemu-aarch64-static", "-L", BUILD / "sysroot", BUILD / program, "--filenames-as-tags", f"[#{name}_test]~[.]",
                            cwd=ROOT, timeout=1800)
            self.assertEqual(code, 0, out)
            self.assertIn("All tests passed", out)
            print(f"{name}: {out.strip().splitlines()[-1]}")

    def test_the_wire_formats(self):
        self.check_cases("test_proto", "bodies captured checksum codec message frames reader_writer header hpack cases")

    def test_the_hash_the_ring_and_the_checksums(self):
        self.check_cases("test_core", "hash slice snapshot checksum")

    def install_wheel(self):
        """Returns a command for the wheel's binary, which only gets glibc and GCC's libraries from the cross compiler's folder."""
        code, out = run(sys.executable, packages.__file__, BUILD, self.folder, timeout=600)
        self.assertEqual(code, 0, out)
        self.assertTrue((self.folder / f"ringside-bin-linux-arm64-{packages.VERSION}.tgz").exists())
        (wheel,) = self.folder.glob("*_aarch64.whl")
        code, out = run(sys.executable, "-m", "pip", "install", "--no-index", "--platform", "manylinux_2_34_aarch64", "--only-binary=:all:",
                        "--target", self.folder / "pip", wheel)
        self.assertEqual(code, 0, out)
        binary, command = self.folder / "pip" / "bin" / "ringside", self.folder / "emulated"
        self.assertEqual(elf.machine(binary), "aarch64")
        command.write_text(f'#!/bin/sh\nexec qemu-aarch64-static -L /usr/aarch64-linux-gnu {binary} "$@"\n', encoding="utf-8")
        command.chmod(0o755)
        return command

    def test_its_wheel_serves_keys_in_a_cluster_with_an_x86_64_member(self):
        if not packages.is_debian_12():
            self.skipTest("only a build on Debian 12 is old enough for the wheel")
        emulated = self.install_wheel()
        self.assertEqual(ringside("keygen", "--to", self.folder / "key")[0], 0)
        # Bytes above 127 matter, because `char` is unsigned on arm64.
        keys = [f"{word}:{number}" for word in ("user", "müller", "東京" * 9) for number in range(10)]
        for store in (f"file:{self.folder}/state.db", self.enterContext(Postgres(fsync=False)).store()):
            with self.subTest(store=store), Cluster(BINARY, self.folder) as cluster:
                flags = ["--state-store", store, "--cluster-key-file", self.folder / "key", "--workers", "1"]
                x86, arm = (cluster.add(name, app_command=COUNTER, flags=flags) for name in ("x86", "arm"))
                arm.binary = emulated
                for host in (x86, arm):
                    host.seeds = [x86.peer]
                    host.start_app()
                    host.start_daemon()
                    cluster.wait_ready(host, WAIT_SECONDS)
                cluster.wait_agreed(WAIT_SECONDS)
                owners = [x86.owner(key) for key in keys]
                self.assertEqual((set(owners), owners), ({"x86", "arm"}, [arm.owner(key) for key in keys]))

                def count(entry):
                    return [entry.get(route(key), method="POST", timeout=WAIT_SECONDS) for key in keys]

                for expected, entry in ((b"1", x86), (b"2", arm)):
                    self.assertEqual([(each.body, each["Ringside-Served-By"]) for each in count(entry)], [(expected, owner) for owner in owners])
                arm.kill()
                self.assertEqual({each.body for each in count(x86)}, {b"3"})  # it reads what the other has stored
