"""Packs a finished build as an archive, a Python wheel and npm packages, for the processor that it was built for.

    packages.py BUILD FOLDER

All of them hold the files of portable_tree. Only a build on Debian 12 is old enough for the wheel and for npm (decisions/0137).
"""
import base64
import hashlib
import json
import os
import pathlib
import platform
import re
import subprocess
import sys
import tarfile
import tempfile
import zipfile

import elf

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
NAME = "ringside-bin"  # on PyPI and npm, `ringside` belongs to someone else
VERSION = re.search(r"project\(ringside VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text(encoding="utf-8"))[1]
SUMMARY = "The ringside program: a sidecar that gives an HTTP app state, jobs and sockets for each key"
DESCRIPTION = f"""# {NAME}

{SUMMARY}.

This package installs the command `ringside`, for Linux with glibc 2.34 or later on x86-64 or arm64. Start with `ringside --help`.

ringside is under the MIT licence. The package also contains the shared libraries that it needs, which have their own licences.
"""
NPM_PROCESSORS = {"x86_64": "x64", "aarch64": "arm64"}


def files_in(folder, prefix):
    return {f"{prefix}/{file.relative_to(folder)}": file for file in sorted(folder.rglob("*")) if file.is_file()}


def licences(tree, prefix):
    documents = tree / "share/doc/ringside"
    return {f"{prefix}/{name}": documents / name for name in ("LICENSE", "yaml-cpp.copyright")} | files_in(
        documents / "libraries", f"{prefix}/libraries")


def too_new(tree):
    """One line for each file of the tree that wouldn't load on RHEL 9."""
    files = [*(tree / "bin").iterdir(), *(tree / "libexec/ringside").iterdir()]
    return [f"{file.name} needs {version}" for file in sorted(files) for version in elf.too_new(file)]


def write_tar(archive, files):
    """`files` maps the names in the archive to files or folders."""
    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
        for name, file in files.items():
            tar.add(file, name, filter=without_owner)


def write_wheel(tree, machine, folder):
    """pip puts the binary in PREFIX/bin and the libraries in PREFIX/libexec/ringside, so no Python code is needed to start it."""
    stem, tag = f"{NAME.replace('-', '_')}-{VERSION}", f"py3-none-manylinux_2_34_{machine}"
    info = f"{stem}.dist-info"
    files = files_in(tree / "bin", f"{stem}.data/scripts") | files_in(tree / "libexec", f"{stem}.data/data/libexec") | licences(tree, f"{info}/licenses")
    contents = {name: file.read_bytes() for name, file in files.items()}
    contents[f"{info}/METADATA"] = (f"Metadata-Version: 2.1\nName: {NAME}\nVersion: {VERSION}\nSummary: {SUMMARY}\nLicense: MIT\n"
                                    f"Description-Content-Type: text/markdown\n\n{DESCRIPTION}").encode()
    contents[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: ringside\nRoot-Is-Purelib: false\nTag: {tag}\n".encode()
    record = "".join(f"{name},sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip('=')},{len(content)}\n"
                     for name, content in contents.items())
    contents[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with zipfile.ZipFile(folder / f"{stem}-{tag}.whl", "w") as wheel:
        for name, content in contents.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (0o100755 if ".data/scripts/" in name else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


def write_npm_package(folder, name, fields, files):
    with tempfile.TemporaryDirectory() as scratch:
        texts = {"README.md": DESCRIPTION,
                 "package.json": json.dumps({"name": name, "version": VERSION, "description": SUMMARY, "license": "MIT", **fields}, indent=2)}
        for file, text in texts.items():
            pathlib.Path(scratch, file).write_text(text, encoding="utf-8")
        write_tar(folder / f"{name}-{VERSION}.tgz", files_in(pathlib.Path(scratch), "package") | files)


def write_npm_packages(tree, machine, folder):
    """From the registry, users install the main package, and npm picks the optional dependency that fits their machine.

    Only a build that will be published there names those dependencies. Otherwise npm would fetch whatever someone else has registered.
    """
    processor = NPM_PROCESSORS[machine]
    write_npm_package(folder, f"{NAME}-linux-{processor}", {"os": ["linux"], "cpu": [processor], "libc": ["glibc"], "preferUnplugged": True},
                      files_in(tree / "bin", "package/bin") | files_in(tree / "libexec", "package/libexec") | licences(tree, "package"))
    builds = {f"{NAME}-linux-{each}": VERSION for each in NPM_PROCESSORS.values()}
    dependencies = {"optionalDependencies": builds} if os.environ.get("PUBLISHES_TO_NPM") == "true" else {}
    write_npm_package(folder, NAME, {"bin": {"ringside": "ringside"}, **dependencies},
                      {"package/ringside": ROOT / "config/npm/ringside", "package/LICENSE": ROOT / "LICENSE"})


def is_debian_12():
    system = platform.freedesktop_os_release()
    return (system["ID"], system.get("VERSION_ID")) == ("debian", "12")


def main(build, folder):
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        tree = pathlib.Path(scratch, "tree")
        subprocess.run([ROOT / "scripts/lib/portable_tree", build, tree], check=True)
        machine, faults = elf.machine(tree / "bin/ringside"), too_new(tree)
        if faults and is_debian_12():
            sys.exit("packages: these files wouldn't run on RHEL 9:\n  " + "\n  ".join(faults))
        name = f"ringside-{VERSION}-linux-{machine}"
        write_tar(folder / f"{name}.tar.gz", {name: tree})
        if faults:
            print(f"packages: made no wheel and no npm packages, because {faults[0]}. Build them on Debian 12. The archive needs "
                  "a system that is at least as new as this one")
            return
        write_wheel(tree, machine, folder)
        write_npm_packages(tree, machine, folder)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*map(pathlib.Path, sys.argv[1:]))
