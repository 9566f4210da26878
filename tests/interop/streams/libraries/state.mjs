// The state library: collections follow inserts, updates and deletions, by SSE and by long polls, while the owner dies.
import assert from "node:assert/strict";
import { DurableStream } from "@durable-streams/client";
import { createStateSchema } from "@durable-streams/state";
import { createStreamDB } from "@durable-streams/state/db";
import { z } from "zod";
import { API, INGRESS, follow, killOwner, serveApp, until } from "./stage.mjs";

const contentType = "application/json";
const state = createStateSchema({ users: { type: "user", primaryKey: "id", schema: z.object({ id: z.string(), cups: z.number() }) } });
const ids = Array.from({ length: 100 }, (_, number) => `user${number}`);

async function open(live) {
  const db = createStreamDB({ streamOptions: { url: `${INGRESS}/chats/tea/users`, contentType }, live, state });
  await db.preload();
  return db.collections.users;
}

await serveApp(() => follow("users"));
const log = await DurableStream.create({ url: `${API}/v1/stream/tea/users`, contentType });
const write = (events) => Promise.all(events.map((event) => log.append(JSON.stringify(event))));
const followers = [await open("sse"), await open("long-poll")];

await write(ids.map((id) => state.users.insert({ value: { id, cups: 0 } })));
await until(() => followers.every((users) => users.size === ids.length), "all have the inserts");
await killOwner("tea");
await write(ids.map((id) => state.users.update({ value: { id, cups: 1 } })));
await write([state.users.delete({ key: ids[0] })]);
await until(() => followers.every((users) => !users.has(ids[0])), "all have the deletion");

for (const users of [...followers, await open("sse")]) {
  assert.deepEqual(new Map(users.map(({ id, cups }) => [id, cups])), new Map(ids.slice(1).map((id) => [id, 1])));
}
process.exit();
