// The adapters for Fetch API handlers, Express and node:http. Each begins a turn, and adds its changes to the response.
"use strict";
const {finished} = require("node:stream/promises");
const {RingsideError, TurnAborted} = require("./api.js");
const {Turn, BEGIN, END, FINISH, IS_MUTABLE, VERIFY} = require("./turn.js");

const HELD_BYTES = 16 * 2 ** 20; // the most output that a response may buffer while it is held back

// ringside takes a 2xx response to a job, an alarm or a socket event as its acknowledgement. The adapters hold such a
// response back until the handler has finished, so that a late error still gets the event retried or refused.
const isEvent = (field) => ["ringside-message-id", "ringside-alarm", "ringside-socket-event"].some(field);
const isSuccess = (status) => status >= 200 && status < 300;
const tooLarge = () => new Error(`the response to a job, an alarm or a socket event exceeds ${HELD_BYTES} bytes`);

function logFailure(error) {
  if (!(error instanceof TurnAborted)) console.error(error);
}

async function inOrder(calls) {
  for (const each of calls) await each();
}

function fetchHandler(handler) {
  // Some servers, such as Hono's for Node.js, turn a rejection into an empty 500 without logging it.
  return (request, ...rest) => respond(request, rest).catch((error) => {
    logFailure(error);
    throw error;
  });

  async function respond(request, rest) {
    const field = (name) => request.headers.get(name);
    const turn = await Turn[BEGIN](field);
    const response = await handler(request, turn, ...rest);
    const {headers, calls} = turn[FINISH](response?.status ?? 200); // Bun's handlers return nothing after an upgrade
    const isHeld = isEvent(field) && isSuccess(response?.status);
    const end = () => turn[END]();
    // The body is watched and not wrapped, so that the server can still tell its length.
    if (turn[IS_MUTABLE] && response?.body) finished(response.body).then(end, end);
    else end();
    if (!headers.length && !calls.length && !isHeld) return response;
    const body = isHeld && response.body ? await readAll(response.body) : response.body;
    await inOrder(calls).catch((error) => {
      body?.cancel(error).catch(console.error);
      throw error;
    });
    if (isHeld) turn[VERIFY]();
    // A copy, because the headers of a redirect are immutable, and an app may return one Response to many requests.
    return new Response(body, {status: response.status, statusText: response.statusText, headers: [...response.headers, ...headers]});
  }
}

async function readAll(stream) {
  const chunks = [];
  let size = 0;
  for await (const chunk of stream) {
    chunks.push(Buffer.from(chunk));
    if ((size += chunks.at(-1).length) > HELD_BYTES) throw tooLarge();
  }
  // A stream again, because Bun would give plain bytes the type application/octet-stream, and so make a socket's reply binary.
  return new ReadableStream({pull: (controller) => chunks.length ? controller.enqueue(chunks.shift()) : controller.close()});
}

function middleware() {
  return (request, response, next) => {
    if (request.turn) return next(); // an app and its router may both use the middleware
    const field = (name) => request.headers[name];
    function proceed(turn) {
      const run = attach(request, response, turn);
      if (isEvent(field)) watchRoutes(request, run);
      next();
    }
    const turn = Turn[BEGIN](field);
    if (turn instanceof Turn) proceed(turn);
    else turn.then(proceed).catch(next);
  };
}

// Express doesn't tell a middleware when an async handler has finished. But it sets request.route before it runs a
// route, which lets us wrap that route's handlers. The wrappers do nothing for requests that aren't in `runners`.
const runners = new WeakMap(), wrapped = new WeakSet();

function watchRoutes(request, run) {
  let route;
  function set(value) {
    route = value;
    for (const layer of route?.stack ?? []) {
      const {handle} = layer;
      if (wrapped.has(handle) || handle.length > 3) continue; // four parameters make an error handler
      layer.handle = (request, response, next) => {
        const handler = () => handle(request, response, next);
        return runners.has(request) ? runners.get(request)(handler) : handler();
      };
      wrapped.add(layer.handle);
    }
  }
  runners.set(request, run);
  set(request.route);
  Object.defineProperty(request, "route", {get: () => route, set, enumerable: true, configurable: true});
}

