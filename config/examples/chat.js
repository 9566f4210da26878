// A chat with a room for each key.
//
// The messages of a room are a stream, which ringside stores and sends to the visitors. So they stay connected when the app
// restarts, and when the room's owner dies.
//
// Start it in two terminals, with the same command in each:
//
//     ringside run --app-id chat --state -- node chat.js
//
// Open http://localhost:7600/v1/route/room:tea/ in one browser window and http://localhost:7602/v1/route/room:tea/ in another,
// or use curl:
//
//     curl -N localhost:7600/v1/route/room:tea/messages -H 'Accept: text/event-stream'
//     curl localhost:7602/v1/route/room:tea/messages -d 'Hello'
"use strict";
const http = require("http");

const LONGEST_MESSAGE = 500; // characters
const PAGE = `<!doctype html><meta charset="utf-8"><title>Chat</title>
<ul></ul><form><input autofocus placeholder="Message"></form>
<script>
const list = document.querySelector("ul"), input = document.querySelector("input");
const show = (text) => list.appendChild(document.createElement("li")).textContent = text;
function connect() {
  const events = new EventSource("messages"); // connects again by itself, except after an error status
  list.replaceChildren();
  events.addEventListener("data", ({data}) => JSON.parse(data).forEach(show));
  events.onerror = () => events.readyState === EventSource.CLOSED && setTimeout(connect, 500);
}
document.querySelector("form").onsubmit = async (event) => {
  event.preventDefault();
  if ((await fetch("messages", {method: "POST", body: input.value})).ok) input.value = "";
};
connect();
</script>`;

// Node.js refuses most other characters in a header.
const ascii = (json) => json.replace(/[^ -~]/g, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));

async function serve(request, response) {
  if (request.url.split("?")[0] !== "/messages") return response.writeHead(200, {"Content-Type": "text/html"}).end(PAGE);
  if (request.method !== "POST") return response.writeHead(200, {"Ringside-Stream": "messages"}).end();

  let text = "";
  for await (const part of request.setEncoding("utf8")) text = (text + part).slice(0, LONGEST_MESSAGE);
  const effects = JSON.stringify([{append: "messages", json: text}]);
  response.writeHead(204, {"Ringside-Effects": ascii(effects)}).end();
}

http.createServer((request, response) => serve(request, response).catch(() => response.writeHead(500).end()))
  .listen(process.env.PORT, "127.0.0.1");
