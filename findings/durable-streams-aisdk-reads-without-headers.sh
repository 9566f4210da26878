#!/usr/bin/env bash
# @durable-streams/aisdk-transport 0.0.7 (Node.js 20.20): the options `headers` and `fetchClient`, and the headers of a single call, apply
# to the POST of a message but not to the GET that reads the answer, even on the same origin. Seen: the POST has the headers from all
# three sources, and the GET has none.
#
# This matters for an app that expects a header in each request, such as a token or a tenant: the model runs, and the read is refused.
#
# Installs the transport in a temporary folder. A server on the loopback notes the headers. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --prefix . --silent --no-audit --no-fund --ignore-scripts \
    @durable-streams/aisdk-transport@0.0.7 ai@6.0.347

timeout 60 node --input-type=module - <<'JS'
import { once } from "node:events";
import { createServer } from "node:http";
import { createDurableChatTransport } from "@durable-streams/aisdk-transport";

const EXPECTED = { POST: ["x-call", "x-fetch", "x-option"], GET: [] };
const WHOLE = { "Content-Type": "application/json", "Stream-Next-Offset": "1", "Stream-Up-To-Date": "true", "Stream-Closed": "true" };
const seen = {};

const server = createServer((request, response) => {
  seen[request.method] = Object.keys(request.headers).filter((name) => name.startsWith("x-")).sort();
  if (request.method === "POST") response.writeHead(201, { Location: "/chat/answer" }).end();
  else response.writeHead(200, WHOLE).end('[{"type": "finish"}]');
});
await once(server.listen(0, "127.0.0.1"), "listening");

const transport = createDurableChatTransport({
  api: `http://127.0.0.1:${server.address().port}/chat`,
  headers: { "X-Option": "1" },
  fetchClient: (url, options) => fetch(url, { ...options, headers: { ...options.headers, "X-Fetch": "1" } }),
});
await transport.sendMessages({ trigger: "submit-message", chatId: "tea", messages: [], headers: { "X-Call": "1" } });
console.log(JSON.stringify(seen));
const changed = JSON.stringify(seen) !== JSON.stringify(EXPECTED);
if (changed) console.error(`changed; it was ${JSON.stringify(EXPECTED)}`);
process.exit(changed ? 1 : 0);
JS
