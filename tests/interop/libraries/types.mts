// TypeScript checks this file against the library's types. It isn't run.
import {RingsideError, Turn} from "ringside-sdk";

const turn = new Turn<{count: number}, {text: string}>("k", {count: 0}, {items: {a: {text: ""}}, messageId: "1", steps: {pay: 1}});
const texts: string[] = (await turn.items.list({prefix: "a", limit: 1, reverse: true})).map(([name, item]) => name + item.text);
const retry = new Turn("k", turn.value, {items: await turn.items.list(), steps: turn.steps});
const total: number = await retry.step("pay", async (key) => key.length) + await turn.call<number>("b", "/", texts, {idempotencyKey: true});
await turn.send("b", "/", total, {cron: "0 2 * * *"}).catch((error) => error instanceof RingsideError && error.body.detail);
turn.follow("s", {offset: (await turn.readPage("s", {last: 20})).end});
await turn.broadcastLive(await turn.get("b"), {key: "room"});
// @ts-expect-error: the item has another type
turn.items.put("a", 1);
// @ts-expect-error: another key's items are read-only
turn.itemsOf("b").delete("a");
// @ts-expect-error: the two positions exclude each other
turn.follow("s", {offset: "now", last: 1});
