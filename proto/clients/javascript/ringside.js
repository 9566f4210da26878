// The state, messages, streams and sockets of a ringside key. ringside.d.ts documents each function, and README.md has examples.
"use strict";
const {readFile} = require("node:fs/promises");
const http = require("node:http");
const {text: textOf} = require("node:stream/consumers");
const {setTimeout: sleep} = require("node:timers/promises");

const STATE_BYTES = 4096, EFFECTS_BYTES = 32768; // what ringside accepts in the headers of a response
const START_MILLISECONDS = 10000;
const SEND_HEADERS = {
  name: "Ringside-Name", delay: "Ringside-Delay", every: "Ringside-Every", cron: "Ringside-Cron",
  timeout: "Ringside-Timeout", max_attempts: "Ringside-Max-Attempts", on_dead: "Ringside-On-Dead",
};
const STREAM_HEADERS = {ttl: "Stream-TTL", expires_at: "Stream-Expires-At", retention: "Ringside-Retention"};
const BEGIN = Symbol("begin"), FINISH = Symbol("finish"), END = Symbol("end");
// The global agent may use a proxy. This one also closes an idle connection before ringside does.
const agent = new http.Agent({keepAlive: true, timeout: 2000});

class RingsideError extends Error {
  constructor(status, code, detail) {
    super(`${status} ${code}: ${detail}`);
    // Express would respond with a property `status`, and a 4xx would store the failed turn.
    Object.assign(this, {name: new.target.name, apiStatus: status, code});
  }
}

class TurnAborted extends RingsideError {}

class Turn {
  ttl = "";
  alarm = "";
  effects = [];
  followed;
  streams = {};
  presence = {};
  #chain; // undefined in tests
  #stored;
  #attached;
  #sent; // the value, the attachment and their JSON when the head left, unless the turn has failed
  #hasLeft = false;
  #hasEnded = false;

  constructor(key, value, {sender = "", messageId = "", attempt = 0, socket = "", event = "", attachment, closeCode = 0} = {}) {
    Object.assign(this, {key, value, sender, messageId, attempt, socket, event, attachment, closeCode});
    Object.preventExtensions(this); // a misspelt field would store nothing
  }

  send(key, path, body, options) {
    this.#add(message(key, path, body, options));
  }

  cancel(name, {ifExists = true, ...options} = {}) {
    this.#add({cancel: name, if_exists: ifExists, ...members(options, {receiver: ""})});
  }

  append(stream, data, options) {
    if (entriesOf(data).length) this.#add({append: stream, json: data ?? null, ...members(options, STREAM_HEADERS)});
  }

  close(stream) {
    this.#add({close: stream});
  }

  follow(stream) {
    this.followed = stream;
  }

  broadcast(data, options) {
    this.#add({broadcast: true, ...frame(data), ...members(options, {except: ""})});
  }

  emit(socket, data) {
    this.#add({socket: socketId(socket), ...frame(data)});
  }

  disconnect(socket, code = 1000, reason = "") {
    this.#add({disconnect: socketId(socket), code, reason});
  }

