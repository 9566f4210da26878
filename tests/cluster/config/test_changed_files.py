"""Files that change are in effect without a reload. The tests swap them as the kubelet does for a ConfigMap or a Secret."""
import ssl
import time

from support import ECHO, fetch, free_port, metric, route, run, wait_until
from load import Load
from security.test_certificates import CertificateTest
from volume import Volume


class ChangedFiles(CertificateTest):
    def setUp(self):
        super().setUp()
        self.volume = Volume(self.folder / "volume")

    def start(self, *flags, names="a"):
        hosts = [self.cluster.add(name, app_command=ECHO, flags=["--workers", "1", *flags]) for name in names]
        self.cluster.start()
        return hosts

    def wait(self, condition, what):
        began = time.monotonic()
        wait_until(condition, 15, what, self.cluster.processes())
        print(f"{what} after {time.monotonic() - began:.1f} s")

    def refuse(self, host, **files):
        """Swaps in files that the host must refuse."""
        before = host.daemon.log().count(" not_reloaded")
        self.volume.swap(**files)
        self.wait(lambda: host.daemon.log().count(" not_reloaded") > before, "the files are refused")

    def new_key(self):
        return run("keygen")[1]

    def keys(self, host):
        """The ids of its keys, the primary first."""
        return next(row["keys"] for row in host.get("/v1/keyring").json()["nodes"] if row["name"] == host.name)

    def test_a_configuration_is_applied_and_a_wrong_or_empty_one_is_reported(self):
        def routes(path):
            return f'routes: [{{match: "/{path}/**", key: k}}]\n'

        port = free_port()
        self.volume.swap(config=routes("first"))
        a, = self.start("-c", self.volume / "config", "--listen-ingress", f"127.0.0.1:{port}")
        self.volume.swap(config=routes("second"))
        self.wait(lambda: fetch(port, "/second/x").status == 200, "the route is served")
        self.told(a, " reloaded", 'by="file change"')
        self.assertEqual((fetch(port, "/first/x").status, metric(a, "ringside_reload_failed")), (404, 0))
        for text in ("", "# generated\n", routes("third") + "forward: {timeuot: 1s}\n"):
            self.refuse(a, config=text)
            self.wait(lambda: metric(a, "ringside_reload_failed") == 1, "the gauge is set")
            self.assertEqual(fetch(port, "/second/x").status, 200)
        self.told(a, " not_reloaded", "error", "timeuot")
        self.wait(lambda: "timeuot" in run("status", "--addr", a.api_address)[1], "the status has the cause")
        (self.volume / "config").write_text(routes("third"))  # in place, as an editor may
        self.wait(lambda: fetch(port, "/third/x").status == 200 and metric(a, "ringside_reload_failed") == 0, "the mended file is applied")
        self.assertNotIn("timeuot", run("status", "--addr", a.api_address)[1])

    def test_the_cluster_key_is_rotated_in_three_steps_without_a_failed_request(self):
        old, new = self.new_key(), self.new_key()
        volumes = {name: Volume(self.folder / name) for name in "ab"}
        for name, volume in volumes.items():
            volume.swap(key=old)
            self.cluster.add(name, app_command=ECHO, flags=["--workers", "1", "--cluster-key-file", volume / "key"])
        self.cluster.start()
        self.cluster.wait_agreed()
        hosts = list(self.cluster.hosts)
        with Load(lambda key: route(key, "/echo"), method="POST") as load:
            load.send_forever([(f"k{i}", host) for i in range(30) for host in hosts], 2, pause=0.01)
            for text in (old + new, new + old, new):
                for host in hosts:  # each kubelet has its own time
                    before = self.keys(host)
                    volumes[host.name].swap(key=text)
                    self.wait(lambda: self.keys(host) != before, f"{host.name} has other keys")
            self.cluster.start([self.cluster.add("late", app_command=ECHO, flags=["--cluster-key-file", self.secret("new", new)])])
            self.cluster.wait_agreed()
            load.finish_soon(0.2)
        self.assertEqual([result for result in load.results if result.status != 200], [])

    def test_a_key_file_that_is_wrong_or_empty_or_has_no_key_in_common_changes_nothing(self):
        self.volume.swap(key=self.new_key())
        a, = self.start("--cluster-key-file", self.volume / "key")
        before = self.keys(a)
        for text in ("nonsense\n", "", self.new_key()):
            self.refuse(a, key=text)
            self.assertEqual(self.keys(a), before)
        self.wait(lambda: metric(a, "ringside_reload_failed") == 1, "the gauge is set")
        self.assertEqual(run("reload", "--addr", a.api_address)[0], 0)
        self.assertNotEqual(self.keys(a), before)
        self.wait(lambda: metric(a, "ringside_reload_failed") == 0, "the gauge is reset")

    def issue(self, name, authority):
        """The files of a new certificate from a new authority."""
        self.authority(authority)
        self.certificate(name, authority)
        files = {"ca": "ca.pem", "cert": f"{name}.pem", "key": f"{name}-key.pem"}
        return {role: (self.folder / authority / file).read_text() for role, file in files.items()}

    def test_a_listener_shows_a_new_certificate_but_not_one_without_its_key(self):
        port = free_port()
        first, second = self.issue("localhost", "first"), self.issue("localhost", "second")

        def shows(files):
            return ssl.get_server_certificate(("127.0.0.1", port), timeout=10) == files["cert"]

        self.volume.swap(**first)
        a, = self.start("--listen-telemetry", f"https://127.0.0.1:{port}", "--listen-tls-cert", self.volume / "cert",
                        "--listen-tls-key", self.volume / "key")
        self.refuse(a, cert=second["cert"])
        self.assertTrue(shows(first))
        self.volume.swap(**second)
        self.wait(lambda: shows(second), "the new certificate is shown")

    def test_a_member_with_new_certificates_meets_the_members_of_their_authority(self):
        self.volume.swap(**self.issue("a", "first"))
        a, = self.start("--security-tls-mode", "certs", *(word for role in ("ca", "cert", "key")
                                                          for word in (f"--security-tls-{role}", self.volume / role)))
        self.volume.swap(**self.issue("a", "second"))
        self.told(a, " reloaded", 'by="file change"')
        self.certificate("b", "second")
        self.cluster.start([self.member("b", "second")])
        self.cluster.wait_agreed()

    def test_tokens_are_replaced_and_an_empty_file_changes_nothing(self):
        old, new = "o" * 20, "n" * 20
        self.volume.swap(api=old, app=old)
        a = self.cluster.add("a", app_command=ECHO, flags=["--api-token-file", self.volume / "api",
                                                           "--security-app-token-file", self.volume / "app"])

        def ask(token):
            return a.get(route("k", "/echo"), headers={"Ringside-Token": token})

        def app_token(token):
            return {name.lower(): value for name, value in ask(token).json()["headers"]}["ringside-app-token"]

        a.ready = lambda: a.answers("/v1/livez") and ask(old).status == 200
        self.cluster.start()
        self.volume.swap(api=new)
        self.wait(lambda: ask(old).status == 401 and ask(new).status == 200, "only the new token is accepted")
        self.volume.swap(app=new)
        self.wait(lambda: app_token(new) == new, "the app gets its new token")
        for files in ({"api": "", "app": new}, {"api": new, "app": ""}):
            self.refuse(a, **files)
            self.assertEqual((ask(old).status, app_token(new)), (401, new))

    def test_a_member_that_has_peers_joins_the_seeds_of_a_swapped_file(self):
        a, b, c = (self.cluster.add(name, app_address="127.0.0.1:9", flags=["--join-refresh", "1h", "--gossip-heal-period", "1h"])
                   for name in "abc")
        self.volume.swap(seeds=f"{a.peer}\n{b.peer}\n")
        a.seeds = b.seeds = [f"file:{self.volume / 'seeds'}"]
        for host in (a, b, c):
            host.start_daemon()
        for host in (a, b, c):
            self.cluster.wait_ready(host)
        self.cluster.wait_agreed(hosts=[a, b])
        self.volume.swap(seeds=f"{a.peer}\n{b.peer}\n{c.peer}\n")
        self.cluster.wait_agreed()
