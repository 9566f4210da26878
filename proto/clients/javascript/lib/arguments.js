// Checks of the arguments that several of the library's functions take.
"use strict";

// Returns the options, so that a caller can destructure them. A misspelt option would otherwise be ignored.
function checkOptions(options = {}, known) {
  if (typeof options !== "object" || options === null) throw new TypeError(`the options must be an object such as {${known.join(", ")}}`);
  for (const name of Object.keys(options)) if (!known.includes(name)) throw new TypeError(`unknown option: ${name}`);
  return options;
}

// Returns the text's size in UTF-8. `what` names the text in an error.
function checkText(text, what, maxBytes = Infinity) {
  if (typeof text !== "string") throw new TypeError(`${what} must be a string, not ${typeof text}`);
  if (/\p{Surrogate}/u.test(text)) throw new TypeError(`${what} contains an unpaired surrogate, which UTF-8 cannot encode`);
  const bytes = Buffer.byteLength(text);
  if (bytes > maxBytes) throw new RangeError(`${what} (${quote(text)}) has ${bytes} bytes, but the limit is ${maxBytes}`);
  return bytes;
}

function checkName(name, what, maxBytes) {
  if (name === "") throw new TypeError(`${what} cannot be empty`);
  return checkText(name, what, maxBytes);
}

function checkPath(path) {
  if (!/^\/[!"$-~]*$/.test(path)) throw new TypeError(`the path ${path} must begin with / and be percent-encoded`);
}

function checkCount(count, what, least = 1) {
  if (typeof count !== "number") throw new TypeError(`${what} must be a number, not ${count === null ? "null" : typeof count}`);
  if (!Number.isSafeInteger(count) || count < least) throw new RangeError(`${what} must be a whole number, ${least} or more, not ${count}`);
}

// Returns a Buffer that shares the memory of an ArrayBuffer or a view, and undefined for anything else.
function bytesOf(data) {
  if (data instanceof ArrayBuffer) return Buffer.from(data);
  if (ArrayBuffer.isView(data)) return Buffer.from(data.buffer, data.byteOffset, data.byteLength);
}

const quote = (text) => JSON.stringify(text.length > 60 ? text.slice(0, 60) + "..." : text);

module.exports = {bytesOf, checkCount, checkName, checkOptions, checkPath, checkText, quote};
