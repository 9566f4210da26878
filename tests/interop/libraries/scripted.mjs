// Apps that run the steps of proto/vectors/clients: scripted.mjs express|listener|fetch. A plain GET follows the stream `s`.
// TypeScript checks this file against the library's types.
import {createServer} from "node:http";
import {Readable} from "node:stream";
import {text} from "node:stream/consumers";
import {serve} from "@hono/node-server";
import compression from "compression";
import express from "express";
import {Turn, TurnAborted, fetchHandler, listener, middleware, send} from "ringside-sdk";

const camel = ({max_attempts, on_dead, ...rest}) => ({maxAttempts: max_attempts, onDead: on_dead, ...rest});
const frame = (data) => data?.hex === undefined ? data : Buffer.from(data.hex, "hex");

/** @param {Turn} turn */
async function run(turn, steps) {
  const results = [];
  const actions = {
    value: (value) => turn.value = value,
    ttl: (time) => turn.ttl = time,
    alarm: (time) => turn.alarm = time,
    push: (value) => turn.value.push(value),
    get: () => results.push({key: turn.key, sender: turn.sender, message_id: turn.messageId, attempt: turn.attempt, value: turn.value ?? null}),
    scheduled_at: () => results.push(turn.scheduledAt?.getTime() ?? null),
    fan_out: (count, body, options) => Array.from({length: count}, (_, number) => turn.send(`receiver:${number}`, "/run", body, options)),
    effects: () => results.push(turn.effects),
    send: (key, path, body, options) => turn.send(key, path, body, camel(options)),
    outside: (key, path, body, options) => send(key, path, body, camel(options)),
    cancel: (name, {if_exists, ...rest}) => turn.cancel(name, {ifExists: if_exists, ...rest}),
    append: (stream, data, {expires_at, ...rest}) => turn.append(stream, data, {expiresAt: expires_at, ...rest}),
    close: (stream) => turn.close(stream),
    follow: (stream) => turn.follow(stream),
    read: async (key, stream, last) => results.push(await turn.read(stream, {key, last})),
    live: (key, stream, data, options) => turn.appendLive(stream, data, {key, ...options})
      .catch((error) => error instanceof TurnAborted ? results.push("aborted") : Promise.reject(error)),
    event: () => results.push([turn.event, turn.socket, turn.attachment, turn.closeCode]),
    attachment: (value) => turn.attachment = value,
    push_attachment: (value) => turn.attachment.push(value),
    presence: (sockets) => turn.presence = sockets,
    broadcast: (data, options) => turn.broadcast(frame(data), options),
    emit: (socket, data) => turn.emit(socket, frame(data)),
    disconnect: (socket, code, reason) => turn.disconnect(socket, code, reason),
    emit_event: (socket, data, event) => turn.emit(socket, data, {event}),
    disconnect_all: (code, reason, options) => turn.disconnectAll(code, reason, options),
    socket_ttl: (time) => turn.socketTtl = time,
    forward: () => turn.send("b", "/", turn.value),
    forward_attachment: () => turn.broadcast(turn.attachment),
    keep_read: async () => turn.value = [await turn.read("s"), await turn.sockets()],
    sockets: async () => results.push(await turn.sockets()),
    fail: () => Promise.reject(new Error("the script fails")),
  };
  for (const [name, ...rest] of steps) await actions[name](...rest);
  return results;
}

// Returns the status, the first part of the body, and a function that makes the rest.
async function play(body, turn) {
  const {steps, late, offline, respond = 200} = body ? JSON.parse(body) : {steps: [turn.event ? ["event"] : ["follow", "s"]]};
  const results = await run(offline ? new Turn("t", [1]) : turn, steps);
  return [respond, late ? "head " : JSON.stringify(results), () => run(turn, late ?? []).then(() => "", () => "refused")];
}

const port = Number(process.env.PORT), hostname = "127.0.0.1";
if (process.argv[2] === "express") {
  // compression replaces the same methods of the response as the library.
  express().use(middleware(), compression({threshold: 0})).all("/run", async (request, response) => {
    const body = await text(request);
    const [status, first, rest] = await play(body, request.turn);
    if (first !== "head ") return response.status(status).send(first);
    response.status(status).type("text").write(first);
    Readable.from([await rest()]).pipe(response);
  }).listen(port, hostname);
} else if (process.argv[2] === "listener") {
  createServer(listener(async (request, response, turn) => {
    if (request.url === "/") return response.end();
    const [status, first, rest] = await play(await text(request), turn);
    response.writeHead(status, {"Content-Type": "text/plain"});
    Readable.from([first, await rest()]).pipe(response);
  })).listen(port, hostname);
} else {
  const fetch = fetchHandler(async (request, turn) => {
    if (request.url.endsWith("/")) return new Response();
    const [status, first, rest] = await play(await request.text(), turn);
    async function pull(controller) {
      controller.enqueue(Buffer.from(first + await rest()));
      controller.close();
    }
    return new Response(new ReadableStream({pull}, {highWaterMark: 0}), {status});
  });
  serve({fetch, port, hostname, overrideGlobalObjects: false});
}
