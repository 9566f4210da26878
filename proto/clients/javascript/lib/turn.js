// The object through which a handler reads and changes its key. ringside.d.ts documents each member.
"use strict";
const {AsyncLocalStorage} = require("node:async_hooks");
const {createHash, randomUUID} = require("node:crypto");
const {validateHeaderValue} = require("node:http");
const {call, checkHeaders, pathOf} = require("./api.js");
const {checkCount, checkName, checkOptions, checkPath, quote} = require("./arguments.js");
const {Effects, STREAM_HEADERS, apply, checkSize, closing, frame, members, message, socketId} = require("./effects.js");
const {ApiStore, Items, MemoryStore, ReadonlyItems} = require("./items.js");
const {ascii, copy, parse, stringify} = require("./json.js");
const {checkAlarm, checkTtl} = require("./times.js");
const {cachedValue, fetchValue} = require("./values.js");

const STATE_BYTES = 4096; // what ringside accepts in the header of a response
const STEP_NAME_BYTES = 256, STEP_RESULT_BYTES = 2 ** 20;
const FIELD_CHECKS = {ttl: checkTtl, alarm: checkAlarm, socketTtl: checkTtl};
const BEGIN = Symbol("begin"), FINISH = Symbol("finish"), END = Symbol("end"), VERIFY = Symbol("verify"), IS_MUTABLE = Symbol("is mutable");

// Per async context rather than per turn, because a handler may change its turn while a step that it hasn't awaited yet is running.
const enclosingStep = new AsyncLocalStorage(), runningSteps = new Set();

async function runAsStep(step, run) {
  runningSteps.add(step);
  try {
    return await enclosingStep.run(step, run);
  } finally {
    runningSteps.delete(step);
    if (!runningSteps.size) enclosingStep.disable(); // tracking contexts slows down every promise in the process
  }
}

class Turn {
  // Unit tests use these in place of ringside.
  streams = {};
  presence = {};
  otherValues = {};
  otherItems = {};
  onCall;
  liveEffects = [];
  steps;

  #fields = {value: undefined, ttl: "", alarm: "", followed: undefined, followedFrom: undefined, attachment: undefined, socketTtl: ""};
  #chain; // undefined in tests
  #lacksTurn = false;
  #effects = new Effects();
  #items;
  #stepNames;
  #unparsed; // the JSON of a large value that the handler hasn't used yet
  #isFromCache = false;
  #stored; // the JSON of the value as ringside has it, or will once it has the response
  #attached; // the same for the attachment
  #willCommit = false;
  #hasLeft = false;
  #hasEnded = false;
  #hasLogged = false;

