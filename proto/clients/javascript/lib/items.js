// A key's ordered collection of items. The classes that a handler sees check the arguments, and a store does the rest.
// An entry is an item as the API lists it: {name} and one of `json`, `text` and `base64`.
"use strict";
const {isUtf8} = require("node:buffer");
const {RingsideError, call, pathOf} = require("./api.js");
const {bytesOf, checkCount, checkName, checkOptions, checkText, quote} = require("./arguments.js");
const {parse, stringify} = require("./json.js");

const NAME_BYTES = 1024, BOUND_BYTES = 2048, KEY_AND_NAME_BYTES = 2600, CONTENT_BYTES = 2 ** 20, JSON_DEPTH = 200;
const TURN_CHANGES = 10000, TURN_BYTES = 16 * 2 ** 20;
const PAGE_ITEMS = 1000, NAMES_PER_CALL = 100, TARGET_BYTES = 8000; // a request line may have 8 KiB
const ALWAYS_FITTING_NAMES = 15; // this many of the largest items still fit into one response
const BOUNDS = ["prefix", "start", "end"], LIST_OPTIONS = [...BOUNDS, "after", "limit", "reverse"];

class ReadonlyItems {
  #store;

  constructor(store) {
    this.#store = store;
  }

  async get(name) {
    checkItemName(name);
    const [entry] = await this.#store.find([name]);
    return entry && valueOf(entry);
  }

