"""Streams of keys, beyond the protocol's conformance suite: turns, Ringside-Stream, access, limits, lists and commands."""
import subprocess

import pytest

from followers import GONE, JSON, MIB, MISSING, TEXT, Follower, StreamSteps, in_turn, path_of, producer, stream
from keyed import WAIT_SECONDS, state
from senders import CRASH, PATIENT, OwnMembers, SharedMembers, SharedMembersOnServer, call, outcome
from support import BINARY, clean_environment, fetch, free_port, metric, route, run
from worker.test_http2 import curl
from keys.test_shared_turns import at_once

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
ACCEPTED, CHANGED, FULL, BAD_OFFSET = (202, None), (409, "state_changed"), (413, "stream_full"), (400, "bad_offset")
TURN_APPENDS, APPEND_BYTES = 1000, 2 * MIB
OF_APP = {"Access-Control-Allow-Origin": "https://chat.example", "Set-Cookie": "seen=1"}


class Core(StreamSteps):
    """These cases run with a file and with PostgreSQL."""

    def append_and_send(self, request, receiver):
        self.assertEqual([outcome(in_turn(request, "POST", b"1")), outcome(in_turn(request, "PUT", name="new")),
                          outcome(in_turn(request, "POST", b"n" * 2000, name="new")), outcome(request.state("PUT", b"v"))], [ACCEPTED] * 4)
        self.sent(request.send(receiver))

    def assert_uncommitted(self, key, receiver, content=b"0"):
        self.assertEqual((self.content(key), self.content(key, name="new"), self.value(key)), (content, MISSING, None))
        self.assert_nothing_sent(key, receiver)

    def assert_committed(self, key, receiver):
        self.assertEqual((self.content(key), self.content(key, name="new"), self.value(key)), (b"01", b"n" * 2000, b"v"))
        self.wait_states(key)
        self.assertEqual(self.value(receiver), b"m")

    def test_a_turn_that_fails_appends_nothing_and_its_repeat_appends_once(self):
        def turn(result):
            return self.turn(key, lambda request: self.append_and_send(request, receiver) or result, Idempotency_Key="1")

        for end, status in ((CRASH, 502), (500, 500)):
            key, receiver = self.key(self.b), self.key()
            self.create(key, b"0")
            self.assertEqual(turn(end).status, status)
            self.assertEqual(outcome(in_turn(self.apps.requests[key][0], "POST", b"late")), (409, "turn_aborted"))
            self.assert_uncommitted(key, receiver)
            self.assertEqual([turn(200)["Ringside-Repeat"] for _ in range(2)], [None, "replayed"])
            self.assert_committed(key, receiver)

    def test_an_append_with_an_idempotency_key_is_stored_once(self):
        key = self.key(self.b)
        self.create(key)
        self.assertEqual(at_once(lambda host: stream(host, key, "POST", b"1", Idempotency_Key="1").status, [self.a, self.b] * 2), [204] * 4)
        self.assertEqual(outcome(stream(self.a, key, "POST", b"2", Idempotency_Key="1")), (422, "idempotency_mismatch"))
        self.assertEqual(self.content(key), b"1")
        call(self.a, "POST", f"/v1/state/{key}?erase=true")
        self.assertEqual(stream(self.a, key, "POST", b"1", Idempotency_Key="1")["Ringside-Error"], "response_not_stored")

    def test_the_pages_have_each_stream_once(self):
        def paged(path):
            page = call(self.b, "GET", path).json()
            self.assertLessEqual(len(page["streams"]), 2)
            return [(each["key"], each["name"]) for each in page["streams"]] + (paged(page["next"]) if "next" in page else [])

        keys = [self.key() + suffix for suffix in ("", "-&=+ %/")]
        streams = [(key, name) for key in keys for name in ("", "a/b", "&=+ %", "%%1", "ü")]
        for key, name in streams:
            self.create(key, name=name)
        self.create(keys[0], name="expired", Stream_Expires_At="2020-01-01T00:00:00Z")
        self.assertCountEqual([each for each in paged("/v1/streams?limit=2") if each[0] in keys], streams)
        offset = self.close(keys[0], b"abc")
        listed = call(self.a, "GET", f"/v1/streams?key={keys[0]}").json()["streams"]
        self.assertEqual((len(listed), listed[0]), (5, {"key": keys[0], "name": "", "type": TEXT, "bytes": 3, "offset": offset, "state": "closed"}))


