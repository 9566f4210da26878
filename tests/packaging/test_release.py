"""What a release consists of besides the Debian package: the archive, the wheel, the npm packages, the notes, and the workflows."""
import json
import os
import pathlib
import re
import shutil
import sys
import tarfile
import tempfile
import tomllib
import unittest
import unittest.mock

import pytest

import conda
import elf
import packages
from postgres import Postgres, programs
from processes import free_port
from shared import BINARY, ROOT, Cluster, TempFolderTest, clean_environment, needs, ringside, run

pytestmark = pytest.mark.release_only
on_debian_12 = unittest.skipUnless(packages.is_debian_12(), "only a build on Debian 12 is old enough for the wheel and for npm")


@needs("patchelf")
@unittest.skipUnless((BINARY.parent / "portable" / "ringside").exists(), "the target ringside_portable is not built")
class Packages(unittest.TestCase):
    """`scripts/dev nightly package fresh-systems` runs the real ones on other systems."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-test-")).resolve()
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        code, out = run(sys.executable, packages.__file__, BINARY.parent, cls.folder, timeout=600)
        assert code == 0, out
        (archive,) = cls.folder.glob("*.tar.gz")
        assert run("tar", "--extract", "--file", archive, "--directory", cls.folder) == (0, "")
        cls.tree = (cls.folder / archive.name.removesuffix(".tar.gz")).rename(cls.folder / "moved")
        cls.link = cls.folder / "ringside"
        cls.link.symlink_to(cls.tree / "bin" / "ringside")

    def test_through_a_link_both_stores_load_only_the_c_and_cpp_runtimes_from_the_system(self):
        runtimes = {pathlib.Path(line).name for line in run("dpkg-query", "--listfiles", "libc6", "libstdc++6", "libgcc-s1")[1].splitlines()}
        for store, library in ((f"postgres://127.0.0.1:{free_port()}/none", "libpq.so.5"), (f"file:{self.folder}/state.db", "libsqlite3.so.0")):
            _, out = run(self.link, "state", "check", store, "--write", env={**clean_environment(), "LD_DEBUG": "libs"})
            files = map(pathlib.Path, re.findall(r"calling init: (/.*\.so.*)", out))
            loaded = {file.parent.resolve() / file.name for file in files}
            self.assertIn(self.tree / "libexec" / "ringside" / library, loaded)
            self.assertEqual([path for path in loaded if (self.tree in path.parents) == (path.name in runtimes)], [])

    def test_every_library_has_its_source_and_a_licence(self):
        licences = self.tree / "share" / "doc" / "ringside" / "libraries"
        sources = re.findall(r"^(\S+): .* source package \S+ \S+$", (licences / "sources").read_text(encoding="utf-8"), re.MULTILINE)
        self.assertCountEqual(sources, os.listdir(self.tree / "libexec" / "ringside"))
        self.assertIn("PostgreSQL Global Development Group", (licences / "libpq5.copyright").read_text(encoding="utf-8"))

    def check_both_stores(self, *command):
        code, out = run(*command, "state", "check", f"file:{self.folder}/state.db", "--write", env=clean_environment())
        self.assertEqual(code, 0, out)
        if not programs():
            self.skipTest("PostgreSQL is not installed")
        with Postgres(fsync=False) as server:
            code, out = run(*command, "state", "check", server.store(), "--write", env=clean_environment())
        self.assertEqual(code, 0, out)

    @on_debian_12
    def test_the_check_for_rhel_9_finds_newer_symbols_and_packed_relocations(self):
        self.assertEqual(packages.too_new(self.tree), [])
        libraries = pathlib.Path(f"/usr/lib/{elf.machine(BINARY)}-linux-gnu")
        self.assertIn("GLIBC_2.36 (arc4random)", elf.too_new(libraries / "libstdc++.so.6.0.30"))
        self.assertIn(f"GLIBCXX_3.4.30 ({elf.WAIT})", elf.too_new(libraries / "libspdlog.so.1.10"))
        self.assertEqual("GLIBC_ABI_DT_RELR ()" in elf.too_new(BINARY), "(RELR)" in elf.read(BINARY, "--dynamic"))

    @on_debian_12
    @pytest.mark.long
    def test_it_runs_with_the_runtime_libraries_of_rhel_9(self):
        """conda-forge repackages the glibc of a rebuild of RHEL 9, and has the libraries of GCC 11."""
        machine = elf.machine(BINARY)
        sysroot = {"x86_64": "sysroot_linux-64", "aarch64": "sysroot_linux-aarch64"}[machine]
        old = conda.programs("rhel-9", [f"{sysroot}=2.34", "libstdcxx-ng=11", "libgcc-ng=11"]).parent
        glibc = old / f"{machine}-conda-linux-gnu" / "sysroot" / "lib64"
        (loader,) = glibc.glob("ld-linux-*.so.*")
        command = [loader, "--inhibit-cache", "--library-path", f"{glibc}:{old / 'lib'}"]
        loaded = re.findall(r"=> (/\S+)", run(*command, "--list", self.tree / "bin" / "ringside")[1])
        self.assertIn(str(old / "lib" / "libstdc++.so.6"), loaded)
        self.assertEqual([path for path in loaded if not path.startswith((str(old), str(self.tree)))], [])
        self.check_both_stores(*command, self.tree / "bin" / "ringside")

    @on_debian_12
    def test_pip_installs_the_wheel_which_works_with_both_stores(self):
        (wheel,) = self.folder.glob("*.whl")
        code, out = run(sys.executable, "-m", "pip", "install", "--no-index", "--target", self.folder / "pip", wheel)
        self.assertEqual(code, 0, out)
        binary = self.folder / "pip" / "bin" / "ringside"
        self.assertIn(f"libssl.so.3 => {binary.parent}/../libexec/ringside/", run("ldd", binary)[1])
        self.check_both_stores(binary)

    @on_debian_12
    @needs("npm")
    def test_npm_installs_a_command_that_becomes_the_binary(self):
        project = self.folder / "npm"
        project.mkdir()
        code, out = run("npm", "install", "--offline", "--no-audit", "--prefix", project, *self.folder.glob("*.tgz"), timeout=300)
        self.assertEqual(code, 0, out)
        command = project / "node_modules" / ".bin" / "ringside"
        with Cluster(command, self.folder) as cluster:
            host = cluster.add("a")
            cluster.start()
            (build,) = project.glob("node_modules/ringside-bin-linux-*")
            self.assertEqual(pathlib.Path(f"/proc/{host.daemon.pid}/exe").resolve(), build / "bin" / "ringside")
        shutil.rmtree(build)
        code, out = run(command, "version")
        self.assertEqual(code, 1)
        self.assertIn(f"the package {build.name} is missing", out)


class Names(unittest.TestCase):
    def test_the_libraries_have_our_name_and_the_programs_version(self):
        clients = ROOT / "proto" / "clients"
        for library in (tomllib.loads((clients / "python" / "pyproject.toml").read_text(encoding="utf-8"))["project"],
                        json.loads((clients / "javascript" / "package.json").read_text(encoding="utf-8"))):
            self.assertEqual((library["name"], library["version"]), ("ringside-sdk", packages.VERSION))

    def test_the_npm_command_only_depends_on_names_in_the_registry_if_it_will_be_published(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (documents := folder / "share/doc/ringside").mkdir(parents=True)
        for name in "LICENSE", "yaml-cpp.copyright":
            (documents / name).touch()
        for publishes, expected in ("", []), ("false", []), ("true", ["ringside-bin-linux-x64", "ringside-bin-linux-arm64"]):
            with unittest.mock.patch.dict(os.environ, PUBLISHES_TO_NPM=publishes):
                packages.write_npm_packages(folder, "x86_64", folder)
            with tarfile.open(folder / f"ringside-bin-{packages.VERSION}.tgz") as tar:
                self.assertEqual(list(json.load(tar.extractfile("package/package.json")).get("optionalDependencies", [])), expected)

    def test_no_document_installs_one_of_our_packages_from_a_registry(self):
        """`ringside` is someone else's package. Allow ringside-bin and ringside-sdk here once they have been published."""
        by_name = re.compile(r"\b(?:(?:pip3?|pipx|uv|npm|pnpm|yarn|bun|poetry) (?:\w+ )?(?:install|add|i)|npx|uvx|bunx) (?:[^\s`]+ )*?['\"]?ringside(?:-bin|-sdk)?(?![\w./-])")
        for command in ("pip install fastapi ringside", "npx ringside run", "npm i -D ringside-bin@1", "uv tool install ringside-bin"):
            self.assertRegex(command, by_name)
        documents = [ROOT / "README.md", *(file for top in ("config", "proto") for file in (ROOT / top).rglob("*.md"))]
        self.assertEqual([(file, found) for file in documents for found in by_name.findall(file.read_text(encoding="utf-8"))], [])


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
