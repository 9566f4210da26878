// The app (README.md) on node's own HTTP server, with two processes. SIGHUP renews them: the new ones listen before the
// old ones finish what they have. Argument: port.
'use strict';
const cluster = require('cluster');
const http = require('http');
const net = require('net');

const PROCESSES = 2;

if (cluster.isPrimary) {
  const start = () => new Promise((resolve) => {
    const worker = cluster.fork().once('listening', () => resolve(worker));
  });
  const fill = () => Promise.all(Array.from({ length: PROCESSES }, start));
  // cluster.workers would still list those that are finishing, and a second message to them ends this process.
  let serving = fill();
  process.on('SIGHUP', async () => {
    const old = serving;
    serving = fill();
    await serving;
    for (const worker of await old) worker.send('finish');
  });
} else {
  let finishing = false;
  const idle = new Set(); // keep-alive connections between two requests
  const server = http.createServer((request, response) => {
    const { socket } = request;
    idle.delete(socket);
    response.on('finish', () => idle.add(socket));
    if (finishing) response.setHeader('Connection', 'close');
    const path = decodeURIComponent(new URL(request.url, 'http://localhost').pathname);
    const key = request.headers['ringside-key'] ?? '-';
    const sent = [];
    request.on('data', (piece) => sent.push(piece));
    request.on('end', () => {
      if (path.startsWith('/status/')) {
        response.writeHead(Number(path.slice('/status/'.length)));
        response.end();
        return;
      }
      const body = Buffer.concat([Buffer.from(`${request.method} ${path} ${key} ${process.pid}\n`), ...sent]);
      response.writeHead(200, { 'Content-Type': 'text/plain', 'Content-Length': body.length });
      response.end(body);
    });
  }).listen(Number(process.argv[2]), '127.0.0.1');
  server.on('connection', (socket) => socket.on('close', () => idle.delete(socket)));
  process.on('message', () => {
    finishing = true;
    // In Node.js 26.10 and 26.15, the HTTP server's own close() also drops new connections whose first request it hasn't read yet.
    // Clients then lose requests even without a proxy, so close only the listener and the idle keep-alive connections.
    net.Server.prototype.close.call(server, () => cluster.worker.disconnect());
    for (const socket of idle) socket.destroy();
  });
}