  async sockets() {
    if (this.#chain === undefined) return {...this.presence};
    if (!this.key) return {}; // the call would list the sockets of all keys
    const found = {};
    for (let path = pathOf("sockets", this.key); path;) {
      const {sockets, next} = JSON.parse(await call("GET", path, this.#chain, {}));
      for (const {id, state} of sockets) found[id] = JSON.parse(state || "null");
      path = next;
    }
    return found;
  }

  async appendLive(stream, data, {key, ...options} = {}) {
    key ||= this.key;
    const effect = {append: stream, json: data ?? null, ...members(options, STREAM_HEADERS)};
    if (this.#chain === undefined) (this.streams[`${key}/${stream}`] ??= []).push(...copy(entriesOf(data)));
    else if (entriesOf(data).length) await apply(effect, key, this.#chain, {"Ringside-Live": "true"});
  }

  async read(stream, {key, last = 0} = {}) {
    key ||= this.key;
    if (this.#chain === undefined) return (this.streams[`${key}/${stream}`] ?? []).slice(-last);
    const query = last ? `?last=${last}` : "?offset=-1";
    return JSON.parse(await call("GET", pathOf("stream", key, stream) + query, this.#chain, {accepted: "no_stream"}) || "[]");
  }

  #add(effect) {
    if (this.#hasLeft) refuseChange();
    this.effects.push(copy(effect)); // the handler may change the data later
  }

  // `field` returns a header of the request.
  static async [BEGIN](field) {
    const turn = new Turn(decodeURIComponent(field("ringside-key") ?? ""), undefined, {
      sender: decodeURIComponent(field("ringside-sender") ?? ""),
      messageId: field("ringside-message-id") ?? "",
      attempt: Number(field("ringside-attempt") ?? 0),
      socket: field("ringside-socket") ?? "",
      event: field("ringside-socket-event") ?? "",
      attachment: JSON.parse(field("ringside-socket-state") || "null") ?? undefined,
      closeCode: Number(field("ringside-socket-code") ?? 0),
    });
    turn.#chain = field("ringside-call-chain") ?? "";
    let state = field("ringside-state");
    if (field("ringside-state-length")) state = await call("GET", pathOf("state", turn.key), turn.#chain, {accepted: "no_state"});
    turn.value = JSON.parse(state || "null") ?? undefined;
    turn.#stored = ascii(turn.value ?? null); // another writer's spelling of the same value is no change
    turn.#attached = ascii(turn.attachment ?? null);
    return turn;
  }

  // Makes the calls that must precede the response, and returns its headers.
  async [FINISH](status) {
    this.#hasLeft = true;
    for (const name of ["value", "ttl", "alarm", "followed", "attachment"]) {
      const last = this[name];
      const get = () => {
        if (this.#hasEnded) setImmediate(() => this[END]()); // a handler may go on after its response
        return last;
      };
      Object.defineProperty(this, name, {get, set: refuseChange});
    }
    if (status >= 500) return [];
    const state = ascii(this.value ?? null), isChanged = state !== this.#stored;
    if (!this.key && (isChanged || this.ttl || this.alarm || this.effects.length || this.followed !== undefined)) {
      throw new Error("the request has no Ringside-Key, so it cannot change a key");
    }
    const attached = ascii(this.attachment ?? null);
    this.#sent = {values: [this.value, this.attachment], json: `[${state},${attached}]`};
    const headers = [];
    if (attached !== this.#attached) {
      if (!["open", "message"].includes(this.event)) throw new Error("only the events open and message can change an attachment");
      headers.push(["Ringside-Socket-State", attached === "null" ? "" : attached]);
    }
    if (isChanged && state.length > STATE_BYTES) {
      await call("PUT", pathOf("state", this.key), this.#chain, {json: this.value, headers: {"Ringside-State-TTL": this.ttl}});
    } else {
      if (isChanged) headers.push(["Ringside-State", state === "null" ? "" : state]);
      if (this.ttl) headers.push(["Ringside-State-TTL", this.ttl]);
    }
    // ringside applies the header after the calls, so the header gets the last effects.
    let first = this.effects.length, size = 1;
    while (first && (size += ascii(this.effects[first - 1]).length + 1) <= EFFECTS_BYTES) first--;
    for (const effect of this.effects.slice(0, first)) await apply(effect, this.key, this.#chain);
    if (first < this.effects.length) headers.push(["Ringside-Effects", ascii(this.effects.slice(first))]);
    if (this.alarm) headers.push(["Ringside-Alarm", this.alarm]);
    if (this.followed !== undefined) headers.push(["Ringside-Stream", encodeURIComponent(this.followed) || "/"]);
    return headers;
  }

  // An assignment after the head throws, but only a comparison finds a change in place.
  [END]() {
    this.#hasEnded = true;
    try {
      if (!this.#sent || ascii(this.#sent.values) === this.#sent.json) return;
    } catch {
      // The value is no longer JSON, so it has changed.
    }
    this.#sent = undefined;
    console.error(`ringside: the key ${ascii(this.key)} has changed after the head of the response; the change is not stored`);
  }
}

async function send(key, path, body, options) {
  for (const deadline = Date.now() + START_MILLISECONDS; ; await sleep(100)) {
    try {
      return void await apply(message(key, path, body, options));
    } catch (error) {
      if (error.syscall !== "connect" && error.code !== "ECONNREFUSED" || Date.now() > deadline) throw error;
    }
  }
}

function fetchHandler(handler) {
  return async (request, ...rest) => {
    const turn = await Turn[BEGIN]((name) => request.headers.get(name));
    const response = await handler(request, turn, ...rest);
    const headers = [...response.headers, ...await turn[FINISH](response.status)]; // those of a redirect cannot be changed
    const body = response.body?.pipeThrough(new TransformStream({flush: () => turn[END]()}));
    if (!body) turn[END]();
    return new Response(body, {status: response.status, statusText: response.statusText, headers});
  };
}

function middleware() {
  return (request, response, next) => {
    if (request.turn) return next(); // an app and its router may both use the middleware
    attach(request, response).then(() => next(), next);
  };
}

function listener(handler) {
  return async (request, response) => {
    try {
      await handler(request, response, await attach(request, response));
    } catch (error) {
      if (!(error instanceof TurnAborted)) console.error(error);
      if (!response.headersSent) response.writeHead(500, {"Content-Length": 0}).end();
      else if (!response.writableEnded) response.destroy();
    }
  };
}

// node:http cannot await anything before a head. So the handler's output waits in a queue until the turn is finished.
async function attach(request, response) {
  const turn = request.turn = await Turn[BEGIN]((name) => request.headers[name]);
  const {writeHead, flushHeaders, write, end} = response;
  const queue = [];
  let phase = "holding";
  response.once("close", () => turn[END]());

  async function release(status) {
    Object.defineProperty(response, "headersSent", {value: true, configurable: true});
    try {
      const headers = await turn[FINISH](status).finally(() => delete response.headersSent);
      for (const [name, text] of headers) response.setHeader(name, text);
      phase = "passing";
      for (const [method, parts] of queue.splice(0)) method.apply(response, parts);
      if (!response.writableNeedDrain) response.emit("drain");
    } catch (error) {
      phase = "failed";
      console.error(error);
      if (response.headersSent) return response.destroy();
      for (const name of response.getHeaderNames()) response.removeHeader(name);
      writeHead.call(response, 500);
      end.call(response, error instanceof RingsideError ? error.code : "");
    }
  }

  for (const [name, method] of Object.entries({writeHead, flushHeaders, write, end})) {
    response[name] = (...parts) => {
      if (phase === "passing") return method.apply(response, parts);
      if (phase === "holding" && queue.push([method, parts]) === 1) release(name === "writeHead" ? parts[0] : response.statusCode);
      return name === "write" ? false : response;
    };
  }
  return turn;
}

function refuseChange() {
  throw new Error("the head of the response has left, so the turn cannot change");
}

const ascii = (value) => JSON.stringify(value).replace(/[^ -~]/g, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
const copy = (value) => JSON.parse(JSON.stringify(value));
const entriesOf = (data) => Array.isArray(data) ? data : [data];
const pathOf = (api, key, name) => `/v1/${api}/${encodeURIComponent(key)}${name ? "/" + encodeURIComponent(name) : ""}`;

// Turns options such as maxAttempts into members of an effect such as max_attempts.
function members(options, known) {
  return Object.fromEntries(Object.entries(options ?? {}).map(([name, option]) => {
    const member = name.replace(/[A-Z]/g, (letter) => "_" + letter.toLowerCase());
    if (!Object.hasOwn(known, member)) throw new TypeError(`unknown option: ${name}`);
    return [member, option || undefined];
  }));
}

function message(key, path, body, options) {
  if (!/^\/[!"$-~]*$/.test(path)) throw new TypeError(`the path ${path} must begin with / and be percent-encoded`);
  return {send: key, path, json: body ?? undefined, ...members(options, SEND_HEADERS)};
}

function frame(data) {
  if (data instanceof ArrayBuffer) data = new Uint8Array(data);
  if (ArrayBuffer.isView(data)) return {base64: Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString("base64")};
  return typeof data === "string" ? {text: data} : {json: data ?? null};
}

function socketId(socket) {
  if (!socket) throw new TypeError("the id of the socket is empty"); // a call of the API without an id would reach all sockets
  return socket;
}

// Makes the call of the API that equals an effect.
function apply(effect, key, chain, headers = {}) {
  for (const [member, name] of Object.entries({...SEND_HEADERS, ...STREAM_HEADERS})) headers[name] = effect[member];
  if ("send" in effect) return call("POST", pathOf("send", effect.send) + effect.path, chain, {json: effect.json, headers});
  if ("append" in effect) return call("POST", pathOf("stream", key, effect.append), chain, {json: effect.json, headers});
  const closing = {"Stream-Closed": "true", "Content-Type": "application/json"};
  if ("close" in effect) return call("POST", pathOf("stream", key, effect.close), chain, {headers: closing});
  if ("broadcast" in effect || "socket" in effect) {
    const path = pathOf("sockets", key, effect.socket) + (effect.except ? `?except=${encodeURIComponent(effect.except)}` : "");
    if ("json" in effect) return call("POST", path, chain, {json: effect.json});
    if ("text" in effect) return call("POST", path, chain, {body: Buffer.from(effect.text), headers: {"Content-Type": "text/plain"}});
    return call("POST", path, chain, {body: Buffer.from(effect.base64, "base64"), headers: {"Content-Type": "application/octet-stream"}});
  }
  if ("disconnect" in effect) {
    const query = `?code=${effect.code}` + (effect.reason ? `&reason=${encodeURIComponent(effect.reason)}` : "");
    return call("DELETE", pathOf("sockets", key, effect.disconnect) + query, chain, {});
  }
  const query = effect.receiver ? `?receiver=${encodeURIComponent(effect.receiver)}` : "";
  return call("DELETE", pathOf("messages", key, effect.cancel) + query, chain, {accepted: effect.if_exists ? "not_found" : undefined});
}

// The error `accepted` gives an empty text. ringside limits the time of each call.
async function call(method, path, chain, {json, body, headers, accepted}) {
  const {RINGSIDE_ADDR: address = "", RINGSIDE_API_TOKEN_FILE: tokens} = process.env;
  if (!/^(http|unix):\/\//.test(address)) throw new Error("RINGSIDE_ADDR must be http://HOST:PORT or unix://PATH");
  const socketPath = address.match(/^unix:\/\/(.*)/)?.[1];
  if (json !== undefined) body = Buffer.from(JSON.stringify(json));
  const token = tokens && (await readFile(tokens, "utf8")).match(/^(?:app[ \t]+)?([^#\s]\S*)\s*$/m)?.[1];
  const fields = Object.entries({"Ringside-Call-Chain": chain, "Ringside-Token": token, "Content-Type": body && "application/json", ...headers})
    .filter(([, text]) => text)
    .map(([name, text]) => [name, Buffer.from(String(text)).toString("latin1")]); // node:http writes one byte for each character
  const response = await new Promise((resolve, reject) => {
    const options = {method, path, socketPath, agent, headers: Object.fromEntries(fields)};
    http.request(socketPath ? "http://localhost" : address, options, resolve).on("error", reject).end(body);
  });
  const text = await textOf(response), code = response.headers["ringside-error"] ?? "";
  if (response.statusCode >= 300 && code !== accepted) {
    throw new (code === "turn_aborted" ? TurnAborted : RingsideError)(response.statusCode, code, text);
  }
  return code === accepted ? "" : text;
}

module.exports = {Turn, RingsideError, TurnAborted, send, middleware, listener, fetchHandler};
