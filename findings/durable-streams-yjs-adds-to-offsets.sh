#!/usr/bin/env bash
# @durable-streams/y-durable-streams 0.2.7 (Node.js 20.20): the protocol's offsets are opaque, but its own Yjs server calculates with them.
# If the offset of a snapshot has exactly one "_", the server reads what follows as a decimal number, adds 1, and tells the client to go
# on there. Seen: 07_0019 becomes 07_0020, the hexadecimal 07_10c8 becomes 07_0011, and 07-10c8 stays as it is.
#
# This matters for other servers of the protocol: a document works until its first snapshot, at 1 MiB. Then new users read from an offset
# that the server never gave out. A server avoids it with offsets that have no "_".
#
# Installs the package in a temporary folder. A server on the loopback has a snapshot at each offset. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --prefix . --silent --no-audit --no-fund --ignore-scripts \
    @durable-streams/y-durable-streams@0.2.7 yjs@13.6.33

timeout 60 node --input-type=module - <<'JS'
import { once } from "node:events";
import { createServer } from "node:http";
import { YjsServer } from "@durable-streams/y-durable-streams/server";
import * as Y from "yjs";

const EXPECTED = { "07_0019": "07_0020", "07_10c8": "07_0011", "07-10c8": "07-10c8" };

// Each document is named after the offset of its snapshot.
const streams = createServer((request, response) => {
  const snapshotOffset = request.url.match(/docs\/([^/]+)\/\.index/)?.[1];
  const type = snapshotOffset ? "application/json" : "application/octet-stream";
  response.writeHead(200, { "Content-Type": type, "Stream-Next-Offset": "99", "Stream-Up-To-Date": "true" });
  response.end(snapshotOffset ? JSON.stringify([{ snapshotOffset }]) : Y.encodeStateAsUpdate(new Y.Doc()));
});
await once(streams.listen(0, "127.0.0.1"), "listening");
const url = await new YjsServer({ dsServerUrl: `http://127.0.0.1:${streams.address().port}` }).start();

const seen = {};
for (const offset of Object.keys(EXPECTED)) {
  seen[offset] = (await fetch(`${url}/v1/yjs/app/docs/${offset}?offset=snapshot`)).headers.get("Stream-Next-Offset");
}
console.log(JSON.stringify(seen));
const changed = JSON.stringify(seen) !== JSON.stringify(EXPECTED);
if (changed) console.error(`changed; it was ${JSON.stringify(EXPECTED)}`);
process.exit(changed ? 1 : 0);
JS
