// The library for JavaScript against a real daemon, which test_libraries_javascript.py starts. This process is the daemon's app,
// so a test can pass a closure as a handler. The library reaches the API through a proxy that records calls and injects faults.
import assert from "node:assert/strict";
import {EventEmitter, once} from "node:events";
import http from "node:http";
import {text} from "node:stream/consumers";
import test, {after} from "node:test";
import {setTimeout as sleep} from "node:timers/promises";
import {RingsideError, TurnAborted, listener, send, setValueCacheBytes} from "ringside-sdk";
import {testItems} from "./items.mjs";

const {PORT, API, INGRESS} = process.env;
const handlers = [], calls = [], faults = [];
let keyCount = 0, connections = 0;

const app = http.createServer(listener(async (request, response, turn) => {
  const handler = handlers[request.url.match(/^\/run\/(\d+)/)?.[1]], body = await text(request);
  response.end(JSON.stringify(await handler?.(turn, {request, response, body})));
})).listen(PORT, "127.0.0.1");

const proxy = http.createServer((request, response) => {
  calls.push(`${request.method} ${request.url}`);
  const fault = faults.shift();
  if (fault?.executed === "no") return response.writeHead(fault.status, {"Ringside-Error": fault.code, "Ringside-Executed": "no", ...fault.headers}).end();
  const headers = {...request.headers, host: new URL(API).host};
  request.pipe(http.request(API, {path: request.url, method: request.method, headers}, (reply) => {
    if (!fault) return reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    reply.resume().on("end", () => fault === RESET ? response.destroy() : response.writeHead(503, {"Ringside-Error": fault.code, "Ringside-Executed": "maybe"}).end());
  }));
}).on("connection", () => connections++).listen(0, "127.0.0.1");
const RESET = {}, MOVED = {code: "key_moved"}, BUSY = {status: 429, code: "key_queue_full", executed: "no"};

await once(proxy, "listening");
process.env.RINGSIDE_ADDR = `http://127.0.0.1:${proxy.address().port}`;
after(() => [app, proxy].forEach((server) => server.close().closeAllConnections()));

const pathTo = (handler) => `/run/${handlers.push(handler) - 1}`;
const route = (key, handler) => fetch(`${API}/v1/route/${encodeURIComponent(key)}${pathTo(handler)}`, {method: "POST"});
const api = async (path) => (await fetch(API + path)).json();

async function until(condition) {
  while (!await condition()) await sleep(10); // the test that started this process limits its time
}

// The function returned resolves to the API calls that the handler's turn made.
function newKey(prefix = "k") {
  const key = `${prefix}${keyCount++}`;
  return Object.assign(async (handler) => {
    let failure;
    calls.length = 0;
    const response = await route(key, async (turn) => {
      try {
        await handler(turn);
      } catch (error) {
        failure = error;
      }
    });
    if (failure) throw failure;
    assert.equal(response.status, 200, await response.text());
    return [...calls];
  }, {key});
}

// Opens a socket for server-sent events, and returns a function that waits for a text and returns everything so far.
async function connect(context, key, onOpen) {
  const url = `${INGRESS}${pathTo((turn) => void (turn.event === "open" && onOpen(turn)))}?key=${key}`;
  const [response] = await once(http.get(url, {headers: {Accept: "text/event-stream"}}), "response");
  let seen = "";
  response.on("data", (chunk) => seen += chunk).on("error", () => {});
  context.after(() => response.destroy());
  return (wanted) => until(() => seen.includes(wanted)).then(() => seen);
}

await until(() => route("first", () => {}).then((response) => response.ok, () => false));

testItems(newKey);

test("text with control characters is still text", async () => {
  const inTurn = newKey(), changes = [{put: "a", text: "é\x1b"}, {put: "b", base64: "/w==", type: "text/plain"}];
  await fetch(`${API}/v1/items/texts`, {method: "POST", body: JSON.stringify(changes)});
  await inTurn(async (turn) => assert.deepEqual(await turn.itemsOf("texts").list(), [["a", "é\x1b"], ["b", Buffer.of(255)]]));
});

