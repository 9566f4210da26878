// A conversation that grows. Its lines are a value of up to 1 MiB. With FORM=stream they move to a stream, which takes 1 GiB.
// Both forms read the stream and then the value, so they can run side by side in a deploy.
"use strict";
const {createServer} = require("node:http");
const {text} = require("node:stream/consumers");
const {listener} = require("ringside-sdk");

async function serve(request, response, turn) {
  if (request.url === "/") return response.end(); // the health check
  const lines = turn.value ?? [];
  if (request.method !== "POST") return response.end(JSON.stringify([...await turn.read("lines"), ...lines]));

  turn.value = [...lines, await text(request)];
  if (process.env.FORM === "stream") turn.append("lines", turn.value.splice(0));
  response.end("stored\n");
}

createServer(listener(serve)).listen(process.env.PORT, "127.0.0.1");
