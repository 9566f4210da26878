// What the vectors cannot say, because only the library for JavaScript has it.
import assert from "node:assert/strict";
import {once} from "node:events";
import {createServer} from "node:http";
import http2 from "node:http2";
import net from "node:net";
import {text} from "node:stream/consumers";
import test from "node:test";
import {setImmediate} from "node:timers/promises";
import {runInNewContext} from "node:vm";
import {Turn, fetchHandler, listener} from "ringside-sdk";

test("a misspelt field is refused", () => {
  assert.throws(() => Object.assign(new Turn("k"), {state: 1}), TypeError);
});

test("an ArrayBuffer and a view of its part are binary", () => {
  const turn = new Turn("k"), {buffer} = Uint8Array.of(1, 2, 3);
  turn.broadcast(buffer);
  turn.broadcast(new DataView(buffer, 1, 1));
  assert.deepEqual(turn.effects.map(({base64}) => base64), ["AQID", "Ag=="]);
});

test("a change after the end of the response is logged once", async (context) => {
  const {mock: log} = context.mock.method(console, "error", () => {});
  const turns = [];
  await fetchHandler((_, turn) => {
    turns.push(turn);
    return new Response();
  })(new Request("http://localhost", {headers: {"Ringside-Key": "k", "Ringside-State": "[]"}}));
  turns[0].value.push(1);
  turns[0].value.push(2);
  await setImmediate();
  assert.equal(log.callCount(), 1);
});

// Runs one turn, and returns the value that it stores.
async function store(state, change) {
  const headers = {"Ringside-Key": "k", "Ringside-Socket-Event": "message", "Ringside-State": state};
  const response = await fetchHandler((_, turn) => {
    change(turn);
    return new Response();
  })(new Request("http://localhost", {headers}));
  return response.headers.get("Ringside-State");
}

