// Calls to ringside's API: their headers, errors and retries.
"use strict";
const {readFileSync} = require("node:fs");
const {validateHeaderName} = require("node:http");
const {setTimeout: sleep} = require("node:timers/promises");
const {request} = require("./connection.js");
const {parse, stringify} = require("./json.js");

const RETRY_MILLISECONDS = 10000; // long enough for a key to fail over
const OWN_HEADERS = new Set(["connection", "content-length", "host", "ringside-call-chain", "ringside-token", "transfer-encoding"]);
// `deadlock` is missing because the caller still holds its key, and `timeout` because the caller's time is used up.
const TRANSIENT_CODES = new Set([
  "app_down", "app_error", "circuit_open", "draining", "key_moved", "key_queue_full", "no_owner", "not_joined", "not_owner", "overloaded",
  "peer_unreachable", "state_not_stored", "state_unconfirmed", "store_unreachable",
]);

class RingsideError extends Error {
  constructor(status, code, text) {
    super(`${status}${code && " " + code}: ${text}`);
    // Express would respond with a property `status`, and a 4xx would store the failed turn.
    Object.assign(this, {name: new.target.name, apiStatus: status, code, body: jsonOrText(text)});
    this.detail = String(this.body?.detail ?? text);
  }
}

class TurnAborted extends RingsideError {}

function jsonOrText(text) {
  try {
    return parse(text);
  } catch {
    return text;
  }
}

const pathOf = (api, key, name) => `/v1/${api}/${encodeURIComponent(key)}${name ? "/" + encodeURIComponent(name) : ""}`;
const neverConnected = (error) => error.syscall === "connect" || error.code === "ECONNREFUSED";

// Returns {text, headers}, where `headers` is a Map with lowercase names. The text is empty if ringside responds with the error code
// `accepted`, and any other error is thrown.
// With `retries`, a transient failure is retried if the call wasn't executed, or if it `isIdempotent`.
async function call(method, path, chain, {json, body, headers, accepted, retries = false, isIdempotent = method === "GET"} = {}) {
  if (json !== undefined) body = Buffer.from(stringify(json));
  const deadline = performance.now() + RETRY_MILLISECONDS;
  for (let backoff = 50; ; backoff = Math.min(2 * backoff, 1000)) {
    let response, failure, mayRetry;
    try {
      response = await request(process.env.RINGSIDE_ADDR ?? "", method, path, fieldsOf(chain, headers, body), body);
    } catch (error) {
      failure = error;
      mayRetry = neverConnected(error) || isIdempotent && ["ECONNRESET", "EPIPE"].includes(error.code);
    }
    if (response) {
      const text = response.body.toString(), code = response.headers.get("ringside-error") ?? "";
      if (response.status < 300 || code === accepted) return {text: response.status < 300 ? text : "", headers: response.headers};
      failure = new (code === "turn_aborted" ? TurnAborted : RingsideError)(response.status, code, text);
      mayRetry = TRANSIENT_CODES.has(code) && (isIdempotent || response.headers.get("ringside-executed") === "no");
    }
    const pause = Math.max(backoff * (1 + Math.random() / 4), 1000 * response?.headers.get("retry-after") || 0);
    if (!retries || !mayRetry || performance.now() + pause > deadline) throw failure;
    await sleep(pause);
  }
}

// Returns a handler's own headers as an object with lowercase names. They must not change where a request ends or who makes it.
function checkHeaders(headers) {
  return Object.fromEntries((headers?.[Symbol.iterator] ? [...headers] : Object.entries(headers ?? {})).map(([name, text]) => {
    validateHeaderName(name);
    if (OWN_HEADERS.has(name.toLowerCase())) throw new TypeError(`the library sets the header ${name}; leave it out`);
    return [name.toLowerCase(), text];
  }));
}

// Returns the header lines of a request. Headers that are undefined or empty are left out.
function fieldsOf(chain, headers, body) {
  let fields = chain ? `Ringside-Call-Chain: ${chain}\r\n` : "", hasType = false;
  // The file is read each time so that a rotated token takes effect at once. That's cheaper than a trip to the thread pool.
  const tokens = process.env.RINGSIDE_API_TOKEN_FILE;
  const token = tokens && readFileSync(tokens, "utf8").match(/^(?:app[ \t]+)?([^#\s]\S*)\s*$/m)?.[1];
  if (token) fields += `Ringside-Token: ${token}\r\n`;
  for (const name in headers) {
    const text = String(headers[name] ?? "");
    if (!text) continue;
    if (/[^\t -~\x80-\uffff]/.test(text)) throw new TypeError(`${name} cannot contain a control character, as in ${JSON.stringify(text)}`);
    hasType ||= name.toLowerCase() === "content-type";
    fields += `${name}: ${text}\r\n`;
  }
  return body && !hasType ? fields + "Content-Type: application/json\r\n" : fields;
}

module.exports = {RingsideError, TurnAborted, call, checkHeaders, neverConnected, pathOf};
