// The tests that turn.items must pass both in memory and against the daemon.
import assert from "node:assert/strict";
import test from "node:test";

// `newKey` returns a function that runs a handler in a turn of a key of its own, and resolves once the turn has committed.
export function testItems(newKey) {
  test("a bound that is undefined deletes nothing, and list explains its options", () => newKey()(async ({items}) => {
    items.put("a/1", 1);
    assert.throws(() => items.deleteRange({prefix: "a/", end: undefined}), /end is undefined/);
    await assert.rejects(items.list({limit: "5"}), /must be a number, not string/);
    assert.deepEqual(await items.names({after: null, end: undefined}), ["a/1"]);
  }));

  test("JSON can be nested 200 levels deep", () => newKey()(async ({items}) => {
    const deepest = JSON.parse("[".repeat(200) + JSON.stringify('"[{'.repeat(300)) + "]".repeat(200));
    assert.throws(() => items.put("a", {deepest}), /200 levels/);
    items.put("a", deepest);
    items.put("b", Array(300).fill([]));
    assert.deepEqual(await items.get("a"), deepest);
  }));

  test("changes that are too large for one call are split", () => newKey()(async ({items}) => {
    for (let i = 0; i < 4300; i++) items.put("\x01".repeat(1000) + i, 0);
    assert.equal(await items.count(), 4300);
  }));

  test("items are read back in the same turn and in later ones", async () => {
    const inTurn = newKey();
    const stored = [["a/b c+d%&=?#", {n: 2n ** 63n, text: "é\x7f"}], ["..", null], ["bytes", Buffer.of(0, 255)], ["empty", Buffer.of()], ["text", ""], ["zero", 0]];
    async function check({items}) {
      for (const [name, value] of stored) assert.deepEqual(await items.get(name), value);
      assert.equal(await items.get("missing"), undefined);
      assert.deepEqual(new Map(await items.list()), new Map(stored));
    }
    await inTurn(({items}) => stored.forEach(([name, value]) => items.put(name, value)));
    await inTurn(check);
    await inTurn(({items}) => items.deleteAll());
    await inTurn(async (turn) => {
      assert.equal(await turn.items.count(), 0);
      for (const [name, value] of stored) turn.items.put(name, value);
      await check(turn);
    });
    await inTurn(check);
  });

  test("an item is a copy of the handler's data", () => newKey()(async ({items}) => {
    const value = [1];
    items.put("a", value);
    value.push(2);
    (await items.get("a")).push(3);
    assert.deepEqual(await items.get("a"), [1]);
  }));

  test("changes apply in order, whether or not a read comes between them", async () => {
    const inTurn = newKey();
    await inTurn(async ({items}) => {
      for (const name of ["a", "b", "c", "d"]) items.put(name, 1);
      assert.equal(await items.count(), 4);
      items.delete("a");
      items.delete("missing");
      items.deleteRange({start: "b", end: "d"});
      items.put("c", 2);
    });
    await inTurn(async ({items}) => assert.deepEqual(await items.list(), [["c", 2], ["d", 1]]));
  });

  test("ranges combine, and names are ordered by their UTF-8 bytes", () => newKey()(async ({items}) => {
    const all = ["B", "a", "a b", "a/1", "a/2", "a/3", "b", "é", "\ufffd", "😀"];
    for (const name of [...all].reverse()) items.put(name, 1);
    for (const [options, expected] of [
      [undefined, all], [{prefix: "", start: "", after: undefined}, all], [{prefix: "a/"}, ["a/1", "a/2", "a/3"]], [{prefix: "a "}, ["a b"]],
      [{prefix: "a", start: "a/2", end: "a/3"}, ["a/2"]], [{start: "\ufffd"}, ["\ufffd", "😀"]], [{start: "b", end: "b"}, []],
      [{start: "a\0", end: "a/1\0"}, ["a b", "a/1"]], [{after: "a/1", limit: 2}, ["a/2", "a/3"]], [{reverse: true, limit: 2}, ["😀", "\ufffd"]],
      [{reverse: true, start: "a/1", end: "b", after: "a/3"}, ["a/2", "a/1"]],
    ]) {
      assert.deepEqual(await items.names(options), expected);
      assert.deepEqual(await items.list(options), expected.map((name) => [name, 1]));
    }
    assert.deepEqual([await items.count(), await items.count({prefix: "a", start: "a/2"})], [10, 2]);
  }));

  test("reads span as many calls as they need", async () => {
    const inTurn = newKey(), names = Array.from({length: 2100}, (_, i) => String(i).padStart(4, "0"));
    const long = names.slice(0, 9).map((name) => "é".repeat(510) + name);
    await inTurn(({items}) => [...names, ...long].forEach((name) => items.put(name, name)));
    await inTurn(async ({items}) => {
      assert.deepEqual(await items.names(), [...names, ...long]);
      assert.deepEqual(await items.names({end: "2000", reverse: true, limit: 1001}), names.slice(999, 2000).reverse());
      const wanted = [...long, ...names.slice(0, 250)];
      assert.deepEqual([...await items.getMany(["missing", ...wanted, "0000"])], wanted.map((name) => [name, name]));
      assert.deepEqual(await items.getMany([]), new Map());
    });
  });

  test("the largest items are stored and read, however many there are", async () => {
    const inTurn = newKey(), names = [..."abcdefghijklmnopqr"], value = "x".repeat(2 ** 20 - 2);
    await inTurn(({items}) => {
      for (const name of names.slice(0, 15)) items.put(name, value);
      assert.throws(() => items.put("p", value), /16 MiB/);
    });
    await inTurn(({items}) => names.slice(15).forEach((name) => items.put(name, value)));
    await inTurn(async ({items}) => {
      for (const found of [await items.getMany(names), await items.list()]) {
        assert.deepEqual([...found].map(([name, each]) => [name, each === value]), names.map((name) => [name, true]));
      }
    });
  });

  test("a bad call throws at once, and the turn goes on", async () => {
    const inTurn = newKey();
    await inTurn(async ({items}) => {
      for (const [name, error] of [["", /empty/], [7, /must be a string/], ["a\0", /NUL/], ["\ud83d", /surrogate/], ["é".repeat(513), /1026 bytes.* 1024/]]) {
        assert.throws(() => items.put(name, 1), error);
        assert.throws(() => items.delete(name), error);
        await assert.rejects(items.get(name), error);
        await assert.rejects(items.getMany(["a", name]), error);
      }
      for (const [value, error] of [[undefined, /use delete/], [new Set(), /would not survive/], [Buffer.alloc(2 ** 20 + 1), /"a" has 1048577 bytes/]]) {
        assert.throws(() => items.put("a", value), error);
      }
      for (const [range, error] of [[undefined, /needs a prefix/], [{prefix: undefined}, /needs a prefix/], [{end: ""}, /empty/],
                                    [{start: "😀", end: "\ufffd"}, /swap them/], [{prefx: "a"}, /unknown option/], ["a", /must be an object/]]) {
        assert.throws(() => items.deleteRange(range), error);
      }
      await assert.rejects(items.list({limit: -1}), /limit must be/);
      assert.deepEqual(await items.list({limit: 0}), []);
      assert.throws(() => items.deleteRange({prefix: ""}), /deleteAll/);
      await assert.rejects(items.count({limit: 1}), /unknown option/);
      await assert.rejects(items.getMany("ab"), /array of names/);
      for (let i = 0; i < 10000; i++) items.put(`${i}`, i);
      assert.throws(() => items.delete("0"), /at most 10000/);
    });
    await inTurn(async ({items}) => assert.equal(await items.count(), 10000));
  });

  test("a long key leaves less room for a name", () => newKey("é ".repeat(200))(async ({items, key}) => {
    const name = "n".repeat(2600 - encodeURIComponent(key).length);
    assert.throws(() => items.put(name + "n", 1), /2601 bytes/);
    items.put(name, 1);
    assert.equal(await items.get(name), 1);
  }));
}
