"""What a new user runs first: scripts/demo, scripts/test and scripts/install, on systems and with rights that this machine lacks.

A copy of the scripts reads another os-release. Its PATH has the basic tools, and stand-ins for the programs that a test names.
"""
import os
import shutil
import sys
import unittest

import pytest

from shared import BINARY, ROOT, TempFolderTest, ringside, run

pytestmark = pytest.mark.release_only
TOOLS = "bash cat cksum cut dirname find grep mkdir mktemp realpath rm sed sh sort tar touch tr uname".split()
BUILT = unittest.skipUnless((BINARY.parent / "share" / "ringside.1.gz").exists(), "the manual pages are not built (target ringside_pages)")
# Records its arguments and its Dockerfile. `docker run` runs the script $AS_CONTAINER.
DOCKER = """
printf '%s\\n' "$@" >"$HOME/docker-$1"
case $1 in
  build) cat >"$HOME/Dockerfile"; echo building ;;
  run) eval "$AS_CONTAINER" ;;
esac
"""


class FrontDoorTest(TempFolderTest):
    def setUp(self):
        super().setUp()
        self.clone, self.bin = self.folder / "a clone", self.folder / "bin"
        shutil.copytree(ROOT / "scripts", self.clone / "scripts")
        bootstrap = self.clone / "scripts" / "bootstrap"
        bootstrap.write_text(bootstrap.read_text(encoding="utf-8").replace("/etc/os-release", '"$HOME/os-release"'), encoding="utf-8")
        self.bin.mkdir()
        for tool in TOOLS:
            (self.bin / tool).symlink_to(shutil.which(tool))

    def system(self, name, version):
        (self.folder / "os-release").write_text(f'ID={name}\nVERSION_ID="{version}"\n', encoding="ascii")

    def stand_in(self, name, script):
        (self.bin / name).unlink(missing_ok=True)
        (self.bin / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (self.bin / name).chmod(0o755)

    def script(self, name, *words, **environment):
        return run(self.clone / "scripts" / name, *words, cwd=self.folder, env={"PATH": self.bin, "HOME": self.folder, **environment})

    def assert_one_line(self, result, pattern, code=1):
        self.assertEqual((result[0], len(result[1].splitlines())), (code, 1), result[1])
        self.assertRegex(result[1], pattern)


class Systems(FrontDoorTest):
    def setUp(self):
        super().setUp()
        self.stand_in("id", "echo 1000")
        self.stand_in("dpkg-query", "")

    def test_without_root_one_line_names_the_command_for_root(self):
        for version in ("12", "13"):
            self.system("debian", version)
            self.assert_one_line(self.script("demo"), "as root.*/scripts/bootstrap build demo$")
            self.stand_in("sudo", "echo not in the sudoers file >&2; exit 1")
            self.assert_one_line(self.script("test"), "as root.*/scripts/bootstrap test$")

    def test_a_recent_ubuntu_is_accepted_as_untested_and_an_old_one_is_not(self):
        for version in ("24.04", "26.04", "30.10"):
            self.system("ubuntu", version)
            self.assertRegex(self.script("demo")[1], "^bootstrap: Ubuntu is not tested.*\n.*root is needed")
        self.system("ubuntu", "22.04")
        self.assert_one_line(self.script("demo"), "Ubuntu 24.04 or later, or Docker")

    def test_another_system_needs_a_docker_that_answers(self):
        self.system("fedora", "42")
        self.assert_one_line(self.script("test"), "or Docker; .*RINGSIDE_SKIP_BOOTSTRAP=1")
        self.stand_in("docker", "echo no daemon; exit 1")
        self.assert_one_line(self.script("demo"), "start Docker")

    def test_with_docker_the_command_runs_in_a_container_and_its_exit_code_counts(self):
        self.stand_in("docker", DOCKER)  # no os-release, as on macOS
        for command, sets in ((["demo"], "build demo"), (["test", "--without-dapr"], "test")):
            code, out = self.script(*command, AS_CONTAINER="exit 7")
            self.assertEqual(code, 7, out)
            self.assertIn(f"RUN /bootstrap {sets}\n", (self.folder / "Dockerfile").read_text(encoding="utf-8"))
            built, ran = ((self.folder / f"docker-{verb}").read_text(encoding="utf-8").splitlines() for verb in ("build", "run"))
            self.assertEqual(ran[-len(command) - 1:], [built[built.index("--tag") + 1], f"scripts/{command[0]}", *command[1:]])
            self.assertIn(f"{self.clone.resolve()}:/src:ro", ran)
            self.assertNotIn("--tty", ran)
        self.assert_one_line(self.script("demo", "--keep"), "--keep needs Debian or Ubuntu", code=2)


class Install(FrontDoorTest):
    def install(self, *words):
        """The build under test is finished, and scripts/test may be running ninja in it."""
        self.stand_in("ninja", "")
        self.stand_in("python3", f'exec {sys.executable} "$@"')
        self.stand_in("cmake", f'PATH="{os.environ["PATH"]}" exec cmake "$@"')
        (self.clone / "build").mkdir(exist_ok=True)
        if not (self.clone / "build" / "release").exists():
            (self.clone / "build" / "release").symlink_to(BINARY.parent)
        return self.script("install", *words, RINGSIDE_SKIP_BOOTSTRAP="1")

    @BUILT
    def test_it_installs_under_a_prefix_and_removes_only_its_own_files(self):
        prefix = self.folder / "my programs"
        others = prefix / "bin" / "other"
        others.parent.mkdir(parents=True)
        others.touch()
        code, out = self.install("--prefix", "my programs")
        self.assertEqual(code, 0, out)
        self.assertEqual(run(prefix / "bin" / "ringside", "version"), ringside("version"))
        for file in ("man/man1/ringside.1.gz", "zsh/site-functions/_ringside", "doc/ringside/LICENSE", "doc/ringside/guide/tutorial/install.md"):
            self.assertTrue((prefix / "share" / file).exists(), file)
        self.assertRegex(out, r"export PATH=.*\n.*scripts/install --remove --prefix .*my\\ programs")

        outdated = prefix / "share" / "doc" / "ringside" / "outdated.md"
        outdated.touch()
        with open(outdated.with_name("installed-files"), "a", encoding="utf-8") as listed:
            print(outdated.relative_to(prefix), file=listed)
        self.assertEqual(self.install("--prefix=~/my programs")[0], 0)
        self.assertFalse(outdated.exists())

        self.assertEqual(self.install("--remove", "--prefix", prefix)[0], 0)
        self.assertEqual([path for path in prefix.rglob("*") if path.is_file() or "ringside" in path.name], [others])
        self.assert_one_line(self.install("--remove", "--prefix", prefix), "installed nothing under")

    def test_on_another_linux_it_installs_what_the_container_has_built(self):
        self.system("fedora", "42")
        self.stand_in("docker", DOCKER)
        self.stand_in("getconf", "echo glibc 2.33")
        self.assert_one_line(self.script("install", "--prefix", "p"), "needs glibc 2.34 or later, and this system has glibc 2.33")
        self.stand_in("getconf", "echo glibc 2.41")
        self.assertEqual(self.script("install", "--prefix", "p", AS_CONTAINER="exit 1")[0], 2)  # of tar, which gets no archive
        self.assertFalse((self.folder / "p").exists())
        self.stand_in("ringside", "echo ringside 9.9.9")
        (self.folder / "share" / "doc" / "ringside").mkdir(parents=True)
        code, out = self.script("install", "--prefix", "p", AS_CONTAINER='tar -C "$HOME" -c bin/ringside share')
        self.assertEqual(code, 0, out)
        self.assertIn(f"installed ringside 9.9.9 as {self.folder}/p/bin/ringside", out)

    def test_bad_arguments_and_macos_are_refused(self):
        self.assert_one_line(self.script("install", "--prefix"), "--prefix needs a folder", code=2)
        self.assert_one_line(self.script("install", "--user"), "unknown option", code=2)
        self.stand_in("uname", "echo Darwin")
        self.assert_one_line(self.script("install"), "only on Linux.*docker build")
