// What a Turn of the library for JavaScript does in an app's unit tests, without a daemon.
import assert from "node:assert/strict";
import test from "node:test";
import {RingsideError, Turn} from "ringside-sdk";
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
  turn.value = 5;
  assert.equal(await turn.get("k"), 5);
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
  await assert.rejects(turn.call("b", "/p", 1, {idempotencyKey: ""}), /cannot be empty/);
  await assert.rejects(turn.call("b", "/p", 1, {headers: {"A: b\r\nC": "d"}}), /valid HTTP token/);
  for (const headers of [{"content-Length": "0"}, new Headers({"Ringside-Call-Chain": "1"})]) {
    await assert.rejects(turn.call("b", "/p", 1, {headers}), /the library sets/);
  }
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
  assert.deepEqual(turn.liveEffects, [{key: "room", broadcast: true, json: {n: 1}, except: "a"}, {key: "k", socket: "a", text: "hi"}]);
  assert.deepEqual(turn.effects, []);
});

test("a stream is paged backwards, and followed from a position", async () => {
  const turn = new Turn("k");
  turn.streams["k/s"] = [1, 2, 3];
  const newest = await turn.readPage("s", {last: 2}), older = await turn.readPage("s", {last: 2, before: newest.start});
  assert.deepEqual([newest.entries, older.entries, (await turn.readPage("s", {last: 2, before: older.start})).entries], [[2, 3], [1], []]);
  turn.follow("s", {offset: newest.end});
  assert.deepEqual([turn.followed, turn.followedFrom], ["s", {offset: "3"}]);
  turn.follow("s", {last: 0});
  assert.deepEqual(turn.followedFrom, {offset: "now"});
  for (const options of [{offset: "now", last: 1}, {offset: "1; type=a"}, {last: -1}, {from: 1}]) assert.throws(() => turn.follow("s", options));
});

test("a failed step can be retried, with the idempotency key that all libraries derive", async () => {
  const turn = new Turn("k", undefined, {messageId: "1"});
  await assert.rejects(turn.step("é", () => Promise.reject(new Error("down"))), /down/);
  assert.equal(await turn.step("é", (key) => key), "0b54d42a0d9a00bd9a66c8c63466fbc0b8d4a70dabae2445278108ad417210c0");
});

test("a mistyped time, close code or reason throws and changes nothing", () => {
  const turn = new Turn("k");
  for (const field of ["ttl", "alarm", "socketTtl"]) {
    turn[field] = "1h";
    for (const typo of ["soon", 30]) assert.throws(() => turn[field] = typo, new RegExp(`${field} must be a duration`));
    assert.equal(turn[field], "1h");
  }
  for (const code of [999, 1004, 1006, 1015, 2999, 5000, "1000"]) assert.throws(() => turn.disconnect("1", code), /close code/);
  assert.throws(() => turn.disconnectAll(1000, "é".repeat(62)), /limit is 123/);
  assert.deepEqual(turn.effects, []);
});

test("effects are accepted up to ringside's fixed limits", async () => {
  let turn = new Turn("k");
  for (const [add, limit] of [[(data) => turn.send("b", "/", data), 2 ** 18], [(data) => turn.append("s", data), 2 ** 21],
                              [(data) => turn.broadcast(data + "xx"), 2 ** 20], [(data) => turn.broadcastLive(data + "xx"), 2 ** 20]]) {
    await assert.rejects(async () => add("x".repeat(limit - 1)), new RegExp(`has ${limit + 1} bytes`));
    await add("x".repeat(limit - 2));
  }
  turn = new Turn("k");
  for (const [add, most, error] of [[() => turn.send("b", "/"), 10000, /10000 jobs/], [() => turn.append("s", 1), 1000, /1000 stream appends/],
                                    [() => turn.emit("id", Buffer.alloc(2 ** 20)), 8, /in total/]]) {
    for (let i = 0; i < most; i++) add();
    assert.throws(add, error);
  }
  assert.equal(turn.effects.length, 11008);
});

test("a step cannot change the turn, but concurrent code can", async () => {
  const turn = new Turn("k", undefined, {messageId: "1"});
  let resume;
  const slow = turn.step("slow", async () => {
    await new Promise((resolve) => resume = resolve);
    for (const change of [() => turn.items.put("a", 1), () => turn.send("b", "/"), () => turn.append("s", 1), () => turn.value = 1]) {
      assert.throws(change, /inside the step "slow"/);
    }
    await turn.broadcastLive("progress");
    return turn.items.names();
  });
  turn.items.put(await turn.step("fast", () => "beside"), 1);
  resume();
  assert.deepEqual([await slow, turn.effects, turn.value], [["beside"], [], undefined]);
});
