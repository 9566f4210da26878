// What the programs of this folder share. test_stream_libraries.py starts them, and a failed assertion ends them with an error.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

// The URLs of a member that owns no key, and so stays up.
export const { API, INGRESS } = process.env;
const WAIT_MS = 90_000;

// A model may cut an emoji in two.
export const TOKENS = [...Array.from({ length: 200 }, (_, number) => ` word${number}\n`), "\ud83d", "\ude00"];

/** Waits until `condition()` is true. Throws after WAIT_MS. */
export async function until(condition, what) {
  const deadline = Date.now() + WAIT_MS;
  while (!condition()) {
    assert(Date.now() < deadline, `waited in vain until ${what}`);
    await pause(10);
  }
}

/** Kills the ringside that owns the key. Resolves without waiting for the next owner. */
export async function killOwner(key) {
  const response = await fetch(`${process.env.KILLER}/${encodeURIComponent(key)}`, { method: "POST" });
  assert.equal(response.status, 204);
}

/** Plays the app of all hosts. `handle(request, body)` gets Node's request and the JSON of a POST, and returns a Response. */
export async function serveApp(handle) {
  const server = createServer(async (request, reply) => {
    const response = await handle(request, request.method === "POST" ? await json(request) : undefined);
    reply.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
  });
  await once(server.listen(process.env.APP_PORT, "127.0.0.1"), "listening");
}

/** The app's response that lets ringside serve a stream of the request's key. */
export function follow(name) {
  return new Response(null, { headers: { "Ringside-Stream": name } });
}

/** Yields TOKENS. In the middle it waits until `shown()` is the text so far, and then for `interrupt()`. */
export async function* tokens(shown, interrupt) {
  const half = TOKENS.slice(0, TOKENS.length / 2);
  yield* half;
  await until(() => shown() === half.join(""), "the user sees half of the answer");
  await interrupt();
  yield* TOKENS.slice(half.length);
}

/** Reads a response of the protocol's client until its stream is closed. Rejects, naming `who`, unless it had exactly these messages. */
export async function assertReads(response, expected, who) {
  const messages = [];
  for await (const message of response.jsonStream()) messages.push(message);
  assert.deepEqual({ [who]: messages }, { [who]: expected });
}
