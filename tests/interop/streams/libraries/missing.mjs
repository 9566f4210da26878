// The protocol's client follows a stream that does not exist. The owner dies, and the next owner creates the stream.
import assert from "node:assert/strict";
import { DurableStream, stream } from "@durable-streams/client";
import { API, INGRESS, assertReads, follow, killOwner, serveApp, until } from "./stage.mjs";

const writeUrl = `${API}/v1/stream/tea/log`;
let liveReads = 0;

await serveApp((request) => {
  if (request.url.includes("live=")) liveReads++;
  return follow("log");
});
const readers = [];
for (const live of ["sse", "long-poll"]) {
  for (const offset of ["-1", "now"]) {
    readers.push(assertReads(await stream({ url: `${INGRESS}/chats/tea/log`, live, offset }), ["first", "second"], `${live} from ${offset}`));
  }
}
await until(() => liveReads >= readers.length, "all readers wait");
await killOwner("tea");
assert.equal((await fetch(writeUrl)).status, 404, "a reader has created the stream");

const log = await DurableStream.create({ url: writeUrl, contentType: "application/json", body: '["first"]' });
await log.append('"second"');
await log.close();
await Promise.all(readers);
process.exit();
