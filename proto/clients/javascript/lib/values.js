// Fetches the values that are too large for a header, and keeps the most recently used ones.
"use strict";
const {call, pathOf} = require("./api.js");

const ENTRY_BYTES = 256; // an estimate of an entry's overhead, so that small binary or multi-line values count too
const cache = new Map(); // {version, bytes, size} by key. A Map keeps its insertion order, so the least recently used comes first
let cacheBytes = 0, maxBytes = 32 * 2 ** 20;

function setValueCacheBytes(bytes) {
  if (!Number.isSafeInteger(bytes) || bytes < 0) throw new RangeError(`the size of the cache must be a whole number of bytes, not ${bytes}`);
  maxBytes = bytes;
  evict();
}

// Returns the JSON of that version of the key's value as a Buffer, or undefined.
function cachedValue(key, version) {
  const entry = cache.get(key);
  if (!entry || entry.version !== version) return undefined;
  cache.delete(key);
  cache.set(key, entry);
  return entry.bytes;
}

// Returns the JSON of the key's value as a Buffer, which is empty if the value has expired since the request was sent.
async function fetchValue(key, chain) {
  const {text, headers} = await call("GET", pathOf("state", key), chain, {accepted: "no_state"});
  const bytes = Buffer.from(text);
  forget(key);
  // The ETag is used rather than the request's version, because the value may have changed in between.
  if (text && headers.has("etag")) {
    const size = bytes.length + key.length + ENTRY_BYTES;
    cache.set(key, {version: headers.get("etag").slice(1, -1), bytes, size});
    cacheBytes += size;
    evict();
  }
  return bytes;
}

function evict() {
  while (cacheBytes > maxBytes) forget(cache.keys().next().value);
}

function forget(key) {
  cacheBytes -= cache.get(key)?.size ?? 0;
  cache.delete(key);
}

module.exports = {cachedValue, fetchValue, setValueCacheBytes};
