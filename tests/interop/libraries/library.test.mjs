// What the vectors cannot say, because only the library for JavaScript has it.
import assert from "node:assert/strict";
import test from "node:test";
import {setImmediate} from "node:timers/promises";
import {Turn, fetchHandler} from "ringside";

test("a misspelt field is refused", () => {
  assert.throws(() => Object.assign(new Turn("k"), {state: 1}), TypeError);
});

test("an ArrayBuffer and a view of its part are binary", () => {
  const turn = new Turn("k"), {buffer} = Uint8Array.of(1, 2, 3);
  turn.broadcast(buffer);
  turn.broadcast(new DataView(buffer, 1, 1));
  assert.deepEqual(turn.effects.map(({base64}) => base64), ["AQID", "Ag=="]);
});

test("a change after the end of the response is logged once", async (context) => {
  const {mock: log} = context.mock.method(console, "error", () => {});
  const turns = [];
  await fetchHandler((_, turn) => {
    turns.push(turn);
    return new Response();
  })(new Request("http://localhost", {headers: {"Ringside-Key": "k", "Ringside-State": "[]"}}));
  turns[0].value.push(1);
  turns[0].value.push(2);
  await setImmediate();
  assert.equal(log.callCount(), 1);
});
