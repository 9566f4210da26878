// Checks TTLs and alarms, so that a typo throws at the assignment rather than failing the turn after the response.
// The patterns follow ringside's parser, and must accept everything that it does.
"use strict";
const {quote} = require("./arguments.js");

const NUMBER = /(\d+(\.\d*)?|\.\d+)/.source, ZERO = /(0+(\.0*)?|\.0+)/.source, BELOW_60 = /0*[0-5]?\d/.source;
const TERMS = String.raw`(${NUMBER}([eE][+-]?\d{1,3})?([num]?s|[mhdwy]))+`; // 1h30m
const CLOCK = String.raw`(${NUMBER} days?, )?${NUMBER}:${BELOW_60}\.?:(${BELOW_60}(\.\d*)?|\.\d+)`; // 1 day, 2:03:04
const PERIOD = `P(-?${ZERO}Y)?(-?${ZERO}M)?(-?${NUMBER}W)?(-?${NUMBER}D)?(T(-?${NUMBER}H)?(-?${NUMBER}M)?(-?${NUMBER}S)?)?(?<![PT])`; // P1DT2H
const DURATION = new RegExp(`^[+-]?(0|${TERMS}|${CLOCK}|${PERIOD})$`);
const TIME = /^(\d{4}-\d\d-(\d\d))[Tt ]([01]\d|2[0-3]):[0-5]\d:([0-5]\d|60)(\.\d+)?([Zz]|[+-]([01]\d|2[0-3]):[0-5]\d)$/;

// Returns the text for the header, which is empty for null and undefined. Throws a TypeError unless it's a duration.
function checkTtl(value, name) {
  const text = textOf(value);
  if (text && !DURATION.test(text)) throw new TypeError(`${name} must be a duration such as 30s, 15m or 7d, not ${quote(text)}`);
  return text;
}

// Like checkTtl, but also accepts an RFC 3339 time and "off".
function checkAlarm(value) {
  const text = textOf(value);
  if (text && text !== "off" && !DURATION.test(text) && !isTime(text)) {
    throw new TypeError(`alarm must be a duration such as 30s, a time with a zone such as 2030-01-02T03:04:05Z, or off, not ${quote(text)}`);
  }
  return text;
}

// Not every server can send surrounding spaces or a micro sign in a header.
const textOf = (value) => String(value ?? "").trim().replace(/[\u00b5\u03bc]/g, "u");

function isTime(text) {
  const match = TIME.exec(text);
  return !!match && new Date(match[1]).getUTCDate() === Number(match[2]); // Date turns February 30 into a day in March
}

module.exports = {checkAlarm, checkTtl};