class CoreOnServer(Core, SharedMembersOnServer):
    pass


class Calls(Core, SharedMembers):
    # --- turns

    def test_an_append_from_outside_neither_waits_for_a_turn_nor_conflicts_with_it(self):
        def handler(request):
            self.assertEqual([outcome(in_turn(request, "POST", b"2", Idempotency_Key="1")) for _ in range(2)], [ACCEPTED] * 2)
            self.append(key, b"1")
            reader.expect(b"01")
            self.assertEqual(outcome(in_turn(request, "POST", b"3", Stream_Closed="true")), ACCEPTED)
            self.assertEqual(outcome(in_turn(request, "POST", b"4")), (409, "stream_conflict"))
            return 200, {"Ringside-State": "v"}

        key = self.key(self.b)
        self.create(key, b"0")
        reader = self.follow(key)
        self.assertEqual((self.turn(key, handler).status, self.value(key)), (200, b"v"))
        self.assertEqual((reader.wait_end(), reader.data), ("ended", b"0123"))

    def test_a_turn_whose_stream_is_closed_deleted_or_erased_meanwhile_has_done_nothing(self):
        def handler(request):
            self.append_and_send(request, receiver)
            meanwhile(key)

        for meanwhile, left in ((self.close, b"0"), (lambda key: stream(self.a, key, "DELETE"), MISSING),
                                (lambda key: call(self.a, "POST", f"/v1/state/{key}?erase=true"), MISSING)):
            key, receiver = self.key(self.b), self.key()
            self.create(key, b"0")
            self.assertEqual(outcome(self.turn(key, handler)), CHANGED)
            self.assert_uncommitted(key, receiver, left)

    def test_a_turn_that_only_creates_a_stream_does_not_bring_back_an_erased_key(self):
        def handler(request):
            self.assertEqual(outcome(in_turn(request, "PUT", request.value.encode())), ACCEPTED)
            call(self.a, "POST", f"/v1/state/{key}?erase=true")

        key = self.key()
        state(self.a, key, "PUT", b"personal")
        self.assertEqual((outcome(self.turn(key, handler)), self.content(key)), (CHANGED, MISSING))

    def test_an_append_to_another_key_stays_although_the_turn_fails(self):
        key, other = self.key(self.a), self.key(self.b)
        self.create(other)
        self.assertEqual(self.turn(key, lambda request: self.append(other, b"kept", **request.chain) and 500).status, 500)
        self.assertEqual(self.content(other), b"kept")

    def test_an_append_beyond_the_limits_of_a_turn_is_refused_and_the_turn_goes_on(self):
        def handler(request):
            self.assertEqual(outcome(in_turn(request, "POST", b"x" * (APPEND_BYTES + 1))), (413, "body_too_large"))
            self.assertEqual({outcome(in_turn(request, "POST", b"x" * size)) for _ in range(count)}, {ACCEPTED})
            self.assertEqual(outcome(in_turn(request, "POST", b"x")), (429, "outbox_full"))

        for count, size in ((TURN_APPENDS, 1), (4, APPEND_BYTES)):
            key = self.key(handler=handler)
            self.create(key)
            self.assertEqual((self.a.get(route(key), method="POST", timeout=120).status, len(self.content(key))), (200, count * size))

    # --- refusals

    def test_forks_and_subscriptions_are_not_implemented(self):
        key = self.key(self.b)
        self.create(key)
        answers = [stream(self.a, key, "PUT", name="fork", Stream_Forked_From=path_of(key)), stream(self.a, key, "PUT", name="__ds/x"),
                   *(stream(self.a, "__ds", method, name="subscriptions/s") for method in ("PUT", "GET", "DELETE"))]
        self.assertEqual(([outcome(each) for each in answers], self.content(key, name="fork")), ([(501, "not_implemented")] * 5, MISSING))

    def test_a_wrong_offset_is_refused_in_each_kind_of_read(self):
        key = self.key(self.b)
        former, foreign = self.create(key, b"1"), self.create(key, name="other")
        stream(self.a, key, "DELETE")
        own = self.create(key, b'"message"', Content_Type=JSON).partition("-")[0]
        reader = self.follow(key, offset="now")
        for offset, expected in (("0", BAD_OFFSET), (f"{own}-{1000:012x}", BAD_OFFSET), (f"{own}-{3:012x}", BAD_OFFSET),
                                 (f"{own}--{1:011x}", BAD_OFFSET), (former, GONE), (foreign, GONE)):
            self.assertEqual([self.content(key, offset + live) for live in ("", "&live=long-poll", "&live=sse")], [expected] * 3, offset)
        self.append(key, b"1", Content_Type=JSON)
        reader.expect(b"[1]")

    def test_the_response_of_a_reader_is_broken_off_when_its_stream_is_deleted_or_erased(self):
        for method, path in (("DELETE", "/v1/stream/{}"), ("POST", "/v1/state/{}?erase=true")):
            key = self.key(self.b)
            self.create(key, b"1")
            reader = self.follow(key)
            reader.expect(b"1")
            self.assertEqual(call(self.a, method, path.format(key)).status, 204)
            self.create(key, b"another stream")
            self.assertEqual((reader.wait_end(), reader.data), ("broken", b"1"))

    # --- Ringside-Stream

    def room(self, owner, status=200, **fields):
        """Returns a key whose app names its stream in each response."""
        key = self.key(owner, lambda _: (status, {"Ringside-Stream": "/", **OF_APP, **fields}))
        self.create(key, b"0")
        return key

    def test_the_client_gets_the_named_stream_with_the_fields_of_the_app(self):
        for owner, status in ((self.a, 200), (self.b, 200), (self.b, 204)):
            key = self.room(owner, status, **{"Ringside-Stream": "a%20b/c", "Content-Type": "text/html", "Cache-Control": "max-age=5"})
            refusal = call(self.a, "GET", route(key) + "?offset=" + self.append(key, b"1"))
            self.assertEqual((outcome(refusal), {name: refusal[name] for name in OF_APP}), (MISSING, OF_APP))
            self.assertNotEqual(refusal["Cache-Control"], "max-age=5")
            middle, end = self.create(key, b"1", name="a b/c"), self.append(key, b"2", name="a b/c")
            fields = {**OF_APP, "Content-Type": TEXT, "Cache-Control": "max-age=5", "Stream-Next-Offset": end, "Ringside-Stream": ""}
            for method, query, body in (("GET", "", b"12"), ("GET", f"?offset={middle}&live=long-poll", b"2"), ("HEAD", "", b"")):
                answer = call(self.a, method, route(key) + query)
                self.assertEqual((answer.status, answer.body, {name: ",".join(answer.headers.get_all(name, [])) for name in fields}),
                                 (200, body, fields))

    def test_a_refusal_or_a_response_to_a_post_names_no_stream(self):
        for owner in (self.a, self.b):
            for method, status in (("GET", 403), ("GET", 302), ("POST", 200)):
                answer = call(self.a, method, route(self.room(owner, status)))
                self.assertEqual((answer.status, answer.body, answer["Ringside-Stream"]), (status, b"", None))

    def test_a_response_can_name_the_stream_that_its_turn_has_created(self):
        for owner in (self.a, self.b):
            key = self.key(owner, lambda request: in_turn(request, "PUT", b"0") and (200, {"Ringside-Stream": "/"}))
            self.assertEqual(call(self.a, "GET", route(key)).body, b"0")

    def test_an_event_source_resumes_by_its_last_id_and_gets_204_after_the_end(self):
        for owner in (self.a, self.b):
            key = self.room(owner)
            path = route(key, "/?offset=-1")
            first = Follower(self, self.a.api_port, path)
            first.expect(b"0")
            first.leave()
            first.wait_end()
            self.append(key, b" 1\n")
            second = Follower(self, self.a.api_port, path, **{"Last-Event-ID": first.ids[-1]})
            second.expect(b" 1\n")
            self.close(key, b"\n  2")
            self.assertEqual((second.wait_end(), second.data), ("ended", b" 1\n\n  2"))
            last = call(self.a, "GET", path, Accept="text/event-stream", Last_Event_ID=second.ids[-1])
            self.assertEqual((last.status, [{name: each[name] for name in OF_APP} for each in (second.response.headers, last)]), (204, [OF_APP] * 2))

    def test_a_client_of_http2_reads_and_follows_a_long_stream(self):
        for owner in (self.a, self.b):
            key = self.key(owner, lambda _: (200, {"Ringside-Stream": "/", **OF_APP}))
            data, url = self.fill(key, 600_000), f"http://{self.a.api_address}{route(key)}"
            self.assertEqual(curl(url), data)
            self.wait(lambda: metric(self.a, "ringside_stream_readers") == 0, "the earlier readers have left")
            events = self.in_background(curl, "--include", url + "?offset=-1&live=sse")
            self.wait(lambda: metric(self.a, "ringside_stream_readers") == 1, "the reader is there")
            self.close(key, b"end")
            self.assertIn(b"set-cookie: seen=1", events.result())
            self.assertEqual(b"".join(each.partition(b"\n")[0] for each in events.result().split(b"event: data\ndata:")[1:]), data + b"end")

    # --- operators

    def command(self, *words):
        return run(*words, "--addr", self.a.api_address, timeout=WAIT_SECONDS)

    def test_the_commands_list_and_print_streams(self):
        key = self.key(self.b) + "/%"
        middle = self.create(key, b"one ")
        self.close(key, b"two")
        self.create(key, b"[1,2]", name="a/b", Content_Type=JSON)
        for words in ([], [key]):
            self.assertEqual([line.split()[-4:-1] for line in self.command("stream", "ls", *words)[1].splitlines() if line.startswith(key)],
                             [[TEXT, "7", "closed"], [JSON, "4", "open"]])
        for words, out in ((["cat", key], "one two"), (["cat", key, "--offset", middle], "two"), (["cat", key, "a/b"], "[1,2]\n"), (["tail", key], "")):
            self.assertEqual(self.command("stream", *words), (0, out, ""))
        for words, code, text in ((["cat", key, "none"], 4, "never created"), (["tail", key, "--offset", "7"], 1, "offset"), (["cat"], 2, "usage")):
            result = self.command("stream", *words)
            self.assertEqual(result[:2], (code, ""))
            self.assertIn(text, result[2])

    def test_tail_prints_each_append_at_once_and_ends_with_the_stream(self):
        key, file = self.key(self.b), self.shared_folder / "tail"
        self.create(key, b"0")
        with file.open("wb") as out:
            tail = self.enterContext(subprocess.Popen([BINARY, "stream", "tail", key, "--offset", "-1", "--addr", self.a.api_address],
                                                      stdout=out, env=clean_environment()))
        self.addCleanup(tail.kill)
        self.wait(lambda: file.read_bytes() == b"0", "the start is printed")
        self.append(key, b"1")
        self.wait(lambda: file.read_bytes() == b"01", "the append is printed")
        self.close(key)
        self.assertEqual((tail.wait(WAIT_SECONDS), file.read_bytes()), (0, b"01"))

    def test_appends_are_counted_at_the_owner_and_readers_at_their_member(self):
        def figures(*names):
            return [metric(host, f"ringside_stream_{name}") for host in (self.a, self.b) for name in names]

        key, before = self.key(self.b), figures("appends_total", "appended_bytes_total")
        self.create(key)
        self.assertEqual([stream(self.a, key, "POST", b"abc", **producer(seq)).status for seq in (0, 0, 1, 5)], [200, 204, 200, 409])
        self.assertEqual([now - then for now, then in zip(figures("appends_total", "appended_bytes_total"), before)], [0, 0, 2, 6])
        for count, reader in zip((3, 2, 1), [self.follow(key) for _ in range(3)]):
            self.wait(lambda: figures("readers") == [count, 0], f"{count} readers are counted")
            reader.leave()
        self.wait(lambda: figures("readers") == [0, 0], "no reader is counted")


