"""A network of namespaces: a router, and hosts that share only the router.

Each host is a namespace with one cable to the router, which is a namespace too. nftables in the router drops the packets that a
fault takes away. Packets are dropped silently, as behind a broken cable far away: without a reset or ICMP, so that the ends
only notice time-outs. (On a bridge each pair of hosts would need a neighbour entry, and the kernel keeps 1,024 of them for all
namespaces together: beyond some 30 hosts connects fail at random.)

A namespace lives as long as the process that holds it, and that ends with the test: nothing is left behind, and no name is
taken that another run could need. Needs root, or a user namespace with root: unavailable().
"""
import functools
import os
import pathlib
import shutil
import subprocess

import scenario  # noqa: F401  it puts scripts/lib on the path
from processes import die_with_parent, wait_until

FORWARDS = "echo 1 > /proc/sys/net/ipv4/ip_forward"
ROUTER = "10.77.255.254"  # its address on every cable
RULES = """
table ip faults {
  set cut { type ipv4_addr . ipv4_addr; }
  set lossy { type ipv4_addr . ipv4_addr; }
  chain between {
    type filter hook forward priority 0; policy accept;
    ip saddr . ip daddr @cut drop
    ip saddr . ip daddr @lossy jump loss
  }
  chain loss { }
}
"""


@functools.cache
def unavailable():
    """Why a network of namespaces is impossible here, and the remedy; empty: it is possible."""
    if missing := [tool for tool in ("unshare", "nsenter", "ip", "nft") if not shutil.which(tool)]:
        return f"{', '.join(missing)} missing: scripts/bootstrap test installs them"
    if os.geteuid() != 0:
        return "not root; in front of the command put: unshare --map-root-user"
    try:
        call(["unshare", "--net", "sh", "-c", f"ip link add port1 type veth peer name eth0 && {FORWARDS} && nft -f -"], RULES)
    except RuntimeError as why:
        return f"this kernel or container allows none: {why}"
    return ""


def call(command, text=""):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}: {done.stderr.strip() or f'exit code {done.returncode}'}")


class Namespace:
    """A network namespace, held by an idle process."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"], stdin=subprocess.DEVNULL,
                                       stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, preexec_fn=die_with_parent)

    def wait_there(self):
        """Waits until the holder has become `sleep`: then unshare has finished."""
        command = pathlib.Path(f"/proc/{self.holder.pid}/comm")
        wait_until(lambda: self.holder.poll() is not None or command.read_text() == "sleep\n", 10, "a namespace is there")
        if self.holder.poll() is not None:
            raise RuntimeError(f"unshare --net: {self.holder.stderr.read().decode().strip()}")

    def enter(self, *command):
        """The command inside the namespace, as the started process itself."""
        return ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net", *command]

    def close(self):
        self.holder.kill()
        self.holder.wait()
        self.holder.stderr.close()


class Network:
    """`size` hosts with the addresses 10.77.0.1 and on. Leaving the `with` block ends the network and its faults."""

    def __init__(self, size):
        self.router = Namespace()
        self.hosts = [Namespace() for _ in range(size)]
        try:
            for namespace in (self.router, *self.hosts):
                namespace.wait_there()
            self._connect()
        except BaseException:
            self.close()
            raise

    def _connect(self):
        lines = ["link set lo up"]
        for index, host in enumerate(self.hosts):
            port = f"port{index + 1}"
            lines += [f"link add {port} type veth peer name eth0 netns {host.holder.pid}", f"link set {port} up",
                      f"address add {ROUTER}/32 dev {port}", f"route add {self.address(index)} dev {port}"]
        call(self.router.enter("ip", "-batch", "-"), "\n".join(lines))
        for index, host in enumerate(self.hosts):
            call(host.enter("ip", "-batch", "-"), "link set lo up\nlink set eth0 up\n" + self._host_lines(self.address(index)))
        call(self.router.enter("sh", "-c", FORWARDS))
        self._rules(RULES)

    @staticmethod
    def _host_lines(address):
        return f"address add {address}/32 dev eth0\nroute add {ROUTER} dev eth0\nroute add default via {ROUTER}"

    def renumber(self, addresses):
        """Gives these hosts, by their index, other addresses."""
        for index in addresses:
            call(self.hosts[index].enter("ip", "address", "flush", "dev", "eth0"))
        call(self.router.enter("ip", "-batch", "-"),
             "\n".join(f"route replace {address} dev port{index + 1}" for index, address in addresses.items()))
        for index, address in addresses.items():
            call(self.hosts[index].enter("ip", "-batch", "-"), self._host_lines(address))

    def connect(self, one, other):
        """A second network of these two only. Returns their addresses there."""
        addresses = ["10.78.0.1", "10.78.0.2"]
        call(self.hosts[one].enter("ip", "link", "add", "eth1", "type", "veth", "peer", "name", "eth1", "netns",
                                   str(self.hosts[other].holder.pid)))
        for index, address in zip((one, other), addresses):
            call(self.hosts[index].enter("ip", "-batch", "-"), f"address add {address}/24 dev eth1\nlink set eth1 up")
        return addresses

    @staticmethod
    def address(index):
        return f"10.77.{(index + 1) // 256}.{(index + 1) % 256}"

    def cut(self, senders, receivers):
        """Drops everything from `senders` to `receivers` until mend(). Hosts are given by their index."""
        self._rules(f"add element ip faults cut {self._pairs(senders, receivers)}")

    def lose(self, percent, senders, receivers):
        """Drops this percentage of packets for all pairs for which this has been called; the last percentage counts."""
        self._drop_if(f"numgen random mod 100 < {percent}", senders, receivers)

    def cut_after(self, size, senders, receivers):
        """Like cut(), once this many bytes have passed. It replaces the rule of lose()."""
        self._drop_if(f"quota over {size} bytes", senders, receivers)

    def _drop_if(self, condition, senders, receivers):
        self._rules(f"add element ip faults lossy {self._pairs(senders, receivers)}", "flush chain ip faults loss",
                    f"add rule ip faults loss {condition} drop")

    def part(self, some, others):
        """Cuts both ways."""
        self.cut(some, others)
        self.cut(others, some)

    def mend(self):
        self._rules("flush set ip faults cut", "flush set ip faults lossy")

    def _pairs(self, senders, receivers):
        pairs = [f"{self.address(a)} . {self.address(b)}" for a in senders for b in receivers if a != b]
        return f"{{ {', '.join(pairs)} }}"

    def _rules(self, *lines):
        call(self.router.enter("nft", "-f", "-"), "\n".join(lines) + "\n")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for namespace in (self.router, *self.hosts):
            namespace.close()