test("small changes need no call, large ones need one, and reads reuse a connection", async () => {
  const inTurn = newKey();
  assert.deepEqual(await inTurn((turn) => {
    turn.items.put("a", 1);
    turn.items.delete("b");
    return turn.send("b", "/", 1, {name: "é", delay: "90m", every: "1.5s", timeout: "500ms"});
  }), []);
  assert.deepEqual(await inTurn(({items}) => [..."bcd"].forEach((name) => items.put(name, "é".repeat(3000)))), [`POST /v1/items/${inTurn.key}`]);
  const before = connections;
  assert.equal((await inTurn(async ({items}) => {
    for (const name of "abcd") assert.ok(await items.get(name));
  })).length, 4);
  assert.ok(connections - before <= 1);
});

test("a turn that fails, or whose changes were lost on the way, stores no items", async (context) => {
  context.mock.method(console, "error", () => {});
  const inTurn = newKey();
  for (const fault of [undefined, BUSY]) {
    const response = await route(inTurn.key, async ({items}) => {
      items.put("a", 1);
      if (fault) faults.push(fault);
      await items.count().catch(() => {});
      items.put("b", 1);
      if (!fault) throw new Error("the handler fails");
    });
    assert.equal(response.status, 500);
    await inTurn(async ({items}) => assert.equal(await items.count(), 0));
  }
});

test("another key's value and items are read, including items that aren't JSON", async () => {
  const other = newKey("ж/ ");
  await other((turn) => {
    turn.value = {n: 2n ** 60n};
    turn.items.put("a", 1);
  });
  await fetch(`${API}/v1/items/${encodeURIComponent(other.key)}/t`, {method: "PUT", body: "plain"});
  await newKey()(async (turn) => {
    assert.deepEqual([await turn.get(other.key), await turn.get("nobody")], [{n: 2n ** 60n}, undefined]);
    assert.deepEqual(await turn.itemsOf(other.key).list(), [["a", 1], ["t", "plain"]]);
  });
});