function listener(handler) {
  return async (request, response) => {
    try {
      let turn = Turn[BEGIN]((name) => request.headers[name]);
      if (!(turn instanceof Turn)) turn = await turn;
      await attach(request, response, turn)(() => handler(request, response, turn));
    } catch (error) {
      logFailure(error);
      if (!response.headersSent) {
        for (const name of response.getHeaderNames()) response.removeHeader(name);
        response.writeHead(500, {"Content-Length": 0}).end();
      } else if (!response.writableEnded) {
        response.destroy();
      }
    }
  };
}

// Adds the turn's headers in writeHead, which every way of responding goes through. The response is otherwise left alone,
// because other middleware relies on its methods taking effect at once. When it has to wait, its bytes wait in the socket.
// Returns a function that runs a handler, and keeps an acknowledgement back until that handler has finished.
function attach(request, response, turn) {
  request.turn = turn;
  response.once("close", () => turn[END]());
  const {writeHead} = response, running = new Set();
  const {socket} = request; // Node.js clears this field when a handler stops reading the body early
  let headers, fail;
  const failed = new Promise((_, reject) => fail = reject);
  failed.catch(() => {}); // only a held response awaits it

  function finish(status) {
    let changes;
    try {
      changes = turn[FINISH](status);
    } catch (error) { // writeHead may run in a stream's callback, where throwing would end the process
      changes = {headers: [], calls: [() => Promise.reject(error)]};
    }
    // A response whose calls are queued can't finish, so a handler that awaits its end would never return.
    const isHeld = isSuccess(status) && isEvent((name) => request.headers[name]) && !holdCalls;
    if (isHeld || changes.calls.length) {
      const release = holdCalls ? holdCalls() : holdSocket(response, socket, isHeld ? fail : () => {});
      const ready = Promise.all([inOrder(changes.calls), isHeld && Promise.race([failed, handlersHaveFinished()])]);
      ready.then(() => isHeld && turn[VERIFY]()).then(() => release(), (error) => {
        if (error) console.error(error);
        response.statusCode = 500; // for the app's access log
        release(error instanceof RingsideError ? error.code : "");
      });
    }
    return changes.headers;
  }

  async function handlersHaveFinished() {
    await new Promise((resolve) => response.once("finish", resolve));
    while (running.size) await Promise.allSettled(running);
  }

  response.writeHead = function (status, ...rest) {
    if (!this.headersSent) {
      headers ??= finish(status);
      const index = rest.findIndex((part) => part && typeof part === "object"), own = rest[index];
      // setHeader would make Node.js treat a list differently, and drop repeated names in some versions.
      if (Array.isArray(own)) {
        rest[index] = [...own, ...(Array.isArray(own[0]) ? headers : headers.flat())];
      } else {
        for (const [name, text] of headers) {
          const earlier = name === "Ringside-Effects" ? [this.getHeader(name) ?? []].flat().filter((each) => each !== text) : [];
          this.setHeader(name, earlier.length ? [...earlier, text] : text);
        }
      }
    }
    return writeHead.call(this, status, ...rest);
  };
  const usesSocket = request.httpVersionMajor !== 2 && !process.versions.bun && !process.versions.deno;
  const holdCalls = usesSocket ? undefined : prepareQueue(response, (status) => headers ??= finish(status));

  return (handler) => {
    const onError = (error) => {
      if (response.headersSent) fail(); // the caller logs the error. Before the head, it can still choose the status
      throw error;
    };
    try {
      const result = handler();
      if (typeof result?.then !== "function") return result;
      const done = Promise.resolve(result).catch(onError).finally(() => running.delete(done));
      running.add(done);
      return done;
    } catch (error) {
      return onError(error);
    }
  };
}

