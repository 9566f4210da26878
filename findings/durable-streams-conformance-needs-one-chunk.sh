#!/usr/bin/env bash
# @durable-streams/server-conformance-tests 0.3.6 on Node.js 26: three cases in "SSE Mode" depend on where the server ends its HTTP
# chunks. The reference server (@durable-streams/server 0.3.7) passes them. Behind a relay that sends the same bytes in the same
# write, but with a chunk for each event, it fails them with "expected +0 to be 1". On Node.js 20 it passes them either way.
#
# These cases append a message that quotes a control event, and stop reading once they have seen the quotation. They only find the
# real control event if it came with the same read. The older fetch() merged the chunks that were waiting, and the newer one returns
# them one by one. So to pass, a server has to send a data event and its control event in a single chunk.
#
# Installs the suite and the server in a temporary folder, and runs them over the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix . @durable-streams/server-conformance-tests@0.3.6 @durable-streams/server@0.3.7 vitest@4.1.12

cat >relayed.test.mjs <<'JAVASCRIPT'
import {once} from "node:events";
import {createServer, request} from "node:http";
import {DurableStreamTestServer} from "@durable-streams/server";
import {runConformanceTests} from "@durable-streams/server-conformance-tests";

const server = new DurableStreamTestServer({port: 0});
await server.start();
const relay = createServer((from, to) => {
  from.pipe(request(server.url + from.url, {method: from.method, headers: from.headers}, (response) => {
    to.writeHead(response.statusCode, response.headers);
    if (response.headers["content-type"] !== "text/event-stream") return response.pipe(to);
    to.flushHeaders();
    // The chunks are framed by hand, because Node.js merges the writes of one tick.
    response.on("data", (bytes) => {
      const chunks = process.env.CHUNKS === "per event" ? String(bytes).split(/(?<=\n\n)/) : [String(bytes)];
      to.socket.write(chunks.map((chunk) => `${Buffer.byteLength(chunk).toString(16)}\r\n${chunk}\r\n`).join(""));
    });
  }));
}).listen(0, "127.0.0.1");
await once(relay, "listening");
runConformanceTests({baseUrl: `http://127.0.0.1:${relay.address().port}`});
JAVASCRIPT

failures() {
  CHUNKS=$1 node_modules/.bin/vitest run --testNamePattern="SSE Mode should (prevent|handle JSON payloads)" \
    --reporter=json --outputFile=result.json >/dev/null || true
  node -p 'require("./result.json").numFailedTests'
}
seen="$(failures "as they are"); $(failures "per event")"
echo "failures on Node.js $(node --version) with the server's chunks, and with one for each event: $seen"
[ "$seen" = "0; 3" ]
