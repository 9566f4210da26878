"""PostgreSQL behind a proxy that terminates TLS, as managed databases have, and reads that are slow while the server works."""
import asyncio
import concurrent.futures
import contextlib
import glob
import os
import signal
import ssl
import subprocess
import threading

import pytest

from keyed import WAIT_SECONDS, state
from store_case import ServerTest, logged, pay
from support import metric, run
from keys.test_state import count

pytestmark = pytest.mark.keyed

# A libpq that always does what the real one does only with some TLS records: after taking bytes off the socket, it
# stays busy until PQconsumeInput() is called again. All other functions are found in the real library.
WITHHOLDING_LIBPQ = """
#include <dlfcn.h>
#include <poll.h>
static _Thread_local int withholds;
static int real(const char* name, void* connection) { return ((int (*)(void*))dlsym(RTLD_NEXT, name))(connection); }
int PQconsumeInput(void* connection) {
  struct pollfd socket = {real("PQsocket", connection), POLLIN, 0};
  withholds = poll(&socket, 1, 0) > 0;
  return real("PQconsumeInput", connection);
}
int PQisBusy(void* connection) { return real("PQisBusy", connection) || withholds; }
int PQsslInUse(void* connection) { return 1; }  // only encryption withholds input
"""


class TlsProxy:
    """Terminates TLS, and sends each result in records of the largest size. PostgreSQL's own have only half of that.
    A result that contains `slow` waits for `released`, and sets `is_holding`."""
    READY_FOR_QUERY = b"Z\0\0\0\x05"

    def __init__(self, test):
        key, certificate = test.folder / "proxy.key", test.folder / "proxy.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=proxy",
                        "-keyout", key, "-out", certificate], check=True, capture_output=True)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate, key)
        self.server_port, self.slow, self.is_holding = test.server.port, None, threading.Event()
        self.loop, self.released, self.stopped = asyncio.new_event_loop(), asyncio.Event(), asyncio.Event()
        listener = self.loop.run_until_complete(asyncio.start_server(self.serve, "127.0.0.1", 0))
        self.store = test.server.store(listener.sockets[0].getsockname()[1]) + "&sslmode=require&gssencmode=disable"
        thread = threading.Thread(target=self.run, args=[listener])
        thread.start()
        test.addCleanup(thread.join)
        test.addCleanup(self.loop.call_soon_threadsafe, self.stopped.set)

    def run(self, listener):
        with asyncio.Runner(loop_factory=lambda: self.loop) as runner, contextlib.closing(listener):
            runner.run(self.stopped.wait())

    def release(self):
        self.loop.call_soon_threadsafe(self.released.set)

    async def serve(self, client, to_client):
        with contextlib.suppress(OSError, EOFError, asyncio.CancelledError), contextlib.closing(to_client):
            await client.readexactly(8)  # SSLRequest
            to_client.write(b"S")
            await to_client.start_tls(self.context)
            server, to_server = await asyncio.open_connection("127.0.0.1", self.server_port)
            results = asyncio.create_task(self.pass_results(server, to_client))
            with contextlib.closing(to_server):
                while data := await client.read(1 << 16):
                    to_server.write(data)
            results.cancel()

    async def pass_results(self, server, to_client):
        pending, is_logged_in = b"", False
        while data := await server.read(1 << 20):
            pending += data
            if pending[-6:-1] == self.READY_FOR_QUERY:
                is_logged_in = True
            elif is_logged_in:
                continue
            if self.slow and self.slow in pending:
                self.is_holding.set()
                await self.released.wait()
            to_client.write(pending)
            pending = b""