  static {
    for (const name of ["value", "ttl", "alarm", "followed", "followedFrom", "attachment", "socketTtl"]) {
      Object.defineProperty(this.prototype, name, {
        get() {
          if (name === "value") this.#parseValue();
          if (this.#hasEnded) setImmediate(() => this[END]()); // a handler may go on after its response
          return this.#fields[name];
        },
        set(value) {
          this.#checkChange();
          if (name === "value") this.#parseValue();
          this.#fields[name] = FIELD_CHECKS[name] ? FIELD_CHECKS[name](value, name) : value;
        },
      });
    }
  }

  constructor(key, value, {sender = "", messageId = "", attempt = 0, scheduledAt, socket = "", event = "", attachment, closeCode = 0, items, steps} = {}) {
    Object.assign(this, {key, sender, messageId, attempt, scheduledAt, socket, event, closeCode});
    Object.assign(this.#fields, {value, attachment});
    this.steps = {...steps};
    if (items) this.#items = this.#itemsInMemory(items);
    Object.preventExtensions(this); // a misspelt field would store nothing
  }

  get effects() {
    return this.#effects.buffered;
  }

  get items() {
    if (this.#chain === undefined) return this.#items ??= this.#itemsInMemory();
    return this.#items ??= new Items(this.key, new ApiStore(this.key, this.#chain, () => this.#effects.flushItems()), (effect) => {
      this.#checkEffect();
      this.#effects.addItemChange(effect);
    });
  }

  itemsOf(key) {
    checkName(key, "the key");
    const {items} = this;
    if (key === this.key) return Object.fromEntries(["get", "getMany", "list", "names", "count"].map((name) => [name, items[name].bind(items)]));
    return new ReadonlyItems(this.#chain === undefined ? new MemoryStore(own(this.otherItems, key)) : new ApiStore(key, this.#chain));
  }

  async get(key) {
    checkName(key, "the key");
    if (key === this.key) return this.value;
    if (this.#chain === undefined) return copy(own(this.otherValues, key) ?? null) ?? undefined;
    return parseState((await call("GET", pathOf("state", key), this.#chain, {accepted: "no_state", retries: true})).text);
  }

  async call(key, path, body, options) {
    checkName(key, "the key");
    checkPath(path);
    const {method: given = "POST", headers, timeout, idempotencyKey} = checkOptions(options, ["method", "headers", "timeout", "idempotencyKey"]);
    const method = given.toUpperCase(), isRead = method === "GET" || method === "HEAD";
    if (!/^[A-Z]+$/.test(method)) throw new TypeError(`${quote(given)} is not an HTTP method`);
    if (isRead && body !== undefined) throw new TypeError(`a ${method} request cannot have a body; pass undefined`);
    if (idempotencyKey === "") throw new TypeError("idempotencyKey cannot be empty; pass true to generate one");
    const fields = {"ringside-timeout": timeout, "idempotency-key": idempotencyKey === true ? randomUUID() : idempotencyKey || undefined, ...checkHeaders(headers)};
    if (this.#chain === undefined) {
      if (!this.onCall) throw new Error(`the handler calls ${path} of the key ${quote(key)}; set turn.onCall to a function that responds`);
      return copyIfDefined(await this.onCall(key, path, copyIfDefined(body), {...options, method}));
    }
    const {text} = await call(method, pathOf("route", key) + path, this.#chain, {
      json: body, headers: fields, retries: true, isIdempotent: isRead || !!fields["idempotency-key"],
    });
    try {
      return text ? parse(text) : undefined;
    } catch (cause) {
      throw new SyntaxError(`${method} ${path} of the key ${quote(key)} succeeded, but its response isn't JSON: ${quote(text)}`, {cause});
    }
  }

  async step(name, run) {
    if (!this.messageId) {
      throw new Error("only a job has steps; send a job with turn.send, and run the steps in its handler (in a test, give the Turn a messageId)");
    }
    checkName(name, "a step's name", STEP_NAME_BYTES);
    if ((this.#stepNames ??= new Set()).has(name)) {
      throw new Error(`the step ${quote(name)} was already used in this attempt; give each step its own name, such as "${name}-2"`);
    }
    this.#stepNames.add(name);
    try {
      return await this.#runStep(name, run);
    } catch (error) {
      this.#stepNames.delete(name); // so that the handler can retry it
      throw error;
    }
  }

  async #runStep(name, run) {
    const path = `${pathOf("steps", this.key, this.messageId)}/${encodeURIComponent(name)}`;
    if (this.#chain !== undefined) {
      const {text} = await call("GET", path, this.#chain, {accepted: "not_found", retries: true});
      if (text) return parse(text);
    } else if (Object.hasOwn(this.steps, name)) {
      return copy(this.steps[name]);
    }
    const idempotencyKey = createHash("sha256").update(`${this.messageId}/${name}`).digest("hex");
    const text = stringify(await runAsStep({turn: this, name}, () => run(idempotencyKey)) ?? null), body = Buffer.from(text);
    if (body.length > STEP_RESULT_BYTES) {
      throw new RangeError(`the result of the step ${quote(name)} has ${body.length} bytes, but the limit is 1 MiB; store it elsewhere and return a reference`);
    }
    if (this.#chain === undefined) this.steps = {...this.steps, [name]: parse(text)};
    else await call("PUT", path, this.#chain, {body, retries: true, isIdempotent: true});
    return parse(text);
  }

  send(key, path, body, options) {
    return this.#add(message(key, path, body, options));
  }

  cancel(name, {ifExists = true, ...options} = {}) {
    this.#add({cancel: name, if_exists: ifExists, ...members(options, {receiver: ""})});
  }

  append(stream, data, options) {
    return entriesOf(data).length ? this.#add({append: stream, json: data ?? null, ...members(options, STREAM_HEADERS)}) : Promise.resolve();
  }

  close(stream) {
    this.#add({close: stream});
  }

  follow(stream, options) {
    const {offset, last} = checkOptions(options, ["offset", "last"]);
    if (offset !== undefined && last !== undefined) throw new TypeError("follow takes either offset or last, not both");
    if (offset !== undefined && !isOffset(offset)) {
      throw new TypeError(`the offset ${quote(String(offset))} must be "now", "-1" or an offset that ringside returned`);
    }
    if (last !== undefined) checkCount(last, "last", 0);
    this.followed = stream;
    this.followedFrom = last === 0 ? {offset: "now"} : offset !== undefined ? {offset} : last && {last};
  }

  broadcast(data, options) {
    this.#add(broadcastEffect(data, options));
  }

  emit(socket, data, options) {
    this.#add(emitEffect(socket, data, options));
  }

  async broadcastLive(data, {key, ...options} = {}) {
    await this.#sendLive(key, broadcastEffect(data, options));
  }

  async emitLive(socket, data, {key, ...options} = {}) {
    await this.#sendLive(key, emitEffect(socket, data, options));
  }

  disconnect(socket, code = 1000, reason = "") {
    this.#add({disconnect: socketId(socket), ...closing(code, reason)});
  }

  disconnectAll(code = 1000, reason = "", options = {}) {
    this.#add({disconnect: true, ...closing(code, reason), ...members(options, {except: ""})});
  }

  async sockets() {
    if (this.#chain === undefined) return {...this.presence};
    if (!this.key) return {}; // the call would list the sockets of all keys
    const found = {};
    for (let path = pathOf("sockets", this.key); path;) {
      const {sockets, next} = JSON.parse((await call("GET", path, this.#chain, {retries: true})).text);
      for (const {id, state} of sockets) found[id] = parse(state || "null");
      path = next;
    }
    return found;
  }

  async appendLive(stream, data, {key, ...options} = {}) {
    key ||= this.key;
    const effect = {append: stream, json: data ?? null, ...members(options, STREAM_HEADERS)};
    checkSize(effect);
    if (this.#chain === undefined) (this.streams[`${key}/${stream}`] ??= []).push(...copy(entriesOf(data)));
    else if (entriesOf(data).length) await apply(effect, key, this.#chain, {headers: {"Ringside-Live": "true"}});
  }

  async read(stream, options) {
    const {key, last = 0} = checkOptions(options, ["key", "last"]);
    return (await this.#readStream(key || this.key, stream, last)).entries;
  }

  async readPage(stream, options) {
    const {key, last, before} = checkOptions(options, ["key", "last", "before"]);
    checkCount(last, "last");
    return this.#readStream(key || this.key, stream, last, before);
  }

  async #readStream(key, stream, last, before) {
    if (this.#chain === undefined) { // an offset is an index here
      const older = (this.streams[`${key}/${stream}`] ?? []).slice(0, before ? Math.max(Number(before), 0) : undefined), entries = older.slice(-last);
      return {entries, start: String(older.length - entries.length), end: String(older.length)};
    }
    const query = last ? `?last=${last}${before ? `&before=${encodeURIComponent(before)}` : ""}` : "?offset=-1";
    const {text, headers} = await call("GET", pathOf("stream", key, stream) + query, this.#chain, {accepted: "no_stream", retries: true});
    return {entries: parse(text || "[]"), start: headers.get("stream-start-offset") ?? "-1", end: headers.get("stream-next-offset") ?? "-1"};
  }

  async #sendLive(key, effect) {
    key ||= this.key;
    if (!key) throw new Error("the request has no Ringside-Key, so pass the key of the sockets as the option `key`");
    checkSize(effect);
    if (this.#chain === undefined) return void this.liveEffects.push({key, ...copy(effect)});
    const chain = this.key && !this.#lacksTurn ? this.#chain : ""; // lets ringside refuse the output of a turn that has ended
    await apply(effect, key, chain, {headers: {"Ringside-Live": chain && "true"}, accepted: effect.socket && "not_found", retries: true});
  }

  #itemsInMemory(items) {
    const store = new MemoryStore(items);
    return new Items(this.key, store, (effect) => {
      this.#checkEffect();
      store.apply(effect);
    });
  }

  #add(effect) {
    this.#checkEffect();
    return this.#effects.add(copy(effect)); // the handler may change the data later
  }

  // Without a turn, an effect that went through the API would be committed at once, even if the handler then failed.
  #checkEffect() {
    this.#checkChange();
    if (this.#lacksTurn) throw new Error("this request runs without a turn, so it cannot have effects or change items; use turn.call, or send outside the turn");
  }

  #checkChange() {
    if (this.#hasLeft) throw new Error("the response headers have been sent, so the turn can no longer be changed");
    const step = enclosingStep.getStore();
    if (runningSteps.has(step) && step.turn === this) {
      throw new Error(`the turn cannot be changed inside the step ${quote(step.name)}, because a retry skips the step and would lose the change; ` +
                      "return the data from the step, and make the change afterwards");
    }
  }

  // `field` returns a header of the request. The result is a promise only if the value has to be fetched.
  static [BEGIN](field) {
    const scheduledAt = field("ringside-scheduled-at");
    const turn = new Turn(decodeURIComponent(field("ringside-key") ?? ""), undefined, {
      sender: decodeURIComponent(field("ringside-sender") ?? ""),
      messageId: field("ringside-message-id") ?? "",
      attempt: Number(field("ringside-attempt") ?? 0),
      scheduledAt: scheduledAt ? new Date(scheduledAt) : undefined,
      socket: field("ringside-socket") ?? "",
      event: field("ringside-socket-event") ?? "",
      attachment: parseState(field("ringside-socket-state")),
      closeCode: Number(field("ringside-socket-code") ?? 0),
    });
    turn.#chain = field("ringside-call-chain") ?? "";
    turn.#lacksTurn = field("ringside-turn") === "none";
    if (turn.key) turn.#effects.connect(turn.key, turn.#chain);
    turn.#attached = ascii(turn.attachment ?? null);
    if (!field("ringside-state-length")) return turn.#load(field("ringside-state"));
    // `value` is a property, so the fetch can't wait until the handler uses it. Only the parsing can.
    turn.#unparsed = cachedValue(turn.key, field("ringside-state-version"));
    turn.#isFromCache = turn.#unparsed !== undefined;
    return turn.#isFromCache ? turn : fetchValue(turn.key, turn.#chain).then((bytes) => {
      turn.#unparsed = bytes;
      return turn;
    });
  }

  #load(state) {
    const value = this.#fields.value = parseState(state);
    this.#stored = ascii(value ?? null); // another writer's spelling of the same value is no change
    return this;
  }

  #parseValue() {
    if (!this.#unparsed) return;
    this.#load(this.#unparsed.toString());
    this.#unparsed = undefined;
  }

  // Freezes the turn. Returns the headers for the response, and the API calls that must succeed before it is sent.
  [FINISH](status) {
    this.#hasLeft = true;
    if (status >= 500) return {headers: [], calls: []};
    const {value, ttl, alarm, followed, followedFrom, attachment, socketTtl} = this.#fields;
    const state = ascii(value ?? null), isChanged = !this.#unparsed && state !== this.#stored;
    const {header, calls} = this.#effects.finish(), headers = header ? [["Ringside-Effects", header]] : [];
    if (!this.key && (isChanged || ttl || alarm || header || calls.length || followed !== undefined)) {
      throw new Error("the request has no Ringside-Key, so it cannot change a key");
    }
    const attached = ascii(attachment ?? null);
    if ((attached !== this.#attached || socketTtl) && !["open", "message"].includes(this.event)) {
      throw new Error("a socket's attachment and TTL can only be changed in an open or message event");
    }
    if (attached !== this.#attached) headers.push(["Ringside-Socket-State", attached === "null" ? "" : attached]);
    if (socketTtl) headers.push(["Ringside-Socket-TTL", socketTtl]);
    // ringside doesn't let a header replace a large value that this turn hasn't fetched.
    if (isChanged && (state.length > STATE_BYTES || this.#isFromCache)) {
      const path = pathOf("state", this.key), put = state !== "null" && {body: Buffer.from(stringify(value)), headers: {"Ringside-State-TTL": ttl}};
      calls.unshift(() => put ? call("PUT", path, this.#chain, put) : call("DELETE", path, this.#chain));
    } else {
      if (isChanged) headers.push(["Ringside-State", state === "null" ? "" : state]);
      if (ttl) headers.push(["Ringside-State-TTL", ttl]);
    }
    if (alarm) headers.push(["Ringside-Alarm", alarm]);
    if (followed !== undefined) {
      const position = Object.entries(followedFrom ?? {}).map(([name, text]) => `; ${name}=${text}`).join("");
      headers.push(["Ringside-Stream", (encodeURIComponent(followed) || "/") + position]);
    }
    for (const [name, text] of headers) validateHeaderValue(name, text);
    this.#stored = state;
    this.#attached = attached;
    this.#willCommit = true;
    return {headers, calls};
  }

  // An assignment after the head throws, but only a comparison finds a change in place.
  #hasLateChange() {
    try {
      const {value = null, attachment = null} = this.#fields;
      return this.#willCommit && (ascii(value) !== this.#stored || ascii(attachment) !== this.#attached);
    } catch {
      return true; // it was JSON when the head left
    }
  }

  // Throws if a held response would acknowledge a change that is lost.
  [VERIFY]() {
    if (this.#hasLateChange()) throw new Error(`the key ${ascii(this.key)} was changed after the response headers were sent; change it before responding`);
  }

  [END]() {
    this.#hasEnded = true;
    if (this.#hasLogged || !this.#hasLateChange()) return;
    this.#hasLogged = true;
    console.error(`ringside: the key ${ascii(this.key)} was changed after the response headers were sent; the change is not stored`);
  }

  // Whether the handler has an object that it could still change in place, or may yet get one.
  get [IS_MUTABLE]() {
    return !!this.#unparsed || [this.#fields.value, this.#fields.attachment].some((value) => value && typeof value === "object");
  }
}

const broadcastEffect = (data, {event, ...options} = {}) => ({broadcast: true, ...frame(data, event), ...members(options, {except: ""})});
const emitEffect = (socket, data, {event, ...options} = {}) => ({socket: socketId(socket), ...frame(data, event), ...members(options, {})});
const copyIfDefined = (value) => value === undefined ? undefined : copy(value);
const entriesOf = (data) => Array.isArray(data) ? data : [data];
const isOffset = (offset) => typeof offset === "string" && /^[\w-]+$/.test(offset);
const own = (object, name) => Object.hasOwn(object, name) ? object[name] : undefined;
const parseState = (text) => text ? parse(text) ?? undefined : undefined;

module.exports = {Turn, BEGIN, END, FINISH, IS_MUTABLE, VERIFY};
