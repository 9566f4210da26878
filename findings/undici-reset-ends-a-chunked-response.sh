#!/usr/bin/env bash
# undici 6.21.3 (the fetch() of Node.js): if a response has "Connection: close", a TCP reset in the middle of its chunked
# body counts as a clean end, although the last chunk never came. Without that header the same reset raises "terminated".
#
# This matters for server-sent events. Clients built on fetch() reconnect after an error, but take a clean end as final. So
# a server that breaks a stream off to make them return, for example while it drains, loses them if it sends that header.
#
# Installs undici in a temporary folder, reads both responses over the loopback and compares. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix . undici@6.21.3

cat >read.mjs <<'JAVASCRIPT'
import {once} from "node:events";
import {createServer} from "node:net";
import {fetch} from "undici";

async function outcome(header) {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const request = fetch(`http://127.0.0.1:${server.address().port}`);
  const [socket] = await once(server, "connection");
  await once(socket, "data");
  socket.write(`HTTP/1.1 200 OK\r\n${header}Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n`);
  const reader = (await request).body.getReader();
  await reader.read();
  socket.resetAndDestroy();
  server.close();
  return reader.read().then(({done}) => (done ? "clean end" : "more data"), (error) => error.message);
}

console.log(`${await outcome("")}; ${await outcome("Connection: close\r\n")}`);
JAVASCRIPT
seen=$(node read.mjs)
echo "without and with the header: $seen"
[ "$seen" = "terminated; clean end" ]
