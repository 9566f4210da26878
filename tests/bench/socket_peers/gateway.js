// Holds sockets with npm's ws, and posts each message to the app. A path is a room, and a POST to it is a broadcast.
// usage: node gateway.js PORT APP_PORT
const http = require("http");
const { WebSocketServer } = require("ws");

const [port, appPort] = process.argv.slice(2);
const toApp = { host: "127.0.0.1", port: appPort, method: "POST", agent: new http.Agent({ keepAlive: true }) };
const rooms = new Map();

function relay(source, sockets) {
  let text = "";
  source.on("data", (piece) => (text += piece));
  source.on("end", () => sockets.forEach((socket) => socket.send(text)));
}

const server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
  relay(request, rooms.get(request.url));
  request.on("end", () => response.end());
}).listen(port, "127.0.0.1");

new WebSocketServer({ server, clientTracking: false }).on("connection", (socket, { url }) => {
  if (!rooms.has(url)) rooms.set(url, new Set());
  rooms.get(url).add(socket);
  socket.on("close", () => rooms.get(url).delete(socket));
  socket.on("message", (message) => http.request(toApp, (response) => relay(response, [socket])).end(message));
});