// Buffers what Node.js writes to the connection, and defers closing it. `onBreak` learns that the response can't complete.
// The function returned sends the buffered bytes or, if it is given a text, a 500 with that body in their place.
function holdSocket(response, socket, onBreak) {
  const chunks = [], deferred = [];
  let size = 0, idleTimeout;
  const originals = intercept(socket, ["_write", "_writev", "_final", "_destroy"], (name, parts) => {
    const isWrite = name.startsWith("_write");
    if (isWrite && size <= HELD_BYTES) {
      for (const {chunk, encoding} of name === "_writev" ? parts[0] : [{chunk: parts[0], encoding: parts[1]}]) {
        chunks.push(Buffer.from(chunk, encoding));
        size += chunks.at(-1).length;
      }
      return parts.at(-1)();
    }
    deferred.push([name, parts]);
    if (isWrite || !response.writableEnded) onBreak(isWrite ? tooLarge() : undefined);
  });
  // Once Node.js takes the response for sent, it starts the keep-alive timer, which would close the connection under us.
  function stopTimer() {
    idleTimeout = socket.timeout;
    socket.setTimeout(0);
  }
  response.once("finish", stopTimer);

  return (failure) => {
    const hasFailed = failure !== undefined;
    const head = `HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Length: ${failure?.length}\r\n\r\n`;
    size = Infinity;
    response.off("finish", stopTimer);
    if (idleTimeout) socket.setTimeout(idleTimeout);
    originals._write.call(socket, hasFailed ? Buffer.from(head + failure) : Buffer.concat(chunks), "buffer", (error) => {
      Object.assign(socket, originals);
      if (hasFailed || error) {
        socket.destroy(error);
        deferred.reverse(); // so that a deferred _destroy comes before any further write
      }
      for (const [name, parts] of deferred) socket[name](...parts);
    });
  };
}

// node:http2, Bun and Deno don't send a response through its socket, so there we have to queue the calls instead.
// `onStart` runs before the first call. It may use the function returned, which works like holdSocket.
function prepareQueue(response, onStart) {
  let queue, size = 0;
  const originals = intercept(response, ["writeHead", "flushHeaders", "write", "end"], (name, parts) => {
    onStart(name === "writeHead" ? parts[0] : response.statusCode);
    if (!queue) return originals[name].apply(response, parts);
    if (!(name === "writeHead" && queue.length) && queue.at(-1)?.[0] !== "end") queue.push([name, parts]);
    return name === "write" ? (size += parts[0].length) <= HELD_BYTES : response;
  });
  return () => {
    const {statusCode} = response;
    queue = [];
    Object.defineProperty(response, "headersSent", {value: true, configurable: true});
    const setters = intercept(response, ["setHeader"], () => {
      throw Object.assign(new Error("the headers have already been sent"), {code: "ERR_HTTP_HEADERS_SENT"});
    });
    return (failure) => {
      delete response.headersSent;
      Object.assign(response, setters, {statusCode: failure === undefined ? statusCode : 500});
      const calls = failure === undefined ? queue : [["end", [failure]]];
      if (failure !== undefined) for (const name of response.getHeaderNames()) response.removeHeader(name);
      queue = undefined;
      try {
        for (const [name, parts] of calls) originals[name].apply(response, parts);
      } catch (error) {
        console.error(error);
        response.destroy();
      }
      if (failure !== undefined) queue = [["end"]]; // drops whatever the handler still writes
      else if (size > HELD_BYTES) response.emit("drain");
    };
  };
}

function intercept(target, names, replacement) {
  const originals = Object.fromEntries(names.map((name) => [name, target[name]]));
  for (const name of names) target[name] = (...parts) => replacement(name, parts);
  return originals;
}

module.exports = {fetchHandler, listener, middleware};