class Settings(StreamSteps, OwnMembers):
    def test_a_client_of_the_ingress_reaches_a_stream_only_if_the_app_names_it(self):
        port = free_port()
        self.a, b = self.add("a", "--listen-ingress", f"127.0.0.1:{port}", "--routes", '[{match: "/**", key: "{header:X-Key}"}]'), self.add("b")
        self.restart(self.a, b)
        for owner in (self.a, b):
            key = self.key(owner, lambda request: (200, {"Ringside-Stream": "/"} if request.path == "/allowed" else {}))
            self.create(key, b"secret")
            forged = {"X-Key": key, "Content-Type": TEXT, "Ringside-Stream": "/"}
            calls = [("GET", path_of(key), None), ("POST", path_of(key), b"forged"), ("GET", "/v1/streams", None)]
            self.assertEqual([fetch(port, path, method, forged, body).body for method, path, body in calls], [b""] * 3)
            self.assertEqual([(each.method, each.path, each.body or None) for each in self.apps.requests[key]], calls)
            self.assertEqual([name for each in self.apps.requests[key] for name in each.headers if "stream" in name.lower()], [])
            self.assertEqual(fetch(port, "/allowed", headers={"X-Key": key}).body, b"secret")

    def test_readers_keep_neither_a_connection_to_the_app_nor_the_turn(self):
        for owner in self.start("ab"):
            key = self.key(owner, lambda _: (200, {"Ringside-Stream": "/"}))
            self.create(key)
            readers = [Follower(self, self.a.api_port, route(key, "/?offset=-1&live=sse"), Accept=accept) for accept in ("*/*", "text/event-stream") * 3]
            self.wait(lambda: metric(owner, "ringside_app_connections") <= 2, "each worker has at most an idle connection to the app")
            self.assertEqual(self.turn(key, lambda request: in_turn(request, "POST", b"1").status).status, 202)
            for reader in readers:
                reader.expect(b"1")

    def test_streams_need_the_token_of_an_app(self):
        tokens, file, port = {role: role * 10 for role in ("app", "read")}, self.folder / "tokens", free_port()
        file.touch(0o600)
        file.write_text("".join(f"{role} {token}\n" for role, token in tokens.items()))
        self.a = self.add("a", "--api-token-file", file, "--listen-api", f"0.0.0.0:{port}")
        self.cluster.start()
        calls = [(method, path_of("k")) for method in ("PUT", "POST", "GET", "HEAD", "DELETE")] + [("GET", "/v1/streams")]
        for token, expected in ((None, [401] * 6), (tokens["read"], [403] * 6), (tokens["app"], [201, 204, 200, 200, 204, 200])):
            fields = {"Content-Type": TEXT, **({"Authorization": f"Bearer {token}"} if token else {})}
            self.assertEqual([fetch(port, path, method, fields, b"1" if method == "POST" else None).status for method, path in calls], expected)
        preflight = fetch(port, path_of("k"), "OPTIONS", {"Origin": "https://other.example"})
        self.assertEqual((preflight.status, preflight["Access-Control-Allow-Origin"]), (204, None))

    def test_a_stream_at_its_limit_refuses_appends_and_can_be_read_and_closed(self):
        self.start("a", "--state-stream-max", "1KiB", *PATIENT)
        key = self.key()
        self.assertEqual((outcome(stream(self.a, key, "PUT", b"x" * 1025)), self.content(key)), (FULL, MISSING))
        self.create(key, b"x" * 1023)
        reader, refusal = self.follow(key), stream(self.a, key, "POST", b"yy", **producer(0))
        self.assertEqual(outcome(refusal), FULL)
        self.assertIn("state.stream_max", refusal.json()["detail"])
        self.turn(key, lambda request: self.assertEqual([outcome(in_turn(request, "POST", b"z", **producer(seq))) for seq in (0, 1)], [ACCEPTED, FULL]))
        self.create(key, b"x" * 1024, name="next")
        self.close(key)
        self.assertEqual((reader.wait_end(), reader.data), ("ended", b"x" * 1023 + b"z"))
