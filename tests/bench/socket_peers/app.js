// The app behind all servers. It echoes in the format of its caller. Behind ringside, a room at /state/ also counts its messages.
// usage: node app.js NAME PORT
const roomOf = (request) => request.url.split("/").at(-1);

function ringside(request, body, response) {
  const event = request.headers["ringside-socket-event"];
  const count = request.headers["ringside-state"] ?? "0";
  if (!event) return count;
  if (event !== "message") return "";
  if (request.url.startsWith("/state/")) response.setHeader("Ringside-State", Number(count) + 1);
  return body;
}

function centrifugo(request, body) {
  const { data } = JSON.parse(body);
  return JSON.stringify({ result: request.url.endsWith("/connect") ? { user: "player", channels: [data] } : { data } });
}

function pushpin(request, body, response) {
  response.setHeader("Content-Type", request.headers["content-type"]);
  if (!body.startsWith("OPEN")) return body.startsWith("TEXT") ? body : "";
  const subscription = "c:" + JSON.stringify({ type: "subscribe", channel: roomOf(request) });
  response.setHeader("Sec-WebSocket-Extensions", 'grip; message-prefix=""');
  return `OPEN\r\nTEXT ${subscription.length.toString(16)}\r\n${subscription}\r\n`;
}

function reply(request, body, response) {
  if (request.headers["ringside-key"]) return ringside(request, body, response);
  if (request.url.startsWith("/centrifugo/")) return centrifugo(request, body);
  if (request.headers["content-type"] === "application/websocket-events") return pushpin(request, body, response);
  return body;
}

// A server's connections stay open while the other servers are measured.
require("http").createServer({ keepAliveTimeout: 0 }, (request, response) => {
  let body = "";
  request.on("data", (piece) => (body += piece));
  request.on("end", () => response.end(reply(request, body, response)));
}).listen(process.argv[3], "127.0.0.1");
