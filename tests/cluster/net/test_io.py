"""net.io: the daemon uses io_uring where the kernel allows it, and says which interface it uses."""
import errno
import os
import pathlib
import sys

from support import ECHO, ClusterTest, route, run

SETUP, ENTER, REGISTER = 425, 426, 427  # the system calls of io_uring, on all architectures
# Runs a command under a seccomp filter that fails one system call, as a container engine does.
FORBID = """
import ctypes, os, struct, sys
call, error = map(int, sys.argv[1:3])
LOAD, IF_EQUAL, RETURN, FAIL, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7fff0000
NO_NEW_PRIVILEGES, SECCOMP, FILTER = 38, 22, 2
steps = [(LOAD, 0, 0, 0), (IF_EQUAL, 0, 1, call), (RETURN, 0, 0, FAIL | error), (RETURN, 0, 0, ALLOW)]
program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl = ctypes.CDLL(None).prctl
assert prctl(NO_NEW_PRIVILEGES, 1, 0, 0, 0) == 0
assert prctl(SECCOMP, FILTER, struct.pack("HP", len(steps), ctypes.addressof(program))) == 0
os.execv(sys.argv[3], sys.argv[3:])
"""


class NetIo(ClusterTest):
    def host(self, io, *forbidden):
        host = self.cluster.add(f"n{len(self.cluster.hosts)}", app_command=ECHO, flags=["--net-io", io, "--workers", "2"])
        if forbidden:
            command = host.agent_command
            host.agent_command = lambda: [sys.executable, "-c", FORBID, *forbidden, *command()]
        return host

    def assert_uses(self, host, io):
        descriptors = pathlib.Path(f"/proc/{host.daemon.pid}/fd").iterdir()
        self.assertEqual(sum("io_uring" in os.path.realpath(each) for each in descriptors), 2 if io == "uring" else 0)
        self.assertEqual(host.get(route("k", "/echo")).status, 200)
        self.assertRegex(run("status", "--addr", host.api_address)[1], rf"(?m)^io +{io}$")
        self.assert_logs(host.daemon, f" io={io}")

    def test_members_with_io_uring_and_with_epoll_are_one_cluster(self):
        automatic, epoll = self.host("auto"), self.host("epoll")
        self.cluster.start()
        self.cluster.wait_agreed()
        self.assert_uses(epoll, "epoll")
        if "the kernel refuses io_uring" in automatic.daemon.log():
            self.skipTest("the kernel refuses io_uring")
        self.assert_uses(automatic, "uring")

    def test_auto_uses_epoll_where_io_uring_is_forbidden(self):
        hosts = [self.host("auto", call, errno.EPERM) for call in (SETUP, ENTER, REGISTER)]
        self.cluster.start()
        self.cluster.wait_agreed()
        for host in hosts:
            self.assert_uses(host, "epoll")
            self.assert_logs(host.daemon, "using_epoll")
            self.assertRegex(host.daemon.log(), "using_epoll.*the kernel refuses io_uring")

    def test_uring_does_not_start_without_it_and_names_the_remedy(self):
        for error, remedy in ((errno.EPERM, "seccomp"), (errno.EINVAL, "Linux 6.1"), (errno.ENOMEM, "ulimit -l")):
            with self.subTest(remedy):
                host = self.host("uring", SETUP, error)
                host.start_daemon()
                self.assertEqual(host.daemon.wait(10), 1)
                self.assertRegex(host.daemon.log(), f"cannot_start.*net.io is uring.*{remedy}.*net.io: auto")
