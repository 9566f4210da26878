"""Child processes for the demo, the cluster tests and the benchmark: free ports, logs, waiting, and reliable cleanup.

The kernel kills every child when its parent dies, unless it was started with keep=True. Waiting polls a condition and
never relies on a fixed time.
"""
import atexit
import contextlib
import ctypes
import os
import random
import signal
import socket
import subprocess
import time

_libc = ctypes.CDLL(None, use_errno=True)
_PORTS_IN_BLOCK = 64
_ports = []  # reserved, and not given out yet
_locks = []  # one socket for each reserved block


def pidfd_open(pid):
    """A descriptor that becomes readable when the process ends. conda-forge's Python lacks os.pidfd_open()."""
    descriptor = _libc.pidfd_open(pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), f"pidfd_open({pid})")
    return descriptor


def die_with_parent():
    PR_SET_PDEATHSIG = 1
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def reserve_ports():
    """Reserves a block of ports against other tests that run at the same time, by the name of an abstract socket. The block
    is outside the range that outgoing connections take."""
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as file:
        first_ephemeral = int(file.read().split()[0])
    low, high = (10_000, first_ephemeral) if first_ephemeral > 12_000 else (1_100, 65_536)
    firsts = list(range(low, high - _PORTS_IN_BLOCK, _PORTS_IN_BLOCK))
    random.SystemRandom().shuffle(firsts)
    for first in firsts:
        lock = socket.socket(socket.AF_UNIX)
        try:
            lock.bind(f"\0ringside-test-ports-{first}")
        except OSError:
            lock.close()
            continue
        _locks.append(lock)
        _ports.extend(random.SystemRandom().sample(range(first, first + _PORTS_IN_BLOCK), _PORTS_IN_BLOCK))
        return
    raise OSError("all blocks of ports are reserved by tests")


def reserve_default_ports():
    """Returns a socket that reserves the ports from 7600 until it is closed, after waiting for any test that has them.
    `ringside run` and `ringside dev` take those ports if they look free, even those of a node that another test is restarting."""
    lock = socket.socket(socket.AF_UNIX)

    def bind():
        with contextlib.suppress(OSError):
            lock.bind("\0ringside-test-ports-7600")
            return True
        return False

    wait_until(bind, 600, "no other test uses the default ports")  # the other one may keep them for a whole file
    return lock


@atexit.register
def release_ports():
    """Gives all blocks back. There are about 350, which is too few for a process that runs all tests."""
    _ports.clear()
    while _locks:
        _locks.pop().close()


def free_port():
    """A TCP port of the loopback that nobody listens on. It stays free for the process that it is meant for, and for its restarts."""
    while True:
        if not _ports:
            reserve_ports()
        port = _ports.pop()
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port


class Process:
    """A child process with its output in a file."""

    def __init__(self, name, argv, log_path, keep=False, env=None, cwd=None, user=None):
        self.name, self.argv, self.log_path = name, [str(a) for a in argv], log_path
        self.is_told_to_end = False
        with open(log_path, "ab") as log:
            self.child = subprocess.Popen(
                self.argv, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, env=env, cwd=cwd,
                user=user, group=user, extra_groups=[] if user else None, start_new_session=True, preexec_fn=None if keep else die_with_parent)

    @property
    def pid(self):
        return self.child.pid

    def running(self):
        return self.child.poll() is None

    def kill(self, sig=signal.SIGKILL):
        self.is_told_to_end |= sig in (signal.SIGKILL, signal.SIGTERM, signal.SIGINT)
        if self.running():
            self.child.send_signal(sig)

    def wait(self, timeout=10):
        """The exit code; negative for a signal."""
        return self.child.wait(timeout)

    def stop(self):
        self.kill()
        self.child.wait()

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            return file.read()

    def tail(self, lines=15):
        state = "running" if self.running() else f"exit code {self.child.returncode}"
        text = "\n".join("    " + line for line in self.log().splitlines()[-lines:])
        return f"  {self.name} ({state}), last lines of its output:\n{text or '    (none)'}"


class Timeout(Exception):
    pass


def wait_until(condition, timeout, what, processes=(), pause=0.01):
    """Calls `condition` until it returns something true, and returns that. Gives up, with the tails of the processes'
    logs, when the time is over or as soon as one of them has ended without a signal to do so."""
    deadline = time.monotonic() + timeout
    while True:
        # First, because the last act of a process may make the condition true.
        dead = [p for p in processes if not p.running() and not p.is_told_to_end]
        answer = condition()
        if answer:
            return answer
        if dead or time.monotonic() > deadline:
            why = f"{dead[0].name} is dead" if dead else f"not within {timeout} s"
            raise Timeout("\n".join([f"{what}: {why}", *(p.tail() for p in processes)]))
        time.sleep(pause)


def accepts(where):
    """Whether a process listens on this loopback port, or on the unix socket with this path."""
    is_port = isinstance(where, int)
    with socket.socket(socket.AF_INET if is_port else socket.AF_UNIX) as probe:
        probe.settimeout(1)
        return probe.connect_ex(("127.0.0.1", where) if is_port else str(where)) == 0


def cpu_seconds(pid, with_children=False):
    """User and system time of a process so far, all its threads. `with_children` adds that of its children that have ended."""
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        fields = file.read().rpartition(")")[2].split()
    return sum(map(int, fields[11:15 if with_children else 13])) / os.sysconf("SC_CLK_TCK")


def resident_bytes(pid):
    with open(f"/proc/{pid}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def anonymous_bytes(pid):
    """Resident memory without the pages of files, which the kernel can take back."""
    with open(f"/proc/{pid}/status", encoding="utf-8") as file:
        return next(1024 * int(line.split()[1]) for line in file if line.startswith("RssAnon:"))
