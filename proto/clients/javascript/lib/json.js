// JSON that never alters data silently.
"use strict";

// A stored number with more digits than a double has. It calculates like the nearest double, and is written back with all its digits.
class LongNumber extends Number {
  constructor(digits) {
    super(digits);
    this.digits = digits;
  }
}

// Like JSON.parse, but never rounds. An integer beyond 2^53 becomes a BigInt, and any other long number a LongNumber.
function parse(text) {
  if (!/[\d.]{16}|\de[+-]?\d{3}/i.test(text)) return JSON.parse(text); // much faster without a reviver
  return JSON.parse(text, (_, value, {source}) => {
    if (typeof value !== "number" || isDouble(source)) return value;
    return /^-?\d+$/.test(source) ? BigInt(source) : new LongNumber(source);
  });
}

function isDouble(digits) {
  const number = Number(digits);
  if (/^-?\d+$/.test(digits)) return Number.isSafeInteger(number);
  const significant = (text) => text.replace(/e.*|\D/gi, "").replace(/^0+/, "").replace(/(?<!0)0+$/, "");
  return Number.isFinite(number) && [String(number), number.toPrecision(17)].some((text) => significant(text) === significant(digits));
}

// Like JSON.stringify, but throws for anything that `parse` would not give back. A member that is undefined is left out.
function stringify(root) {
  const path = [], ancestors = new Set();
  function refuse(what, remedy) {
    throw new TypeError(`${what}${path.length ? ` at ${path.join(".")}` : ""} would not survive as JSON; ${remedy}`);
  }
  function writeMember(name, value) {
    path.push(name);
    const text = write(value);
    path.pop();
    return text;
  }
  function write(value) {
    if (value === null || typeof value === "string" || typeof value === "boolean") return JSON.stringify(value);
    if (value instanceof LongNumber) return value.digits;
    if (typeof value === "bigint") return isDouble(String(value)) ? refuse("a BigInt below 2^53", "use a number or a string") : String(value);
    if (typeof value === "number") {
      if (!Number.isFinite(value)) refuse(value, "use null or a string");
      return Object.is(value, -0) ? "-0" : Math.abs(value) > Number.MAX_SAFE_INTEGER ? value.toExponential() : String(value);
    }
    if (typeof value !== "object") refuse(value === undefined ? "undefined" : `a ${typeof value}`, "use null");
    // Object.prototype and Array.prototype are recognized by their shape, because Jest runs tests in another realm.
    const prototype = Object.getPrototypeOf(value), isArray = Array.isArray(value), names = Object.keys(value);
    if (isArray ? !Array.isArray(prototype) : prototype && Object.getPrototypeOf(prototype)) {
      refuse(`an instance of ${value.constructor?.name}`, "convert it to a plain object, an array or a string");
    }
    if (Object.getOwnPropertySymbols(value).some((symbol) => ({}).propertyIsEnumerable.call(value, symbol))) refuse("a symbol key", "use a string");
    if (isArray && names.length > value.length) refuse("an array with named properties", "copy it with [...array]");
    if (ancestors.has(value)) refuse("a circular reference", "store an id instead");
    ancestors.add(value);
    const text = isArray
      ? `[${Array.from(value, (each, index) => writeMember(index, each)).join()}]`
      : `{${names.filter((name) => value[name] !== undefined).map((name) => `${JSON.stringify(name)}:${writeMember(name, value[name])}`).join()}}`;
    ancestors.delete(value);
    return text;
  }
  return write(root);
}

const escapeNonAscii = (json) => json.replace(/[^ -~]/g, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
const ascii = (value) => value === null ? "null" : escapeNonAscii(stringify(value));
const copy = (value) => parse(stringify(value));

module.exports = {ascii, copy, escapeNonAscii, parse, stringify};
