// The handlers of test_libraries_invisible.py: handlers.mjs express|listener|fetch none|outer|inner.
// The second argument puts ringside's middleware outside or inside the other middleware, or leaves it out.
import {createHash} from "node:crypto";
import {once} from "node:events";
import {createReadStream} from "node:fs";
import {createServer} from "node:http";
import {resolve} from "node:path";
import {Readable} from "node:stream";
import {text} from "node:stream/consumers";
import {finished, pipeline} from "node:stream/promises";
import {setTimeout as sleep} from "node:timers/promises";
import {serve} from "@hono/node-server";
import compression from "compression";
import express from "express";
import session from "express-session";
import {Hono} from "hono";
import {compress} from "hono/compress";
import {getSignedCookie, setSignedCookie} from "hono/cookie";
import {cors} from "hono/cors";
import {RETAINED_304_HEADERS, etag} from "hono/etag";
import {HTTPException} from "hono/http-exception";
import {streamSSE} from "hono/streaming";
import morgan from "morgan";
import {fetchHandler, listener, middleware} from "ringside-sdk";

const [adapter, place] = process.argv.slice(2), port = Number(process.env.PORT), hostname = "127.0.0.1";
const PAGE = "<p>hello</p>".repeat(500), TEXT = {"Content-Type": "text/plain"};
const fail = () => { throw new Error("the handler fails"); };

function change(turn, size) {
  if (turn && size) turn.value = ["x".repeat(Number(size))];
}

function* noise(lines) {
  for (let line = 0; line < lines; line++) yield createHash("sha512").update(String(line)).digest("hex").repeat(line < 200 ? 8 : 800) + (line === 200 ? "<stop>" : "\n");
}

async function* broken() {
  yield PAGE;
  await sleep(50);
  fail();
}

const ofNode = {
  empty: (_, response) => response.end(),
  text: (_, response) => response.setHeader("Content-Type", "text/plain").end(PAGE),
  large: (_, response) => response.end(Buffer.alloc(20 * 2 ** 20, "x")),
  encodings: (_, response) => { response.write("6869", "hex"); response.end("é", "latin1"); },
  no_content: (_, response) => response.writeHead(204).end(),
  status_text: (_, response) => response.writeHead(201, "Made", TEXT).end("made"),
  header_list: (_, response) => response.writeHead(200, ["X-Tag", "a", "X-Tag", "b"]).end(),
  unavailable: (_, response) => response.writeHead(503, {"Retry-After": "1"}).end("later"),
  echo: async (request, response) => response.end(await text(request)),
  async reads_in_part(request, response) {
    for await (const _ of request) break;
    response.setHeader("Connection", "close").end("enough");
  },
  chunks: (_, response) => { response.setHeader("Content-Type", "text/plain").write(PAGE); setTimeout(() => response.end(PAGE), 10); },
  pipe: (_, response) => void createReadStream("page.html").pipe(response),
  pipeline: (_, response) => pipeline(Readable.from(noise(150)), response),
  endless: (_, response) => pipeline(Readable.from(noise(Infinity)), response.writeHead(200, TEXT)).catch(() => {}),
  async backpressure(_, response) {
    for (const line of noise(150)) if (!response.write(line)) await once(response, "drain");
    response.end();
  },
  events(_, response) {
    response.writeHead(200, {"Content-Type": "text/event-stream"}).flushHeaders();
    response.write("data: <stop>\n\n");
    response.flush();
  },
  trailers(_, response) {
    response.writeHead(200, {Trailer: "X-Sum"}).write("a");
    response.addTrailers({"X-Sum": "1"});
    response.end();
  },
  early_hints: (_, response) => { response.writeEarlyHints({link: "</a.css>; rel=preload"}); response.end("hinted"); },
  closing: (_, response) => response.setHeader("Connection", "close").end("bye"),
  async awaits_its_end(_, response) { await finished(response.end("done")); },
  flags(_, response) {
    const before = response.headersSent;
    response.write("a");
    response.end(JSON.stringify([before, response.headersSent, response.writableEnded, response.statusCode]));
  },
  late_header(_, response) {
    response.write("a");
    response.statusCode = 404;
    try { response.setHeader("X-Late", "1"); } catch (error) { response.write(error.code); }
    response.end();
  },
  bad_header(_, response) {
    try { response.writeHead(200, {"X-Bad": "a\nb"}); } catch (error) { response.writeHead(400, "Bad", {"X-Bad": ""}).end(error.code); }
  },
  ends_twice: (_, response) => { response.on("error", () => {}).end("one"); response.end(); },
  session(request, response) {
    request.session.visits = (request.session.visits ?? 0) + 1;
    response.end(`visit ${request.session.visits}`);
  },
  session_stream(request, response) {
    request.session.visits = (request.session.visits ?? 0) + 1;
    Readable.from(["visit ", String(request.session.visits)]).pipe(response);
  },
  fails_after_the_head: (_, response) => pipeline(Readable.from(broken()), response).catch(() => {}),
  // Only for jobs.
  async job_fails_after_its_response(_, response) { response.end("done"); await sleep(50); fail(); },
  job_fails_at_once_after_its_response(_, response) { response.end("done"); fail(); },
  async job_fails_in_its_body(_, response) { response.write("half"); await sleep(50); fail(); },
  job_fails_by_a_change_after_its_response(request, response) { response.end("done"); request.turn.value.push("late"); },
  async job_fails_by_a_later_change(request, response) { response.end("done"); await sleep(50); request.turn.value.push("late"); },
  async job_outlasts_the_idle_timeout(_, response) { response.end("done"); await sleep(2500); },
};

