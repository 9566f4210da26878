// The protocol's client with `last` and `limit`. It repeats them in each request, beside the offset that it has reached.
import assert from "node:assert/strict";
import { DurableStream, stream } from "@durable-streams/client";
import { API, INGRESS, assertReads, follow, killOwner, serveApp } from "./stage.mjs";

const url = `${INGRESS}/chats/tea/log`;
const numbers = Array.from({ length: 50 }, (_, number) => number);

await serveApp(() => follow("log"));
const log = await DurableStream.create({ url: `${API}/v1/stream/tea/log`, contentType: "application/json" });
const write = (messages) => Promise.all(messages.map((message) => log.append(JSON.stringify(message))));
await write(numbers.slice(0, 25));

const pages = [];
let page;
do {
  page = await stream({ url, offset: page?.offset, live: false, params: { limit: "10" } });
  pages.push(await page.json());
} while (!page.upToDate);
assert.deepEqual(pages, [numbers.slice(0, 10), numbers.slice(10, 20), numbers.slice(20, 25)]);

const readers = [];
for (const live of ["sse", "long-poll"]) {
  for (const [params, first] of [[{ last: "5" }, 20], [{ limit: "7" }, 0], [{ last: "5", limit: "2" }, 20]]) {
    readers.push(assertReads(await stream({ url, live, params }), numbers.slice(first), `${live} with ${JSON.stringify(params)}`));
  }
}
await killOwner("tea");
await write(numbers.slice(25));
await log.close();
await Promise.all(readers);
process.exit();