  async getMany(names) {
    if (typeof names === "string") throw new TypeError("getMany takes an array of names; use get for one name");
    const wanted = [...new Set(names)];
    wanted.forEach(checkItemName);
    const found = new Map((await this.#store.find(wanted)).map((entry) => [entry.name, valueOf(entry)]));
    return new Map(wanted.filter((name) => found.has(name)).map((name) => [name, found.get(name)]));
  }

  async list(options) {
    return (await this.#store.list(checkRange(options, LIST_OPTIONS), false)).map((entry) => [entry.name, valueOf(entry)]);
  }

  async names(options) {
    return (await this.#store.list(checkRange(options, LIST_OPTIONS), true)).map((entry) => entry.name);
  }

  async count(range) {
    return this.#store.count(checkRange(range, BOUNDS));
  }
}

class Items extends ReadonlyItems {
  #key;
  #record;
  #changes = 0;
  #bytes = 0;

  // `record` receives each change as the JSON text of its effect, so later changes to the handler's data don't affect it.
  constructor(key, store, record) {
    super(store);
    this.#key = key;
    this.#record = record;
  }

  put(name, value) {
    const nameBytes = this.#checkOwnName(name), {effect, bytes} = putEffect(name, value);
    this.#add(effect, nameBytes + bytes);
  }

  delete(name) {
    const nameBytes = this.#checkOwnName(name);
    this.#add(JSON.stringify({delete: name}), nameBytes);
  }

  deleteRange(range) {
    const bounds = Object.values(checkRange(range, BOUNDS) ?? {}).join("");
    if (!bounds) throw new TypeError("deleteRange needs a prefix, a start or an end that isn't empty; use deleteAll to delete all items");
    const missing = Object.keys(range).find((option) => range[option] === undefined); // such as a cutoff that the handler failed to find
    if (missing) throw new TypeError(`${missing} is undefined; leave it out if you mean to delete a range without that bound`);
    this.#add(JSON.stringify({delete_range: range}), Buffer.byteLength(bounds));
  }

  deleteAll() {
    this.#add(JSON.stringify({delete_range: {prefix: ""}}), 0);
  }

  #checkOwnName(name) {
    const bytes = checkItemName(name);
    // ringside stores the key in this form, which escapes the bytes that aren't printable ASCII, and the percent sign.
    const keyBytes = this.#key.replace(/[^!-$&-~]+/g, encodeURIComponent).length;
    if (keyBytes + bytes > KEY_AND_NAME_BYTES) {
      throw new RangeError(`the item's name (${quote(name)}) and the percent-encoded key have ${keyBytes + bytes} bytes, ` +
                           `but the limit is ${KEY_AND_NAME_BYTES}`);
    }
    return bytes;
  }

  #add(effect, bytes) {
    if (this.#changes >= TURN_CHANGES || this.#bytes + bytes > TURN_BYTES) {
      throw new RangeError(`a turn can make at most ${TURN_CHANGES} item changes of 16 MiB in total; send a job that makes the rest`);
    }
    this.#record(effect);
    this.#changes++;
    this.#bytes += bytes;
  }
}

// Reads through the API. `beforeRead` sends the turn's buffered changes, so that the read sees them.
class ApiStore {
  #key;
  #chain;
  #beforeRead;

  constructor(key, chain, beforeRead) {
    this.#key = key;
    this.#chain = chain;
    this.#beforeRead = beforeRead;
  }

  async find(names) {
    const entries = [], room = TARGET_BYTES - pathOf("items", this.#key).length;
    const parameters = names.map((name) => `name=${encodeURIComponent(name)}`);
    for (let first = 0, most = NAMES_PER_CALL; first < names.length;) {
      let count = 1, size = parameters[first].length;
      while (count < most && first + count < names.length && (size += parameters[first + count].length + 1) < room) count++;
      try {
        entries.push(...(await this.#read(parameters.slice(first, first + count))).items);
        first += count;
      } catch (error) { // the names have been checked, so a 400 means that the items are too large for one response
        if (!(error instanceof RingsideError && error.apiStatus === 400 && count > ALWAYS_FITTING_NAMES)) throw error;
        most = ALWAYS_FITTING_NAMES;
      }
    }
    return entries;
  }

  async list({limit = Infinity, after, reverse, ...bounds} = {}, namesOnly) {
    const entries = [];
    while (entries.length < limit) {
      const page = {after: entries.at(-1)?.name ?? after, limit: Math.min(limit - entries.length, PAGE_ITEMS), reverse: !!reverse, names_only: namesOnly};
      const {items, next} = await this.#read(parametersOf({...bounds, ...page}));
      entries.push(...items);
      if (!next) break;
    }
    return entries;
  }

  async count(bounds) {
    return (await this.#read(parametersOf({count: true, ...bounds}))).count;
  }

  async #read(parameters) {
    if (!this.#key) throw new Error("the request has no Ringside-Key, so it has no items; use itemsOf to read those of a key");
    await this.#beforeRead?.();
    return parse((await call("GET", `${pathOf("items", this.#key)}?${parameters.join("&")}`, this.#chain, {retries: true})).text);
  }
}

// Stands in for ringside in unit tests.
class MemoryStore {
  #effects = new Map(); // the `put` effect of each item, as text so that each read returns a copy

  // `items` is an object, or pairs of a name and a value.
  constructor(items = {}) {
    for (const [name, value] of Symbol.iterator in items ? items : Object.entries(items)) {
      checkItemName(name);
      this.apply(putEffect(name, value).effect);
    }
  }

  apply(text) {
    const effect = JSON.parse(text);
    if ("put" in effect) this.#effects.set(effect.put, text);
    else for (const name of "delete" in effect ? [effect.delete] : this.#namesIn(effect.delete_range)) this.#effects.delete(name);
  }

  find(names) {
    return names.filter((name) => this.#effects.has(name)).map((name) => ({name, ...parse(this.#effects.get(name))}));
  }

  list({limit, after, reverse, ...bounds} = {}) {
    const direction = reverse ? -1 : 1;
    const names = this.#namesIn(bounds).filter((name) => !after || direction * compare(name, after) > 0);
    return this.find(names.sort((a, b) => direction * compare(a, b)).slice(0, limit));
  }

  count(bounds) {
    return this.#namesIn(bounds).length;
  }

  #namesIn({prefix = "", start = "", end} = {}) {
    return [...this.#effects.keys()].filter((name) => name.startsWith(prefix) && compare(name, start) >= 0 && (!end || compare(name, end) < 0));
  }
}

// JavaScript compares strings by UTF-16 units, which puts an emoji before U+FFFD. ringside compares UTF-8 bytes.
const compare = (a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b));
const parametersOf = (query) => Object.entries(query).filter(([, value]) => value).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);

function valueOf(entry) {
  if (!("base64" in entry)) return "json" in entry ? entry.json : entry.text;
  const content = Buffer.from(entry.base64, "base64"); // ringside also lists text this way if it has control characters
  return /^text\//i.test(entry.type ?? "") && isUtf8(content) ? content.toString() : content;
}

function isTooDeep(json) {
  for (let i = 0, depth = 0, isInString = false; i < json.length; i++) {
    const character = json[i];
    if (character === "\\") i++;
    else if (character === '"') isInString = !isInString;
    else if (isInString) continue;
    else if (character === "]" || character === "}") depth--;
    else if ((character === "[" || character === "{") && ++depth > JSON_DEPTH) return true;
  }
  return false;
}

function putEffect(name, value) {
  if (value === undefined) throw new TypeError(`the item ${quote(name)} cannot be undefined; use delete to remove it`);
  const binary = bytesOf(value), json = binary ? "" : stringify(value), bytes = binary?.length ?? Buffer.byteLength(json);
  if (bytes > CONTENT_BYTES) throw new RangeError(`the item ${quote(name)} has ${bytes} bytes, but the limit is 1 MiB; split it into several items`);
  if (isTooDeep(json)) throw new RangeError(`the item ${quote(name)} is nested more than ${JSON_DEPTH} levels deep; flatten it, or store it as bytes`);
  return {effect: `{"put":${JSON.stringify(name)},${binary ? `"base64":"${binary.toString("base64")}"` : `"json":${json}`}}`, bytes};
}

function checkItemName(name) {
  const bytes = checkName(name, "an item's name", NAME_BYTES);
  if (name.includes("\0")) throw new TypeError(`an item's name (${quote(name)}) cannot contain NUL`);
  return bytes;
}

function checkRange(range, known) {
  const {prefix, start, end, after, limit} = checkOptions(range, known);
  for (const [option, bound] of Object.entries({prefix, start, end})) if (bound !== undefined) checkText(bound, option, BOUND_BYTES);
  if (end === "") throw new TypeError("end cannot be empty; leave it out to include the last item");
  if (start && end && compare(start, end) > 0) throw new RangeError("start comes after end; swap them, because they keep their meaning even with reverse");
  if ((after ?? "") !== "") checkItemName(after);
  if (limit !== undefined) checkCount(limit, "limit", 0);
  return range;
}

module.exports = {ApiStore, Items, MemoryStore, ReadonlyItems};
