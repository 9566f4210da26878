#!/usr/bin/env bash
# @durable-streams/server 0.3.7 with @durable-streams/client 0.2.7 (Node.js 20.20): the appends "Hello" and " world" to a text stream
# arrive as "Hello world" by long polls, and as "Helloworld" by SSE. The server writes each line directly after "data:", and a reader
# of SSE removes one space there.
#
# This matters for the tokens of a language model, of which most begin with a space. A server avoids it by writing a further space
# before a line that begins with one.
#
# Installs both in a temporary folder, and follows a stream in each way over the loopback. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts @durable-streams/server@0.3.7 @durable-streams/client@0.2.7

cat >test.mjs <<'JAVASCRIPT'
import { DurableStream, stream } from "@durable-streams/client";
import { DurableStreamTestServer } from "@durable-streams/server";

const EXPECTED = '{"long-poll":"Hello world","sse":"Helloworld"}';
const server = await new DurableStreamTestServer({ port: 0 }).start();
const texts = {};
for (const live of ["long-poll", "sse"]) {
  const url = `${server}/${live}`;
  const writer = await DurableStream.create({ url, contentType: "text/plain" });
  await writer.append("Hello");
  const reader = (await stream({ url, live, offset: "-1" })).textStream().getReader();
  texts[live] = (await reader.read()).value;
  await writer.append(" world");
  texts[live] += (await reader.read()).value;
}
const seen = JSON.stringify(texts);
console.log(seen);
if (seen !== EXPECTED) console.error(`changed; it was ${EXPECTED}`);
process.exit(seen === EXPECTED ? 0 : 1);
JAVASCRIPT
timeout 60 node test.mjs
