// keyed.mjs SYSTEM PORT [RINGSIDE_PORT]: a counter and a collection for each key, as each system's own guide would have them. durable.mjs is workerd's.
// count -> the new count;  fill(n) and add -> the number of items;  last -> 20 items, or all;  find(id) -> one item.
import http from "node:http";

const [system, port, api] = process.argv.slice(2);
const item = (id) => ({id, text: Buffer.from(crypto.getRandomValues(new Uint8Array(135))).toString("base64")}); // 200 bytes as JSON
const items = (from, n) => Array.from({length: n}, (_, i) => item(from + i));

if (system === "node") { // the floor: no store and no sidecar
  const counts = new Map();
  http.createServer((request, response) => request.resume().on("end", () =>
    response.end(String(counts.set(request.url, (counts.get(request.url) ?? 0) + 1).get(request.url))))).listen(port, "127.0.0.1");
}

if (system === "ringside") { // the form `items` uses ringside's library, and the others make the calls that it would make
  process.env.RINGSIDE_ADDR = `http://127.0.0.1:${api}`;
  const {listener} = await import("./library/ringside.js"), nameOf = (id) => String(id).padStart(7, "0");
  const onItems = { // the value is the number of items
    fill(turn, n) {
      for (const each of items(turn.value ??= 0, n)) turn.items.put(nameOf(each.id), each);
      return turn.value += n;
    },
    last: async (turn) => (await turn.items.list({reverse: true, limit: 20})).map(([, each]) => each),
    find: (turn, id) => turn.items.get(nameOf(id)),
  };
  const serveItems = listener(async (request, response, turn) => {
    const [, , action, n] = request.url.split("/");
    response.end(JSON.stringify(await onItems[action](turn, Number(n))));
  });
  const agent = new http.Agent({keepAlive: true, timeout: 2000});
  const call = (turn, method, path, body) => new Promise((done, fail) => {
    const headers = {"Ringside-Call-Chain": turn.headers["ringside-call-chain"], "Content-Type": "application/json"};
    http.request({host: "127.0.0.1", port: api, method, path: path.replace("@", turn.headers["ringside-key"]), agent, headers}, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (part) => text += part).on("end", () => response.statusCode < 300 ? done(text) : fail(new Error(text)));
    }).on("error", fail).end(body);
  });
  const value = async (turn) => JSON.parse(turn.headers["ringside-state-length"] ? await call(turn, "GET", "/v1/state/@") : turn.headers["ringside-state"] ?? "[]");
  const forms = {
    value: {
      async fill(turn, response, n) {
        const all = await value(turn), text = JSON.stringify(all.concat(items(all.length, n)));
        text.length > 4096 ? await call(turn, "PUT", "/v1/state/@", text) : response.setHeader("Ringside-State", text);
        return all.length + n;
      },
      last: async (turn) => (await value(turn)).slice(-20),
      find: async (turn, _, id) => (await value(turn)).find((each) => each.id === id),
    },
    stream: { // the value is the number of items. A stream has no index, so `find` reads all of it
      async fill(turn, response, n) {
        const had = Number(turn.headers["ringside-state"] ?? 0);
        response.setHeader("Ringside-State", had + n).setHeader("Ringside-Effects", JSON.stringify([{append: "items", json: items(had, n)}]));
        return had + n;
      },
      last: async (turn) => JSON.parse(await call(turn, "GET", "/v1/stream/@/items?last=20")),
      find: async (turn, _, id) => JSON.parse(await call(turn, "GET", "/v1/stream/@/items?offset=-1")).find((each) => each.id === id),
    },
  };
  http.createServer((request, response) => request.url.startsWith("/items/") ? serveItems(request, response) : request.resume().on("end", () => {
    const [, form, action, n] = request.url.split("/");
    if (!action) return response.end();
    if (action === "count") {
      const count = String(Number(request.headers["ringside-state"] ?? 0) + 1);
      return response.setHeader("Ringside-State", count).end(count);
    }
    forms[form][action](request, response, Number(n)).then((json) => response.end(JSON.stringify(json)), (error) => response.writeHead(500).end(error.message));
  })).listen(port, "127.0.0.1");
}

if (system === "restate") { // one entry for each item, which is fetched when it is needed
  const restate = await import("@restatedev/restate-sdk"), {shared} = restate.handlers.object;
  const counter = restate.object({name: "counter", handlers: {
    async count(ctx) {
      const n = (await ctx.get("n") ?? 0) + 1;
      ctx.set("n", n);
      return n;
    },
  }});
  const fixed = (id) => ({id, text: text.slice(id % 9000, id % 9000 + 180)}), text = items(0, 60).map((each) => each.text).join(""); // the same in a replay
  const list = restate.object({name: "list", options: {enableLazyState: true}, handlers: {
    async fill(ctx, n) {
      const had = await ctx.get("n") ?? 0;
      for (let id = had; id < had + n; id++) ctx.set(`item${id}`, fixed(id));
      ctx.set("n", had + n);
      return had + n;
    },
    last: shared(async (ctx) => {
      const n = await ctx.get("n"), count = Math.min(n, 20);
      return Promise.all(Array.from({length: count}, (_, i) => ctx.get(`item${n - count + i}`)));
    }),
    find: shared((ctx, id) => ctx.get(`item${id}`)),
  }});
  restate.serve({services: [counter, list], port: Number(port)});
}

if (system === "rivetkit") {
  const {actor, setup} = await import("rivetkit"), {db} = await import("rivetkit/db"), options = {sleepTimeout: 600000};
  const counter = actor({options, state: {n: 0}, actions: {
    async count(c) {
      const n = ++c.state.n;
      await c.saveState({immediate: true}); // otherwise the reply comes up to a second before the write
      return n;
    },
  }});
  const tables = new Set();
  const list = actor({options, db: db(), actions: {
    async fill(c, table, n) {
      if (!tables.has(table)) await c.db.execute(`CREATE TABLE "${table}" (id INTEGER PRIMARY KEY, text TEXT)`);
      tables.add(table);
      return (await c.db.execute(`INSERT INTO "${table}" (text) VALUES ${Array(n).fill("(?)")} RETURNING id`, ...items(0, n).map((each) => each.text))).at(-1).id;
    },
    last: (c, table) => c.db.execute(`SELECT * FROM "${table}" ORDER BY id DESC LIMIT 20`),
    find: async (c, table, id) => (await c.db.execute(`SELECT * FROM "${table}" WHERE id = ?`, id))[0],
  }});
  setup({use: {counter, list}}).start();
}
