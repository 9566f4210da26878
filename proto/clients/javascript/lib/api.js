// Calls to ringside's API: their headers, errors and retries.
"use strict";
const {readFileSync} = require("node:fs");
const {validateHeaderName} = require("node:http");
const {setTimeout: sleep} = require("node:timers/promises");
const {request} = require("./connection.js");
const {parse, stringify} = require("./json.js");

const BACKOFF_MILLISECONDS = [100, 200, 400, 800, 1600, 3200]; // long enough in total for a key to fail over
// `deadlock` is missing because the caller still holds its key, and `timeout` because the caller's time is used up.
const TRANSIENT_CODES = new Set([
  "app_down", "app_error", "circuit_open", "draining", "key_moved", "key_queue_full", "no_owner", "not_joined", "not_owner", "overloaded",
  "peer_unreachable", "state_unconfirmed", "store_unreachable",
]);

class RingsideError extends Error {
  constructor(status, code, text) {
    super(`${status}${code && " " + code}: ${text}`);
    // Express would respond with a property `status`, and a 4xx would store the failed turn.
    Object.assign(this, {name: new.target.name, apiStatus: status, code, body: jsonOrText(text)});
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
  for (let attempt = 0; ; attempt++) {
    const mayRetry = retries && attempt < BACKOFF_MILLISECONDS.length;
    let response;
    try {
      response = await request(process.env.RINGSIDE_ADDR ?? "", method, path, fieldsOf(chain, headers, body), body);
    } catch (error) {
      if (!mayRetry || !(neverConnected(error) || isIdempotent && ["ECONNRESET", "EPIPE"].includes(error.code))) throw error;
    }
    if (response) {
      const text = response.body.toString(), code = response.headers.get("ringside-error") ?? "";
      if (response.status < 300 || code === accepted) return {text: response.status < 300 ? text : "", headers: response.headers};
      if (!mayRetry || !TRANSIENT_CODES.has(code) || !(isIdempotent || response.headers.get("ringside-executed") === "no")) {
        throw new (code === "turn_aborted" ? TurnAborted : RingsideError)(response.status, code, text);
      }
    }
    await sleep(BACKOFF_MILLISECONDS[attempt] * (1 + Math.random() / 4));
  }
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
    validateHeaderName(name);
    if (/^(host|connection|content-length|transfer-encoding)$/i.test(name)) throw new TypeError(`the library sets the header ${name}; leave it out`);
    if (/[^\t -~\x80-\uffff]/.test(text)) throw new TypeError(`${name} cannot contain a control character, as in ${JSON.stringify(text)}`);
    hasType ||= name.toLowerCase() === "content-type";
    fields += `${name}: ${text}\r\n`;
  }
  return body && !hasType ? fields + "Content-Type: application/json\r\n" : fields;
}

module.exports = {RingsideError, TurnAborted, call, neverConnected, pathOf};
