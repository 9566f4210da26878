// A shared whiteboard. Each board is a key and each shape is one of its items, so an edit writes only the shape that changed.
//
//     npm install
//     ringside run -c app.yaml --app-id whiteboard --state -- node app.js
//
// Open http://localhost:8080/boards/tea in two windows. Lines with the mark R exist only for ringside.
"use strict";
const {readFileSync} = require("node:fs");
const {createServer} = require("node:http");
const {json} = require("node:stream/consumers");
const {listener} = require("ringside-sdk"); // R

const PAGE = readFileSync(`${__dirname}/page.html`);
const SHAPES_PER_MESSAGE = 500; // a socket message is limited to 1 MiB, but a board isn't
const KEEP_UNUSED = "30d";

const matches = (pattern, text) => typeof text === "string" && pattern.test(text);
const isId = (id) => matches(/^[\w-]{1,40}$/, id);

// Copies only the known fields, so that a client can't store anything else.
function parseShape({kind, colour, x, y, width, height}) {
  const isValid = ["box", "oval"].includes(kind) && matches(/^#[0-9a-f]{6}$/, colour) &&
    [x, y, width, height].every(Number.isSafeInteger) && width > 0 && height > 0;
  return isValid ? {kind, colour, x, y, width, height} : undefined;
}

// Returns false if the message is invalid. Edits also go back to their sender, so that every client applies them in the same order.
async function receive(turn, {type, id, shape, after}) {
  if (type === "put" && isId(id) && (shape = parseShape(shape ?? {}))) {
    turn.items.put(`shape/${id}`, shape);
    turn.broadcast({type, id, shape});
  } else if (type === "delete" && isId(id)) {
    turn.items.delete(`shape/${id}`);
    turn.broadcast({type, id});
  } else if (type === "clear") {
    turn.items.deleteRange({prefix: "shape/"});
    turn.broadcast({type});
  } else if (type === "load" && (after === undefined || isId(after))) {
    // A page travels on the same socket as the edits and in order with them, so it never overwrites a newer edit.
    const page = await turn.items.list({prefix: "shape/", after: after && `shape/${after}`, limit: SHAPES_PER_MESSAGE});
    const shapes = page.map(([name, value]) => [name.slice("shape/".length), value]);
    turn.emit(turn.socket, {type: "page", shapes, isLast: page.length < SHAPES_PER_MESSAGE});
  } else {
    return false;
  }
  return true;
}

async function serve(request, response, turn) {
  if (turn.event === "open") { // a real app checks the login here
    turn.emit(turn.socket, {type: "reload"});
  } else if (turn.event === "message") {
    const message = await json(request).catch(() => null);
    if (!await receive(turn, message ?? {})) response.statusCode = 400; // closes the socket
  } else if (turn.event === "resume") { // R
    // A crash may have lost a broadcast, so everyone loads the board again.
    turn.broadcast({type: "reload"}); // R
  } else if (turn.event === "close") {
    turn.alarm = KEEP_UNUSED; // items have no TTL, so an alarm cleans up after the last visitor
  } else if (request.url === "/alarm") {
    if (!Object.keys(await turn.sockets()).length) turn.items.deleteAll();
  } else {
    return response.writeHead(200, {"Content-Type": "text/html"}).end(PAGE);
  }
  response.end();
}

createServer(listener(serve)).listen(process.env.PORT, "127.0.0.1");
