"""The Kubernetes of the tests: a node of their own (scripts/lib/kubernetes_node), or a test cluster that these two variables name.

  RINGSIDE_KUBE_CONTEXT   a context of the kubeconfig, such as kind-test. The current context is never used
  RINGSIDE_KUBE_IMPORT    a command that loads a file of images into that cluster, such as `kind load image-archive --name test`

Debian has no Kubernetes server. The programs come from conda-forge, into ~/.cache/ringside, on the first run.
"""
import functools
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile
import unittest

import conda
import kube_images
import postgres
from kube_images import ROOT
from processes import Process, wait_until

NODE = ROOT / "scripts" / "lib" / "kubernetes_node"
PACKAGES = ["kubernetes-server=1.34", "kubernetes-node=1.34", "kubernetes-client=1.34", "etcd", "coredns"]
PAUSE = 0.5  # seconds between two looks, since each starts a kubectl


@functools.cache
def programs():
    """The folder with kubectl, the servers of Kubernetes, etcd and CoreDNS."""
    return conda.programs("Kubernetes", PACKAGES)


def need(*tools):
    if missing := [str(tool) for tool in tools if not shutil.which(tool)]:
        raise unittest.SkipTest(f"{', '.join(missing)} not installed (scripts/bootstrap kubernetes)")


def run(*command, text=None, check=True):
    """The output. None if it fails without `check`."""
    done = subprocess.run([str(word) for word in command], input=text or "", capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0 or not check, f"{' '.join(map(str, command))}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout if done.returncode == 0 else None


class NamedCluster:
    def __init__(self, context):
        assert os.environ.get("RINGSIDE_KUBE_IMPORT"), __doc__
        self.kubectl = [programs() / "kubectl", f"--context={context}"]

    def import_images(self, archive):
        run(*shlex.split(os.environ["RINGSIDE_KUBE_IMPORT"]), archive)


class OwnNode:
    """Runs until the end of the test file."""

    def __init__(self, folder):
        if os.geteuid() != 0:
            raise unittest.SkipTest("a node of Kubernetes needs root, and RINGSIDE_KUBE_CONTEXT names no test cluster")
        if not os.access("/sys/fs/cgroup/memory", os.W_OK):
            raise unittest.SkipTest("a node of Kubernetes needs cgroup v1, and RINGSIDE_KUBE_CONTEXT names no test cluster")
        need("containerd", "ctr", "runc", "/usr/lib/cni/bridge", "nft", "ip", "openssl")
        self.folder = folder
        self.process = Process("the node", [NODE, "run", folder], folder / "node.log", env={"PATH": f"{programs()}:{os.environ['PATH']}"})
        unittest.addModuleCleanup(self.stop)
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        self.wait(lambda: (folder / "containerd.log").exists(), "the node has its namespaces")
        self.inside = ["nsenter", f"--target={int(children.read_text(encoding='ascii'))}", "--net"]
        self.kubectl = [*self.inside, "env", "no_proxy=*", "NO_PROXY=*", programs() / "kubectl", f"--kubeconfig={folder}/kubeconfig",
                        f"--cache-dir={folder}/cache"]

    def wait(self, condition, what):
        wait_until(condition, 180, what, [self.process], pause=PAUSE)

    def import_images(self, archive):
        """Returns when pods can use them."""
        self.wait(lambda: run(*self.kubectl, "wait", "--for=condition=Ready", "node/node", check=False), "the node is ready")
        run(*self.inside, "--mount", "ctr", "--namespace=k8s.io", "images", "import", archive)

    def stop(self):
        self.process.stop()
        wait_until(lambda: run(NODE, "clean", self.folder, check=False) is not None, 60, "the node's processes have ended", pause=PAUSE)


def start():
    """The command that runs kubectl for a cluster that has the images of the tests."""
    need("go", "gcc", "patchelf", (postgres.programs() or pathlib.Path()) / "postgres")
    folder = pathlib.Path(tempfile.mkdtemp(prefix="ringside-kubernetes-"))
    unittest.addModuleCleanup(shutil.rmtree, folder)
    context = os.environ.get("RINGSIDE_KUBE_CONTEXT")
    cluster = NamedCluster(context) if context else OwnNode(folder)
    cluster.import_images(kube_images.make_archive(folder))
    return cluster.kubectl
