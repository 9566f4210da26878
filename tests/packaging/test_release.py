"""What a release consists of besides the Debian package: the files of the archive, the notes, and the workflows."""
import os
import pathlib
import re
import shutil
import tempfile
import unittest

import pytest

import conda
from processes import free_port
from shared import BINARY, ROOT, Cluster, TempFolderTest, clean_environment, needs, ringside, run

pytestmark = pytest.mark.release_only


@needs("patchelf")
@unittest.skipUnless((BINARY.parent / "cmake_install.cmake").exists(), f"{BINARY.parent} is no build folder")
class Archive(unittest.TestCase):
    """`scripts/dev nightly fresh-systems` runs the real archive on another system."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-")).resolve()
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        code, out = run(ROOT / "scripts" / "lib" / "portable_tree", BINARY.parent, cls.folder / "made")
        assert code == 0, out
        cls.tree = (cls.folder / "made").rename(cls.folder / "moved")
        cls.link = cls.folder / "ringside"
        cls.link.symlink_to(cls.tree / "bin" / "ringside")

    def test_through_a_link_both_stores_load_only_glibc_from_the_system(self):
        glibc = {pathlib.Path(line).name for line in run("dpkg-query", "--listfiles", "libc6")[1].splitlines()}
        for store, library in ((f"postgres://127.0.0.1:{free_port()}/none", "libpq.so.5"), (f"file:{self.folder}/state.db", "libsqlite3.so.0")):
            _, out = run(self.link, "state", "check", store, "--write", env={**clean_environment(), "LD_DEBUG": "libs"})
            loaded = {pathlib.Path(path).resolve() for path in re.findall(r"calling init: (/.*\.so.*)", out)}
            self.assertIn(self.tree / "lib" / "ringside" / library, loaded)
            self.assertEqual([path for path in loaded if (self.tree in path.parents) == (path.name in glibc)], [])

    def test_every_library_has_its_source_and_a_licence(self):
        licences = self.tree / "share" / "doc" / "ringside" / "libraries"
        sources = re.findall(r"^(\S+): .* source package \S+ \S+$", (licences / "sources").read_text(encoding="utf-8"), re.MULTILINE)
        self.assertCountEqual(sources, os.listdir(self.tree / "lib" / "ringside"))
        self.assertIn("PostgreSQL Global Development Group", (licences / "libpq5.copyright").read_text(encoding="utf-8"))


class Authorities(TempFolderTest):
    def test_without_debians_folder_of_authorities_that_of_another_distribution_is_used(self):
        if run("unshare", "--map-root-user", "--mount", "true")[0] != 0:
            self.skipTest("mount namespaces cannot be made here")
        for words in (["ca"], ["node", "localhost"]):
            self.assertEqual(ringside("cert", *words, "--folder", self.folder)[0], 0)
        port = free_port()
        cluster = self.enterContext(Cluster(BINARY, self.folder))
        cluster.add("a", flags=["--listen-telemetry", f"https://127.0.0.1:{port}", "--listen-tls-cert", self.folder / "localhost.pem",
                                "--listen-tls-key", self.folder / "localhost-key.pem"])
        cluster.start()
        as_on_suse = 'mount -t tmpfs none /usr/lib/ssl; mount -t tmpfs none /etc/ssl; cp ca.pem /etc/ssl/ca-bundle.pem; exec "$@"'

        def status(**variables):
            return run("unshare", "--map-root-user", "--mount", "sh", "-ec", as_on_suse, "-", BINARY, "status", "--ready", "--addr",
                       f"https://localhost:{port}", cwd=self.folder, env={"PATH": os.environ["PATH"], **variables})

        code, out = status()
        self.assertEqual(code, 0, out)
        self.assertIn("certificate", status(SSL_CERT_FILE="/dev/null")[1])  # the user's choice has precedence


class Workflows(unittest.TestCase):
    def test_only_the_tag_of_the_version_has_release_notes(self):
        notes, version = ROOT / "scripts" / "lib" / "release_notes", ringside("version")[1].split()[1]
        code, out = run(notes, f"v{version}")
        self.assertEqual(code, 0, out)
        self.assertNotRegex(out, r"(?m)^## ")
        code, out = run(notes, f"v{version}1")
        self.assertEqual(code, 1)
        self.assertIn(f"use the tag v{version}", out)

    @pytest.mark.long
    def test_actionlint_accepts_them(self):
        programs = conda.programs("actionlint", ["actionlint=1.7", "shellcheck"])
        workflows = list((ROOT / ".github" / "workflows").iterdir())
        self.assertEqual(run(programs / "actionlint", "-shellcheck", programs / "shellcheck", *workflows), (0, ""))
