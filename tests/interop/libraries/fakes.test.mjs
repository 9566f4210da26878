// What a Turn of the library for JavaScript does in an app's unit tests, without a daemon.
import assert from "node:assert/strict";
import test from "node:test";
import {RingsideError, Turn} from "ringside";
import {testItems} from "./items.mjs";

testItems((key = "k") => {
  let items = [];
  return async (handler) => {
    const turn = new Turn(key, undefined, {items});
    await handler(turn);
    items = await turn.items.list();
  };
});

test("other keys have the values and items that the test gives them", async () => {
  const turn = new Turn("k", undefined, {items: {own: 1}});
  turn.otherValues.b = [1];
  turn.otherItems.b = {y: 2, x: 1};
  (await turn.get("b")).push(2);
  assert.deepEqual([await turn.get("b"), await turn.get("constructor")], [[1], undefined]);
  assert.deepEqual(await Promise.all(["b", "c", "k"].map((key) => turn.itemsOf(key).names())), [["x", "y"], [], ["own"]]);
  assert.deepEqual([turn.itemsOf("b").put, turn.itemsOf("k").put], [undefined, undefined]);
});

test("onCall responds to calls", async () => {
  const turn = new Turn("k");
  await assert.rejects(turn.call("b", "/p"), /set turn.onCall/);
  turn.onCall = (...parts) => parts;
  assert.deepEqual(await turn.call("b", "/p", {n: 1}, {timeout: "1s"}), ["b", "/p", {n: 1}, {timeout: "1s", method: "POST"}]);
  await assert.rejects(turn.call("b", "/p", new Date()), /would not survive/);
  await assert.rejects(turn.call("b", "/p", 1, {method: "get"}), /cannot have a body/);
  await assert.rejects(turn.call("b", "/p", 1, {retries: 1}), /unknown option/);
  turn.onCall = () => Promise.reject(new RingsideError(409, "", '{"left": 0}'));
  await assert.rejects(turn.call("b", "/p"), {apiStatus: 409, body: {left: 0}});
});

test("a retry replays the steps that were recorded", async () => {
  const keys = [], first = new Turn("k", undefined, {messageId: "1"});
  assert.deepEqual(await first.step("a", (key) => ({n: keys.push(key), gone: undefined})), {n: 1});
  assert.equal(await first.step("nothing", () => {}), null);
  await assert.rejects(first.step("a", assert.fail), /already used/);
  await assert.rejects(first.step("b", (key) => Promise.reject(new Error(`down ${keys.push(key)}`))), /down/);
  await assert.rejects(first.step("large", () => "x".repeat(2 ** 20)), /limit is 1 MiB/);
  await assert.rejects(first.step("n".repeat(257), assert.fail), /limit is 256/);

  const second = new Turn("k", undefined, {messageId: "1", steps: first.steps});
  assert.deepEqual([await second.step("a", assert.fail), await second.step("nothing", assert.fail)], [{n: 1}, null]);
  assert.equal(await second.step("b", (key) => key), keys[1]);
  assert.equal(new Set([...keys, await new Turn("k", undefined, {messageId: "2"}).step("b", (key) => key)]).size, 3);
  await assert.rejects(new Turn("k").step("a", assert.fail), /only a job has steps; send a job/);
});

test("live output is kept apart from the effects", async () => {
  const turn = new Turn("k");
  await turn.broadcastLive({n: 1}, {key: "room", except: "a"});
  await turn.emitLive("a", "hi");
  assert.deepEqual(turn.liveOutput, [{key: "room", broadcast: true, json: {n: 1}, except: "a"}, {key: "k", socket: "a", text: "hi"}]);
  assert.deepEqual(turn.effects, []);
});

test("a stream is paged backwards, and followed from a position", async () => {
  const turn = new Turn("k");
  turn.streams["k/s"] = [1, 2, 3];
  const newest = await turn.readPage("s", {last: 2}), older = await turn.readPage("s", {last: 2, before: newest.start});
  assert.deepEqual([newest.entries, older.entries, (await turn.readPage("s", {last: 2, before: older.start})).entries], [[2, 3], [1], []]);
  turn.follow("s", {offset: newest.end});
  assert.deepEqual([turn.followed, turn.followedFrom], ["s", {offset: "3"}]);
  for (const options of [{offset: "now", last: 1}, {offset: "1; type=a"}, {last: 0}, {from: 1}]) assert.throws(() => turn.follow("s", options));
});