async function listen(context, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test("data that JSON would alter is refused, wherever it is put", async () => {
  const circle = {};
  circle.self = circle;
  const altered = [
    new Set([1]), new Map([["a", 1]]), new Date(), /a/, new Error("a"), new URL("http://a"), Buffer.from("a"), new class Cart {}, new Number(1),
    class extends Array {}.of(1), NaN, Infinity, 5n, [undefined], new Array(1), "a".match(/a/), () => {}, Symbol(), {[Symbol()]: 1},
    {toJSON: () => 1}, Promise.resolve(), circle,
  ];
  const uses = [
    (turn, data) => turn.value = data, (turn, data) => turn.attachment = data, (turn, data) => turn.send("b", "/", data),
    (turn, data) => turn.append("s", data), (turn, data) => turn.broadcast(data), (turn, data) => turn.emit("a", data, {event: "e"}),
  ];
  for (const each of altered) {
    for (const use of uses) await assert.rejects(store("", (turn) => use(turn, {at: [each]})), /at (json\.)?at\.0.* would not survive as JSON/);
    await assert.rejects(new Turn("k").appendLive("s", [each]), /would not survive as JSON/);
  }
  assert.throws(() => new Turn("k").broadcast("\ud83d"), /surrogate/);
});

test("any other data comes back as it was", async () => {
  const shared = {n: 1};
  const value = [2n ** 63n, -(2n ** 53n), 2 ** 53 - 1, 2 ** 60, 1e21, 5e-324, 0.1 + 0.2, -0, "12345678901234567890", '\\"1e999', "\ud83d",
                 shared, shared, JSON.parse('{"__proto__": 1}')];
  await store(await store("", (turn) => turn.value = value), (turn) => assert.deepEqual(turn.value, value));
  const plain = [{gone: undefined}, Object.create(null), runInNewContext("({a: []})")];
  assert.equal(await store("", (turn) => turn.value = plain), '[{},{},{"a":[]}]');
});

test("a number with too many digits calculates like the nearest double", async () => {
  assert.equal(await store("[0.50000000000000000001,0.10000000000000001]", ({value}) => value.push(value[0] * 2)), "[0.50000000000000000001,0.1,1]");
});

test("effects of the app's own header are kept", async (context) => {
  const url = await listen(context, createServer(listener((_, response, turn) => {
    turn.close("b");
    response.setHeader("Ringside-Effects", '[{"close":"a"}]').end();
  })));
  const response = await fetch(url, {headers: {"Ringside-Key": "k"}});
  assert.equal(response.headers.get("Ringside-Effects"), '[{"close":"a"}], [{"close":"b"}]');
});

test("a response of node:http2 waits for the turn's calls", async (context) => {
  context.mock.method(console, "error", () => {});
  const statuses = [202, 409];
  process.env.RINGSIDE_ADDR = await listen(context, createServer((_, response) => response.writeHead(statuses.shift(), {Connection: "close"}).end()));
  const client = http2.connect(await listen(context, http2.createServer(listener((_, response, turn) => {
    turn.value = "x".repeat(5000);
    response.write("a");
    response.end("b");
  }))));
  for (const expected of [[200, "ab"], [500, ""]]) {
    const stream = client.request({"ringside-key": "k"});
    assert.deepEqual([(await once(stream, "response"))[0][":status"], await text(stream)], expected);
  }
  client.close();
});

// Plays an API that writes each of `replies` byte by byte, and ends the connection where a reply has "|". Returns the accepted sockets.
async function playBytes(context, replies) {
  const sockets = [];
  process.env.RINGSIDE_ADDR = await listen(context, net.createServer({noDelay: true}, (socket) => {
    sockets.push(socket.on("error", () => {}).on("data", async () => {
      for (const character of replies.shift()) {
        if (character === "|") socket.end();
        else socket.write(character, "latin1");
        await setImmediate();
      }
    }));
  }));
  context.after(() => sockets.forEach((socket) => socket.destroy()));
  return sockets;
}

async function callKey(options) {
  let result;
  await fetchHandler(async (_, turn) => void (result = await turn.call("b", "/", undefined, options)))(new Request("http://localhost"));
  return result;
}

test("the API client reads every kind of response, however it is split, and reuses a connection when it can", async (context) => {
  const ok = "HTTP/1.1 200 OK\r\n", replies = [], sockets = await playBytes(context, replies);
  for (const [reply, expected, connections, method] of [
    [`${ok}content-LENGTH: 4\r\n\r\n"\xc3\xa9"`, "é", 1],
    [`${ok}Transfer-Encoding: chunked\r\n\r\na;x=y\r\n[1,\r\n\r\n222\r\n1\r\n]\r\n0\r\nTrailer: 1\r\n\r\n`, [1, 222], 1],
    ["HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n", undefined, 1],
    [`${ok}Content-Length: 9\r\n\r\n`, undefined, 1, "HEAD"],
    [`${ok}Connection: close\r\nContent-Length: 1\r\n\r\n1`, 1, 1],
    [`${ok}\r\n23|`, 23, 2],
    [`${ok}Content-Length: 0\r\n\r\n`, undefined, 3],
  ]) {
    replies.push(reply);
    assert.deepEqual([await callKey({method}), sockets.length], [expected, connections], reply);
  }
  await once(sockets[2].end(), "close"); // the client has to notice this while it's idle
  for (const [reply, error] of [
    [`${ok}Content-Length: 2\r\n\r\n1|`, {code: "ECONNRESET"}], [`${ok}Transfer-Encoding: chunked\r\n\r\n1\r\n1\r\n|`, {code: "ECONNRESET"}],
    [`${ok}Content-Length: many\r\n\r\n`, /malformed length/], ["SSH-2.0\r\n\r\n", /check that RINGSIDE_ADDR/],
  ]) {
    replies.push(reply);
    await assert.rejects(callKey(), error);
  }
  assert.equal(sockets.length, 7);
});

test("a call's options cannot smuggle in another header or request", async () => {
  for (const options of [{headers: {A: "1\r\nB: 2"}}, {headers: {"A: 1\r\nB": "2"}}, {headers: {"content-length": "0"}}, {idempotencyKey: "\n"}, {method: "GET /"}]) {
    await assert.rejects(callKey(options), TypeError);
  }
});

test("fetchHandler logs why a turn could not be stored", async (context) => {
  const {mock: log} = context.mock.method(console, "error", () => {});
  const handler = fetchHandler((_, turn) => {
    turn.value = new Set();
    return new Response();
  });
  await assert.rejects(handler(new Request("http://app/", {headers: {"Ringside-Key": "k"}})), /would not survive/);
  assert.deepEqual(log.calls.map((call) => call.arguments[0].name), ["TypeError"]);
});
