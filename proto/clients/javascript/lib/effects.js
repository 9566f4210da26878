// Effects: how they are built, buffered until the response, and sent as API calls when they can't wait or don't fit.
"use strict";
const {setTimeout: sleep} = require("node:timers/promises");
const {RingsideError, call, neverConnected, pathOf} = require("./api.js");
const {bytesOf, checkPath, checkText} = require("./arguments.js");
const {escapeNonAscii, stringify} = require("./json.js");

const EFFECTS_BYTES = 32768; // what ringside accepts in the headers of a response
const POST_BYTES = 24 * 2 ** 20; // of effects or item changes in one call
// ringside's fixed limits, by the kind of effect.
const SOCKET_LIMIT = {what: "socket message", eachBytes: 2 ** 20, turnCount: Infinity, turnBytes: 8 * 2 ** 20};
const LIMITS = Object.entries({
  send: {what: "job", eachBytes: 256 * 2 ** 10, turnCount: 10000, turnBytes: 32 * 2 ** 20},
  append: {what: "stream append", eachBytes: 2 * 2 ** 20, turnCount: 1000, turnBytes: 8 * 2 ** 20},
  broadcast: SOCKET_LIMIT, socket: SOCKET_LIMIT,
});
const START_MILLISECONDS = 10000;
const SEND_HEADERS = {
  name: "Ringside-Name", delay: "Ringside-Delay", every: "Ringside-Every", cron: "Ringside-Cron",
  timeout: "Ringside-Timeout", max_attempts: "Ringside-Max-Attempts", on_dead: "Ringside-On-Dead", queue: "Ringside-Queue",
  deadline: "Ringside-Job-Deadline",
};
const STREAM_HEADERS = {ttl: "Stream-TTL", expires_at: "Stream-Expires-At", retention: "Ringside-Retention"};
// The options that often come from a user or a model, and the values of each that ringside is certain to accept.
const DURATION = /^([1-9]\d{2,6}ms|[1-9]\d{0,6}(\.\d{1,3})?[sm]|[1-9]\d{0,3}[hd])$/, NOTHING = /(?!)/;
const PLAINLY_VALID = Object.entries({
  name: /^(?!alarm$)([ -~]{1,256}|\P{Cc}{1,64})$/u, delay: DURATION, every: DURATION, timeout: DURATION, cron: NOTHING,
  queue: /^(?!ringside:)[!-)+-~]{1,128}$/, deadline: DURATION, ttl: DURATION, expires_at: NOTHING, retention: /^[1-9]\d{0,2}([KM]iB|[smhd])$/,
});
const DONE = Promise.resolve(), ignore = () => {};

// A promise that knows whether anything waits for it. If nothing does, its failure has to fail the turn instead.
class Outcome extends Promise {
  static [Symbol.species] = Promise;
  isObserved = false;

  then(...callbacks) {
    this.isObserved = true;
    return super.then(...callbacks);
  }
}

// The effects of one turn. Item changes are kept apart, because their order relative to the others makes no difference.
class Effects {
  buffered = [];
  #itemChanges = []; // as JSON text
  #key; // undefined while there's no turn that a call could join
  #chain;
  #sending; // the API calls in flight, which run one after another. It stays rejected if a change may have been lost
  #refusals = [];
  #usage; // by limit: the number of effects, and the bytes of their data

  connect(key, chain) {
    this.#key = key;
    this.#chain = chain;
  }