class Proxies(ServerTest):
    def fill(self, values):
        """Stores values through a member that then stops, so that the next one has to read them."""
        host = self.start_alone()
        for key, value in values.items():
            self.assertEqual(state(host, key, "PUT", value).status, 204)
        host.daemon.kill(signal.SIGTERM)
        host.daemon.wait(WAIT_SECONDS)
        return host

    def restart(self, host, store):
        host.flags[1] = store
        host.start_daemon()
        self.cluster.wait_ready(host)

    def assert_store_never_failed(self, host):
        self.assertEqual((logged(host, "store_failed"), metric(host, "ringside_state_store_up")), ([], 1))

    def test_a_result_whose_last_tls_record_does_not_fit_into_the_buffer_of_libpq_is_read(self):
        """Five rows make two records. The buffer has 16 KiB, and still holds part of the third row when the second record comes."""
        values = {f"k{number}": os.urandom(6_300) for number in range(5)}
        host = self.fill(values)
        self.restart(host, TlsProxy(self).store)
        answer = host.get("/v1/state?prefix=k&values=true", timeout=WAIT_SECONDS)
        self.assertEqual(answer.status, 200, answer.body)
        self.assertEqual([each["key"] for each in answer.json()["keys"]], list(values))
        self.assertEqual({key: state(host, key).body for key in values}, values)
        self.assertEqual(state(host, "large", "PUT", os.urandom(1_000_000)).status, 204)
        self.assertEqual(metric(host, "ringside_state_store_failures_total"), 0)

    def test_members_and_commands_work_with_a_libpq_that_withholds_input(self):
        folder = self.folder / "lib"
        folder.mkdir()
        # The stand-in has the real library's name, so it links to that under another one.
        real = folder / "libreal.so"
        subprocess.run(["cc", "-shared", "-o", real, "-x", "c", os.devnull], check=True)
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", folder / "libpq.so.5", "-x", "c", "-", f"-L{folder}",
                        "-Wl,--no-as-needed", "-lreal"], input=WITHHOLDING_LIBPQ, text=True, check=True)
        real.unlink()
        real.symlink_to(glob.glob("/usr/lib/*/libpq.so.5")[0])
        environment = {"LD_LIBRARY_PATH": str(folder)}

        code, out, errors = run("state", "check", self.store, "--write", env=environment, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, out + errors)
        host = self.add("a", environment=environment)
        self.start()
        with open(f"/proc/{host.daemon.pid}/maps", encoding="utf-8") as maps:
            self.assertIn(str(folder / "libpq.so.5"), maps.read())
        self.assertEqual([count(host, "k") for _ in range(2)], [1, 2])
        self.assertEqual(state(host, "large", "PUT", os.urandom(1_000_000)).status, 204)
        self.assertEqual(metric(host, "ringside_state_store_failures_total"), 0)
        code, out, errors = run("state", "copy", self.store, f"file:{self.folder}/backup.db", env=environment, timeout=WAIT_SECONDS)
        self.assertEqual(code, 0, out + errors)

    def test_a_read_that_stalls_fails_only_its_own_key(self):
        """The second read of the slow key shares a batch with the keys that were queued behind the first."""
        others = {f"other{number}": b"%d" % number for number in range(4)}
        host = self.fill({"slow": b"stalls in the proxy", **others})
        proxy = TlsProxy(self)
        self.restart(host, proxy.store)
        proxy.slow = b"stalls in the proxy"
        with concurrent.futures.ThreadPoolExecutor(8) as clients:
            first = clients.submit(state, host, "slow")
            self.assertTrue(proxy.is_holding.wait(WAIT_SECONDS))
            second = clients.submit(state, host, "slow")
            self.assertEqual([answer.body for answer in clients.map(lambda key: state(host, key), others)], list(others.values()))
            for answer in first.result(), second.result():
                self.assertEqual((answer.status, answer["Ringside-Error"]), (503, "store_unreachable"))
                self.assertIn("has not responded in time", answer.json()["detail"])
        self.wait_logged(host, "state_read_failed", "slow")
        self.assertEqual(count(host, "new"), 1)
        proxy.release()
        self.assertEqual(state(host, "slow").body, b"stalls in the proxy")
        self.assert_store_never_failed(host)

    def test_a_stored_response_that_stalls_fails_only_its_repeat(self):
        proxy = TlsProxy(self)
        host = self.start_alone(proxy.store)
        self.assertEqual(pay(host, "paid"), (200, b"1", None))
        proxy.slow = b"HTTP/1.1 200"
        with concurrent.futures.ThreadPoolExecutor(1) as client:
            repeat = client.submit(pay, host, "paid")
            self.assertTrue(proxy.is_holding.wait(WAIT_SECONDS))
            self.assertEqual(count(host, "other"), 1)
            self.assertEqual(repeat.result()[0], 503)
        proxy.release()
        self.assertEqual(pay(host, "paid"), (200, b"1", "replayed"))
        self.assert_store_never_failed(host)

    def test_a_read_that_is_slow_in_the_server_is_cancelled_and_fails_only_its_own_key(self):
        host = self.fill({"slow": b"1", "other": b"2"})
        store = self.role(self.server, "member")
        self.execute("""REVOKE ringside FROM member; GRANT USAGE ON SCHEMA public TO member; GRANT ALL ON ALL TABLES IN SCHEMA public TO member;
                        ALTER TABLE ringside_state ENABLE ROW LEVEL SECURITY;
                        CREATE POLICY slow ON ringside_state USING (CASE WHEN key = 'slow' AND current_query() LIKE '%SELECT key, slice, version, was,%'
                                                                    THEN pg_sleep(600) IS NOT NULL ELSE true END)""")
        self.addCleanup(self.execute, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'member'")
        self.restart(host, store)
        with concurrent.futures.ThreadPoolExecutor(1) as client:
            slow = client.submit(state, host, "slow")
            self.wait(lambda: self.sessions("wait_event = 'PgSleep'"), "the read runs")
            self.assertEqual(state(host, "other").body, b"2")
            self.assertEqual(slow.result()["Ringside-Error"], "store_unreachable")
        self.assertEqual(self.sessions("wait_event = 'PgSleep'"), {})
        self.assert_store_never_failed(host)