const ofExpress = {
  ...ofNode,
  json: (_, response) => response.json({page: PAGE}),
  file: (_, response) => response.sendFile(resolve("page.html")),
  download: (_, response) => response.download("large.bin"),
  missing_file: (_, response) => response.sendFile(resolve("missing")),
  static: (request, response, next) => express.static(".")(Object.assign(request, {url: "/page.html"}), response, next),
  redirect: (_, response) => response.cookie("a", "1").cookie("b", "2").redirect("/text"),
  unrouted: (_, __, next) => next(),
  throws: fail,
  rejects: async () => { await sleep(1); fail(); },
  refuses: (_, __, next) => next(Object.assign(new Error("no"), {status: 403})),
  responds_twice: (_, response) => { response.status(403).json({error: "log in"}); response.status(200).json({ordered: true}); },
  responds_and_goes_on: (_, response, next) => { response.status(401).send("log in"); next(); },
  async throws_after_the_head(_, response) { await new Promise((done) => response.write("half", done)); fail(); },
};

const bytes = (lines) => Readable.toWeb(Readable.from(lines, {objectMode: false}));
const SHARED = new Response(null, {status: 204});
const ofHono = {
  empty: (c) => c.body(null),
  text: (c) => c.text(PAGE),
  json: (c) => c.json({page: PAGE}),
  html: (c) => c.html(PAGE, 201),
  large: (c) => c.body(new Uint8Array(20 * 2 ** 20)),
  blob: () => new Response(new Blob([PAGE], {type: "text/csv"})),
  no_content: (c) => c.body(null, 204),
  shared: () => SHARED,
  redirect: (c) => c.redirect("/text"),
  immutable: () => Response.redirect("http://example.com/", 301),
  cookies: () => new Response("", {headers: [["Set-Cookie", "a=1"], ["Set-Cookie", "b=2"]]}),
  unavailable: (c) => c.text("later", 503),
  echo: (c) => c.body(c.req.raw.body),
  file: (c) => c.body(Readable.toWeb(createReadStream("page.html")), 200, {"Content-Type": "text/html"}),
  sized_file: (c) => c.body(Readable.toWeb(createReadStream("page.html")), 200, {"Content-Length": String(PAGE.length)}),
  chunks: (c) => c.body(bytes(noise(150)), 200, TEXT),
  endless: (c) => c.body(bytes(noise(Infinity))),
  events: (c) => streamSSE(c, async (stream) => { await stream.writeSSE({data: "<stop>"}); await new Promise((done) => stream.onAbort(done)); }),
  tagged: (c) => c.text(PAGE),
  unrouted: (c) => c.notFound(),
  throws: fail,
  refuses: () => new HTTPException(403, {message: "no"}).getResponse(),
  async session(c) {
    const visits = Number(await getSignedCookie(c, "secret", "visits") ?? 0) + 1;
    await setSignedCookie(c, "visits", String(visits), "secret");
    return c.text(`visit ${visits}`);
  },
  fails_after_the_head: (c) => c.body(bytes(broken())),
  job_fails_in_its_body: (c) => c.body(bytes(broken())),
};

const others = [morgan("tiny"), compression(), session({secret: "secret", resave: false, saveUninitialized: false})];
const listen = (app) => createServer({keepAliveTimeout: 1000}, app).listen(port, hostname);
if (adapter === "express") {
  const app = express().set("env", "production").use({none: others, outer: [middleware(), others], inner: [others, middleware()]}[place]);
  app.get("/", (_, response) => response.json(Object.keys(ofExpress)));
  app.use((request, _, next) => next(change(request.turn, request.headers["x-change"])));
  for (const [name, handler] of Object.entries(ofExpress)) app.all(`/${name}`, handler);
  listen(app);
} else if (adapter === "listener") {
  function dispatch(request, response) {
    change(request.turn, request.headers["x-change"]);
    return request.url === "/" ? response.end(JSON.stringify(Object.keys(ofNode))) : ofNode[request.url.slice(1)](request, response);
  }
  const withOthers = (handler) => async (request, response) => {
    for (const other of others) await new Promise((next) => other(request, response, next));
    return handler(request, response);
  };
  listen({none: withOthers(dispatch), outer: listener(withOthers(dispatch)), inner: withOthers(listener(dispatch))}[place]);
} else {
  // etag replaces the response with a 304. If it is outside fetchHandler, it must be told to keep the turn's header.
  const tags = etag(place === "inner" ? {retainedHeaders: [...RETAINED_304_HEADERS, "ringside-state"]} : {});
  const app = new Hono().use(cors(), compress()).use("/tagged", tags);
  app.get("/", (c) => c.json(Object.keys(ofHono)));
  for (const [name, handler] of Object.entries(ofHono)) {
    const run = (_, turn, c) => { change(turn, c.req.header("x-change")); return handler(c); };
    app.all(`/${name}`, (c) => place === "inner" ? fetchHandler(run)(c.req.raw, c) : run(null, c.env.turn, c));
  }
  serve({fetch: place === "outer" ? fetchHandler((request, turn) => app.fetch(request, {turn})) : app.fetch, port, hostname});
}