test("a call returns the other key's JSON, or throws its error", () => newKey()(async (turn) => {
  const echo = pathTo((other, {request, body}) => [other.key, request.method, body, request.headers["x-user"] ?? null]);
  assert.deepEqual(await turn.call("ж/ ", echo, {n: 1}, {headers: {"X-User": "eve"}}), ["ж/ ", "POST", '{"n":1}', "eve"]);
  assert.deepEqual(await turn.call("b", echo, undefined, {method: "GET"}), ["b", "GET", "", null]);
  assert.equal(await turn.call("b", pathTo(() => {})), undefined);
  // Without the call chain, this would wait for the caller's own turn.
  assert.equal(await turn.call("b", pathTo((other) => other.call(turn.key, pathTo(() => 7)))), 7);
  const fails = pathTo((_, {response}) => (response.statusCode = 503, {left: 0}));
  calls.length = 0;
  await assert.rejects(turn.call("b", fails), {name: "RingsideError", apiStatus: 503, code: "", body: {left: 0}});
  assert.equal(calls.length, 1);
  await assert.rejects(turn.call("b", pathTo((_, {response}) => void response.write("ok"))), /succeeded, but its response isn't JSON/);
  await assert.rejects(turn.call("b", echo, 1, {timeout: "soon"}), (error) => error.code === "bad_request" && error.detail === error.body.detail && error.body.executed === "no");
}));

test("a call is retried only when that is safe", () => newKey()(async (turn) => {
  for (const [fault, options, isRetried, expectedRuns] of [
    [BUSY, {}, true, 1], [{...BUSY, status: 504, code: "deadlock"}, {}, false, 0], [MOVED, {}, false, 1], [RESET, {}, false, 1],
    [MOVED, {method: "GET"}, true, 2], [MOVED, {idempotencyKey: true}, true, 1], [RESET, {idempotencyKey: "order-7"}, true, 1],
    [RESET, {headers: {"Idempotency-Key": "order-8"}}, true, 1], [{...BUSY, headers: {"Retry-After": "60"}}, {}, false, 0],
  ]) {
    let runs = 0;
    faults.push(fault);
    const succeeded = await turn.call("b", pathTo(() => ++runs), undefined, options).then(() => true, () => false);
    assert.deepEqual([succeeded, runs], [isRetried, expectedRuns], JSON.stringify([fault, options]));
  }
}));

test("one turn sends 10,000 jobs in one call", async () => {
  const inTurn = newKey();
  const made = await inTurn((turn) => {
    for (let i = 0; i < 10000; i++) turn.send("b", "/", i, {delay: "1h"});
  });
  assert.equal(made.length, 1);
  const erased = await fetch(`${API}/v1/state/${inTurn.key}?erase=true`, {method: "POST"});
  assert.deepEqual(await erased.json(), {messages: 10000});
});

test("a handler can catch a mistyped option, and the turn goes on", async () => {
  const inTurn = newKey(), jobs = async () => (await api(`/v1/messages?key=${inTurn.key}`)).messages.map(({name}) => name).sort();
  await inTurn(async (turn) => {
    turn.value = "kept";
    turn.send(turn.key, "/", 1, {name: "before", delay: "1h"});
    for (const options of [{cron: "every monday"}, {cron: "0 2 * * * Mars/Olympus"}, {delay: "tomorrow"}, {delay: 30}, {every: "1ms"}, {timeout: "long"}, {name: "alarm"}]) {
      await assert.rejects(turn.send(turn.key, "/", 1, options), (error) => error instanceof RingsideError && error.apiStatus === 400);
    }
    await assert.rejects(turn.send(turn.key, "/", 1, {cron: "0\n"}), TypeError);
    for (const options of [{ttl: "a while"}, {expiresAt: "noon"}, {retention: "5"}]) await assert.rejects(turn.append("s", 1, options), {apiStatus: 400});
    await turn.append("s", 2, {expiresAt: "2100-01-01T00:00:00Z"});
    await turn.send(turn.key, "/", 1, {name: "yearly", cron: "0 2 1 1 * UTC"});
  });
  assert.deepEqual(await jobs(), ["before", "yearly"]);
  await inTurn(async (turn) => assert.deepEqual([turn.value, await turn.read("s")], ["kept", [2]]));

  // The last job with a name replaces the others, which shows the order of the effects. Nothing is awaited here.
  const plain = {delay: "1h"}, checked = {delay: "2100-01-01T00:00:00Z"};
  await inTurn((turn) => {
    for (const [name, first, second] of [["x", plain, checked], ["y", checked, plain]]) {
      turn.send(turn.key, "/first", 1, {name, ...first});
      turn.send(turn.key, "/second", 1, {name, ...second});
    }
  });
  assert.deepEqual((await api(`/v1/messages?key=${inTurn.key}`)).messages.filter(({name}) => name.length === 1).map(({path}) => path), ["/second", "/second"]);
});

test("a refusal that the handler hasn't seen fails the turn", async (context) => {
  context.mock.method(console, "error", () => {});
  const inTurn = newKey();
  for (const handler of [
    (turn) => void turn.send("b", "/", 1, {cron: "every monday"}),
    (turn) => { // the refusal is about the cancellation, so catching it at the send doesn't help
      turn.cancel("missing", {ifExists: false});
      return turn.send("b", "/", 1, {cron: "0 2 * * *"}).catch(() => {});
    },
  ]) {
    assert.equal((await route(inTurn.key, (turn) => handler(Object.assign(turn, {value: 1})))).status, 500);
    await inTurn((turn) => assert.equal(turn.value, undefined));
  }
});

test("an unchanged large value is fetched once", async () => {
  const inTurn = newKey(), large = ["x".repeat(500_000)], get = `GET /v1/state/${inTurn.key}`;
  const store = async () => {
    await inTurn((turn) => turn.value = large);
    assert.deepEqual(await inTurn(() => {}), [get]);
  };
  await store();
  for (let i = 0; i < 3; i++) assert.deepEqual(await inTurn((turn) => turn.broadcast("ann is typing")), []);
  assert.deepEqual(await inTurn((turn) => assert.equal(turn.value[0].length, 500_000)), []);
  assert.equal((await route(inTurn.key, (turn, {response}) => turn.value.push(response.statusCode = 500))).status, 500);
  assert.deepEqual(await inTurn((turn) => assert.equal(turn.value.length, 1)), []);
  await inTurn((turn) => turn.value.push(1));
  assert.deepEqual(await inTurn((turn) => assert.equal(turn.value[1], 1)), [get]);
  for (const value of ["small", undefined]) {
    await store();
    await inTurn((turn) => turn.value = value);
    await inTurn((turn) => assert.equal(turn.value, value));
  }
});

test("the cache of large values drops the least recently used", async (context) => {
  setValueCacheBytes(35_000);
  context.after(() => setValueCacheBytes(32 * 2 ** 20));
  const keys = Array.from({length: 4}, () => newKey()), body = JSON.stringify("x".repeat(10_000));
  for (const inTurn of keys) {
    await fetch(`${API}/v1/state/${inTurn.key}`, {method: "PUT", body});
    await inTurn(() => {});
    await keys[0](() => {});
  }
  const fetches = async (index) => (await keys[index](() => {})).length;
  assert.deepEqual([await fetches(0), await fetches(2), await fetches(1)], [0, 0, 1]);
});

test("a job's retry runs only the steps that weren't recorded", async (context) => {
  context.mock.method(console, "error", () => {});
  const runs = [], events = new EventEmitter(), ended = once(events, "end");
  await send("ж/ job", pathTo(async (turn) => {
    const paid = await turn.step("pay/é ?", () => {
      faults.push(MOVED); // hits the call that records the result
      return {id: 2n ** 60n, run: runs.push("pay")};
    });
    const nothing = await turn.step("..", () => void runs.push("mail"));
    await turn.step("ship", (key) => {
      runs.push(key);
      if (turn.attempt === 1) throw new Error("the carrier is down");
    });
    events.emit("end", paid, nothing);
  }));
  assert.deepEqual(await ended, [{id: 2n ** 60n, run: 1}, null]);
  assert.deepEqual(runs, ["pay", "mail", runs[2], runs[2]]);
  await newKey()((turn) => assert.rejects(turn.step("a", assert.fail), /only a job/));
});

test("live output reaches a room's sockets before the turn ends", async (context) => {
  const room = newKey();
  let socket;
  const waitFor = await connect(context, room.key, (turn) => socket = turn.socket);
  await newKey()(async (turn) => {
    await turn.broadcastLive("skipped", {key: room.key, except: socket});
    await turn.broadcastLive({token: 1}, {key: room.key});
    await turn.emitLive(socket, "private", {key: room.key, event: "note"});
    await turn.emitLive("0".repeat(32), "gone", {key: room.key});
    assert.match(await waitFor("private"), /^(?!.*skipped).*{"token":1}.*event: note\ndata: private/s);
  });
  await room(async (turn) => {
    turn.value = 1;
    turn.broadcast("committed");
    await turn.broadcastLive("own key");
    assert.doesNotMatch(await waitFor("own key"), /committed/);
  });
  await waitFor("committed");
});

test("live output stops when its job is cancelled", async () => {
  const owner = newKey(), events = new EventEmitter(), started = once(events, "start"), ended = once(events, "end");
  await owner((turn) => turn.send("model", pathTo(async (job) => {
    await job.broadcastLive("token", {key: owner.key});
    events.emit("start");
    await until(() => job.broadcastLive("token", {key: owner.key}).catch((error) => events.emit("end", error)));
  }), undefined, {name: "run"}));
  await started;
  await owner((turn) => turn.cancel("run"));
  assert.ok((await ended)[0] instanceof TurnAborted);
});

test("a request without a turn can read items and send live output, but has no effects", async () => {
  const inTurn = newKey();
  await inTurn(({items}) => items.put("a", 1));
  const response = await fetch(`${API}/v1/route/${inTurn.key}${pathTo(async (turn) => {
    assert.throws(() => turn.items.put("b", 1), /without a turn/);
    assert.throws(() => turn.send("b", "/", 1, {cron: "0 2 * * *"}), /without a turn/);
    await turn.broadcastLive("hello");
    return turn.items.list();
  })}`, {headers: {Accept: "text/event-stream"}});
  assert.deepEqual(await response.json(), [["a", 1]]);
});

test("a stream is paged backwards, and a socket follows it from where the app says", async (context) => {
  const room = newKey();
  let newest;
  await room(async (turn) => {
    assert.deepEqual((await turn.readPage("é/s", {last: 2})).entries, []);
    turn.append("é/s", ["m1", "m2", "m3"]);
  });
  await room(async (turn) => {
    newest = await turn.readPage("é/s", {last: 2});
    const older = await turn.readPage("é/s", {last: 2, before: newest.start});
    assert.deepEqual([newest.entries, older.entries, (await turn.readPage("é/s", {last: 2, before: older.start})).entries], [["m2", "m3"], ["m1"], []]);
  });
  const sockets = [];
  for (const options of [{offset: newest.start}, {last: 1}, {offset: newest.end}, {offset: "now"}]) {
    sockets.push(await connect(context, room.key, (turn) => turn.follow("é/s", options)));
  }
  await room((turn) => turn.append("é/s", "m4"));
  const seen = await Promise.all(sockets.map((waitFor) => waitFor('"m4"')));
  assert.deepEqual(seen.map((each) => each.match(/(?<=")m\d/g).join()), ["m2,m3,m4", "m3,m4", "m4", "m4"]);
});
