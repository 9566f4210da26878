"""What a program or a shared library needs from the system. It reads the files with readelf, so they may be for another processor."""
import os
import re
import subprocess

# What RHEL 9 has, which is also the limit of the wheel tag manylinux_2_34. Ubuntu 22.04 has newer versions of all four.
NEWEST = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (7, 0, 0)}
WAIT = "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"


def read(file, option):
    return subprocess.run(["readelf", "--wide", option, file], stdout=subprocess.PIPE, text=True, check=True,
                          env={**os.environ, "LC_ALL": "C"}).stdout


def machine(file):
    """The processor, as `uname -m` names it."""
    name = re.search(r"Machine: +(.*)", read(file, "--file-header"))[1]
    return {"Advanced Micro Devices X86-64": "x86_64", "AArch64": "aarch64"}[name]


def needed(file):
    return re.findall(r"\(NEEDED\).*\[(.*)\]", read(file, "--dynamic"))


def symbols_of_version(file, version):
    return re.findall(rf" UND (\S+)@{re.escape(version)} ", read(file, "--dyn-syms"))


def version_needs(file):
    """The versions that the loader insists on, each with the position of its record (an Elf64_Vernaux) in the file."""
    section = read(file, "--version-info").partition("Version needs section")[2]
    if not section:
        return []
    start = int(re.search(r"Offset: (\w+)", section)[1], 16)
    return [(name, start + int(offset, 16)) for offset, name in re.findall(r"(\w+): +Name: (\S+)", section)]


def too_new(file):
    """The versions that the file needs and RHEL 9 lacks, each with its symbols, such as "GLIBC_2.36 (arc4random)"."""
    found = []
    for version, _ in version_needs(file):
        family, _, number = version.partition("_")
        # A version without a number, such as GLIBC_ABI_DT_RELR, can't be assumed either.
        if family in NEWEST and (not number[0].isdigit() or tuple(map(int, number.split("."))) > NEWEST[family]):
            found.append(f"{version} ({', '.join(symbols_of_version(file, version))})")
    return found


def version_hash(name):
    """The hash function of the System V ABI."""
    value = 0
    for byte in name:
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xF0)) & 0x0FFFFFFF
    return value


def accept_gcc_11(file):
    """Lets a file that GCC 12 has linked run with the libstdc++ of GCC 11. Returns whether it had to be changed.

    GCC 12 added a second version of std::condition_variable::wait, which differs only in allowing pthread_cancel(). We never cancel a thread,
    and every libstdc++ still has the first version. A file that needs anything else from GCC 12 is left as it is (decisions/0137).
    """
    new, old = b"GLIBCXX_3.4.30", b"GLIBCXX_3.4.11"
    if symbols_of_version(file, new.decode()) != [WAIT]:
        return False
    record = dict(version_needs(file))[new.decode()]
    content = bytearray(file.read_bytes())
    assert content.count(new + b"\0") == 1 and content[record:record + 4] == version_hash(new).to_bytes(4, "little"), file
    content[record:record + 4] = version_hash(old).to_bytes(4, "little")
    file.write_bytes(content.replace(new + b"\0", old + b"\0"))
    return True
