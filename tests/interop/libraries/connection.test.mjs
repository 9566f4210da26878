// The HTTP client of the library for JavaScript, against a server that sends the bytes that a test gives it.
import assert from "node:assert/strict";
import {once} from "node:events";
import net from "node:net";
import test from "node:test";
import {request} from "./clone/lib/connection.js";

const EMPTY = "HTTP/1.1 204 No Content\r\n\r\n", CHUNKED = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

// Returns a function that makes a request. `respond` gets the socket of each one.
async function serve(context, respond) {
  const sockets = [], server = net.createServer((socket) => sockets.push(socket.on("data", () => respond(socket)).on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return Object.assign(() => request(`http://127.0.0.1:${server.address().port}`, "GET", "/", ""), {sockets});
}

test("interim responses, chunks and trailers are parsed however they are split", async (context) => {
  const get = await serve(context, async (socket) => {
    for (const byte of `HTTP/1.1 102 Processing\r\nA: b\r\n\r\n${CHUNKED}2;x=y\r\nab\r\nA\r\n0123456789\r\n0\r\nA: b\r\n\r\n`) {
      socket.setNoDelay().write(byte);
      await new Promise(setImmediate);
    }
  });
  for (let i = 0; i < 2; i++) assert.equal(String((await get()).body), "ab0123456789");
  assert.equal(get.sockets.length, 1);
});

test("a malformed response is an error, although the connection stays open", async (context) => {
  for (const response of [
    "HTTP/1.1 101 Switching Protocols\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: \r\n\r\n", `${CHUNKED}1z\r\na\r\n0\r\n\r\n`,
    `${CHUNKED}1\r\nab\r\n0\r\n\r\n`, "x".repeat(2 ** 20 + 1),
  ]) {
    await assert.rejects((await serve(context, (socket) => socket.write(response)))(), /the response/);
  }
});

test("a connection that the server has closed, or is about to, isn't reused", async (context) => {
  const responses = ["HTTP/1.1 204 No Content\r\nConnection: x, Close\r\n\r\n"], get = await serve(context, (socket) => socket.write(responses.pop() ?? EMPTY));
  await get();
  await get();
  await once(get.sockets[1].end(), "close");
  await get();
  assert.equal(get.sockets.length, 3);
});

test("at most 256 idle connections are kept", async (context) => {
  const get = await serve(context, (socket) => socket.write(EMPTY)), burst = () => Promise.all(Array.from({length: 260}, get));
  await burst();
  await burst();
  assert.ok(get.sockets.length >= 264);
});
