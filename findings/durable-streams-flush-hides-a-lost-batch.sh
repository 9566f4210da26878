#!/usr/bin/env bash
# @durable-streams/client 0.2.7 (Node.js 20.20): IdempotentProducer does not send a batch again after a 503, and its flush() resolves
# as if the batch were stored. Only the optional onError reports the loss. The plain DurableStream.append(), which is not safe to
# repeat, does retry. Seen: the producer makes 1 request and stores nothing; append() makes 2 and stores its text.
#
# This matters for a server that restarts or moves a stream: it has to hold a producer's request instead of refusing it.
#
# Installs the client in a temporary folder. A server on the loopback refuses each writer's first request. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts @durable-streams/client@0.2.7

cat >test.mjs <<'JAVASCRIPT'
import { once } from "node:events";
import { createServer } from "node:http";
import { DurableStream, IdempotentProducer } from "@durable-streams/client";

const EXPECTED = "flush() resolved after 503; append() resolved after 503,200";
const statuses = [];
const server = createServer((_, response) => {
  statuses.push(statuses.length ? 200 : 503);
  response.writeHead(statuses.at(-1), { "Stream-Next-Offset": "1" }).end();
}).listen(0, "127.0.0.1");
await once(server, "listening");
const outcome = async (call) => `${await call.then(() => "resolved", () => "rejected")} after ${statuses.splice(0)}`;

const stream = new DurableStream({ url: `http://127.0.0.1:${server.address().port}/log`, contentType: "text/plain" });
const producer = new IdempotentProducer(stream, "writer");
producer.append("text");
const seen = `flush() ${await outcome(producer.flush())}; append() ${await outcome(stream.append("text"))}`;
console.log(seen);
if (seen !== EXPECTED) console.error(`changed; it was ${EXPECTED}`);
process.exit(seen === EXPECTED ? 0 : 1);
JAVASCRIPT
timeout 60 node test.mjs