  // ringside checks a header's effects only after the handler has returned. So an effect with doubtful options is sent as a call
  // instead, and the promise rejects if ringside refuses it. Earlier effects are sent first, because the header is applied last.
  add(effect) {
    const refund = this.#charge(effect);
    if (this.#key === undefined || PLAINLY_VALID.every(([option, valid]) => effect[option] === undefined || valid.test(effect[option]))) {
      this.buffered.push(effect);
      return DONE;
    }
    if (this.buffered.length) this.#enqueue(this.#post("/v1/effects", this.buffered.splice(0).map(stringify)));
    const applied = (this.#sending ?? DONE).then(() => apply(effect, this.#key, this.#chain));
    const outcome = new Outcome((resolve, reject) => applied.then(resolve, reject));
    Promise.prototype.then.call(outcome, undefined, ignore); // an unhandled rejection would end the process
    this.#enqueue(() => applied.catch((error) => {
      const changedNothing = error instanceof RingsideError ? error.apiStatus < 500 : error instanceof TypeError; // it was never sent
      if (!changedNothing) throw error;
      refund();
      this.#refusals.push({outcome, error});
    }));
    return outcome;
  }

  addItemChange(text) {
    this.#itemChanges.push(text);
  }

  // Returns a promise if a read has to wait for changes to reach ringside.
  flushItems() {
    if (this.#itemChanges.length) this.#enqueue(this.#post(pathOf("items", this.#key), this.#itemChanges.splice(0)));
    return this.#sending;
  }

  // Returns the text for Ringside-Effects, which may be empty, and the API calls that must succeed before the response is sent.
  finish() {
    const calls = this.#sending || this.#refusals.length ? [() => this.#confirm()] : [];
    const inHeader = [];
    let room = EFFECTS_BYTES - 1;
    // Item changes are taken out, because a read after the response must not send them again.
    for (const [texts, isItems] of [[this.buffered.map(stringify), false], [this.#itemChanges.splice(0), true]]) {
      if (!texts.length) continue;
      const fits = texts.reduce((size, text) => size + text.length + 1, 0) <= room, text = fits && escapeNonAscii(texts.join());
      if (fits && text.length < room) {
        inHeader.push(text);
        room -= text.length + 1;
      } else {
        calls.push(this.#post(isItems ? pathOf("items", this.#key) : "/v1/effects", texts));
      }
    }
    return {header: inHeader.length ? `[${inHeader.join()}]` : "", calls};
  }

  // Counts an effect towards the turn's limits, or throws if ringside is sure to refuse it. Returns a function that undoes that.
  #charge(effect) {
    const {limit, bytes} = checkSize(effect);
    if (!limit) return ignore;
    if (!(this.#usage ??= new Map()).has(limit)) this.#usage.set(limit, {count: 0, bytes: 0});
    const used = this.#usage.get(limit);
    if (used.count >= limit.turnCount) throw new RangeError(`a turn can have at most ${used.count} ${limit.what}s; leave the rest to a later turn`);
    if (used.bytes + bytes > limit.turnBytes) {
      throw new RangeError(`a turn's ${limit.what}s can have at most ${limit.turnBytes} bytes in total; leave the rest to a later turn`);
    }
    used.count++;
    used.bytes += bytes;
    return () => {
      used.count--;
      used.bytes -= bytes;
    };
  }

  // Returns a function that posts these JSON texts as an array, or as several if they are too large for one call.
  #post(path, texts) {
    const batches = [];
    let room = 0;
    for (const text of texts) {
      const size = Buffer.byteLength(text) + 1;
      if (size > room) {
        batches.push([]);
        room = POST_BYTES - 1;
      }
      batches.at(-1).push(text);
      room -= size;
    }
    return async () => {
      for (const batch of batches) await call("POST", path, this.#chain, {body: Buffer.from(`[${batch.join()}]`)});
    };
  }

  #enqueue(task) {
    const sending = this.#sending = (this.#sending ?? DONE).then(task);
    sending.then(() => {
      if (this.#sending === sending) this.#sending = undefined;
    }, ignore);
  }

  async #confirm() {
    await this.#sending;
    const unseen = this.#refusals.find(({outcome}) => !outcome.isObserved);
    if (unseen) throw unseen.error;
  }
}

// Returns the limit that applies to an effect, if any, and the size of its data. Throws if that is too large.
function checkSize(effect) {
  const limit = LIMITS.find(([kind]) => kind in effect)?.[1];
  const bytes = "base64" in effect ? Buffer.byteLength(effect.base64, "base64")
    : Buffer.byteLength(effect.json === undefined ? effect.text ?? "" : stringify(effect.json));
  if (limit && bytes > limit.eachBytes) {
    throw new RangeError(`a ${limit.what} has ${bytes} bytes, but the limit is ${limit.eachBytes}; split it, or store the data in items`);
  }
  return {limit, bytes};
}

async function send(key, path, body, options) {
  for (const deadline = Date.now() + START_MILLISECONDS; ; await sleep(100)) {
    try {
      return void await apply(message(key, path, body, options));
    } catch (error) {
      if (!neverConnected(error) || Date.now() > deadline) throw error;
    }
  }
}

// Turns options such as maxAttempts into members of an effect such as max_attempts.
function members(options, known) {
  return Object.fromEntries(Object.entries(options ?? {}).map(([name, option]) => {
    const member = name.replace(/[A-Z]/g, (letter) => "_" + letter.toLowerCase());
    if (!Object.hasOwn(known, member)) throw new TypeError(`unknown option: ${name}`);
    return [member, option === "" ? undefined : option ?? undefined];
  }));
}

function message(key, path, body, options) {
  checkPath(path);
  return {send: key, path, json: body ?? undefined, ...members(options, SEND_HEADERS)};
}

function frame(data, event) {
  if (typeof data === "string") checkText(data, "the text");
  if (event) {
    if (/[\r\n]/.test(event)) throw new TypeError("an event name cannot contain a line break");
    const lines = (typeof data === "string" ? data : stringify(data ?? null)).split(/\r\n|\r|\n/);
    return {text: `event: ${event}\n${lines.map((line) => `data: ${line}\n`).join("")}\n`, type: "text/event-stream"};
  }
  const bytes = bytesOf(data);
  if (bytes) return {base64: bytes.toString("base64")};
  return typeof data === "string" ? {text: data} : {json: data ?? null};
}

function socketId(socket) {
  if (!socket || typeof socket !== "string") throw new TypeError("the socket id is missing"); // a call of the API without an id would reach all sockets
  return socket;
}

function closing(code, reason) {
  if (!Number.isInteger(code) || ![[1000, 1003], [1007, 1014], [3000, 4999]].some(([least, most]) => code >= least && code <= most)) {
    throw new RangeError(`the close code must be 1000 to 1003, 1007 to 1014, or 3000 to 4999, not ${code}`);
  }
  checkText(reason, "the reason", 123);
  return {code, reason};
}

// Makes the API call that is equivalent to a job, an append or a socket message. `options` are those of `call`.
function apply(effect, key, chain, options = {}) {
  const request = (method, path, more) => call(method, path, chain, {...options, ...more, headers: {...options.headers, ...more?.headers}});
  const headersOf = (names) => Object.fromEntries(Object.entries(names).map(([member, name]) => [name, effect[member]]));
  if ("send" in effect) return request("POST", pathOf("send", effect.send) + effect.path, {json: effect.json, headers: headersOf(SEND_HEADERS)});
  if ("append" in effect) return request("POST", pathOf("stream", key, effect.append), {json: effect.json, headers: headersOf(STREAM_HEADERS)});
  const path = pathOf("sockets", key, effect.socket) + (effect.except ? `?except=${encodeURIComponent(effect.except)}` : "");
  if ("json" in effect) return request("POST", path, {json: effect.json});
  if ("text" in effect) return request("POST", path, {body: Buffer.from(effect.text), headers: {"Content-Type": effect.type ?? "text/plain"}});
  return request("POST", path, {body: Buffer.from(effect.base64, "base64"), headers: {"Content-Type": "application/octet-stream"}});
}

module.exports = {Effects, STREAM_HEADERS, apply, checkSize, closing, frame, members, message, send, socketId};
