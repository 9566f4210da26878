// The state, items, messages, streams and sockets of a ringside key. ringside.d.ts documents each function, and README.md has examples.
"use strict";
const {RingsideError, TurnAborted} = require("./lib/api.js");
const {send} = require("./lib/effects.js");
const {fetchHandler, listener, middleware} = require("./lib/servers.js");
const {Turn} = require("./lib/turn.js");
const {setValueCacheBytes} = require("./lib/values.js");

module.exports = {Turn, RingsideError, TurnAborted, send, setValueCacheBytes, middleware, listener, fetchHandler};
