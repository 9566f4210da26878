// A small HTTP/1.1 client with keep-alive, for the daemon on this host. node:http's client would double the CPU time that an app
// spends on a request that reads an item. There's no timer here, because ringside limits the time of each call.
"use strict";
const net = require("node:net");

const IDLE_MILLISECONDS = 2000; // shorter than ringside's limit, so that it never closes a connection as we start to use it
const IDLE_CONNECTIONS = 256;
const HEAD_BYTES = 2 ** 20; // far more than any response's headers, so that only a server other than ringside reaches it
const NO_BYTES = Buffer.alloc(0);
const idle = []; // the most recently used connection comes last

// `fields` is the text of the header lines, which the caller has validated. Resolves to {status, headers, body}.
function request(address, method, target, fields, body) {
  const now = performance.now();
  while (idle.length && now - idle[0].idleSince > IDLE_MILLISECONDS) idle.shift().close();
  const connection = idle.at(-1)?.address === address ? idle.pop() : new Connection(address);
  return connection.request(method, target, fields, body);
}

class Connection {
  idleSince = 0;
  #socket;
  #host = "localhost";
  #pending; // the request that is waiting for its response

  constructor(address) {
    this.address = address;
    if (address.startsWith("unix://")) {
      this.#socket = net.connect({path: address.slice("unix://".length)});
    } else if (address.startsWith("http://")) {
      const {host, hostname, port} = new URL(address);
      this.#host = host;
      this.#socket = net.connect({host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 80), noDelay: true});
    } else {
      throw new Error("RINGSIDE_ADDR must be http://HOST:PORT or unix://PATH");
    }
    this.#socket.on("data", (bytes) => this.#receive(bytes)).on("end", () => this.#receiveEnd()).on("error", (error) => this.close(error));
  }

  request(method, target, fields, body) {
    return new Promise((resolve, reject) => {
      this.#pending = {resolve, reject, response: new ResponseParser(method === "HEAD")};
      const length = body || method !== "GET" ? `Content-Length: ${body?.length ?? 0}\r\n` : "";
      const head = `${method} ${target} HTTP/1.1\r\nHost: ${this.#host}\r\n${fields}${length}\r\n`;
      this.#socket.ref().write(body ? Buffer.concat([Buffer.from(head), body]) : head);
    });
  }

  close(error) {
    if (idle.includes(this)) idle.splice(idle.indexOf(this), 1);
    this.#socket.destroy();
    this.#pending?.reject(error);
    this.#pending = undefined;
  }

  #receive(bytes) {
    if (!this.#pending) return this.close();
    try {
      if (!this.#pending.response.take(bytes)) return;
    } catch (error) {
      return this.close(error);
    }
    const {resolve, response} = this.#pending;
    this.#pending = undefined;
    resolve(response.result());
    if (!response.keepsAlive || this.#socket.writableLength) return this.close(); // a refusal can arrive before the whole body has left
    this.#socket.unref(); // an idle connection doesn't keep the process running
    this.idleSince = performance.now();
    if (idle.push(this) > IDLE_CONNECTIONS) idle.shift().close();
  }

  #receiveEnd() {
    if (this.#pending?.response.endsAtClose) this.#pending.resolve(this.#pending.response.result());
    this.close(Object.assign(new Error("ringside closed the connection before its response was complete"), {code: "ECONNRESET"}));
  }
}

// Parses one response, however its bytes are split.
class ResponseParser {
  keepsAlive = false;
  #isForHead;
  #status = 0;
  #headers;
  #parts = [];
  #rest = NO_BYTES; // the beginning of a head or a line
  #remaining = 0; // the bytes that are missing from the body or from its current chunk
  #expects = "head"; // what follows those bytes: "head", "size", "chunk end", "trailer" or "nothing"

  constructor(isForHead) {
    this.#isForHead = isForHead;
  }

  get endsAtClose() {
    return this.#remaining === Infinity;
  }

  result() {
    return {status: this.#status, headers: this.#headers, body: this.#parts.length === 1 ? this.#parts[0] : Buffer.concat(this.#parts)};
  }

  // Returns whether the response is complete.
  take(bytes) {
    if (this.#rest.length) bytes = Buffer.concat([this.#rest, bytes]);
    this.#rest = NO_BYTES;
    for (let at = 0; ;) {
      const size = Math.min(this.#remaining, bytes.length - at);
      if (size) this.#parts.push(bytes.subarray(at, at += size));
      if (this.#remaining -= size) return false;
      if (this.#expects === "nothing") {
        this.keepsAlive &&= at === bytes.length;
        return true;
      }
      const delimiter = this.#expects === "head" ? "\r\n\r\n" : "\r\n", end = bytes.indexOf(delimiter, at, "latin1");
      if (end < 0) {
        this.#rest = bytes.subarray(at);
        if (this.#rest.length > HEAD_BYTES) throw new Error(`the response has a head or a line of more than ${HEAD_BYTES} bytes`);
        return false;
      }
      const text = bytes.toString("latin1", at, end);
      at = end + delimiter.length;
      if (this.#expects === "head") this.#takeHead(text);
      else this.#takeLine(text);
    }
  }

  #takeHead(text) {
    const lines = text.split("\r\n"), status = /^HTTP\/1\.[01] (?!101)(\d{3})/.exec(lines[0]); // HTTP ends with a 101
    if (!status) throw new Error("the response isn't HTTP/1.1; check that RINGSIDE_ADDR is the address of ringside's API");
    this.#status = Number(status[1]);
    if (this.#status < 200) return; // an interim response, which another head follows
    const headers = this.#headers = new Map();
    for (let i = 1; i < lines.length; i++) {
      const colon = lines[i].indexOf(":");
      headers.set(lines[i].slice(0, colon).toLowerCase(), lines[i].slice(colon + 1).trim());
    }
    this.keepsAlive = text.startsWith("HTTP/1.1") && !/close/i.test(headers.get("connection") ?? "");
    this.#expects = "nothing";
    if (this.#isForHead || this.#status === 204 || this.#status === 304) return;
    if (headers.has("transfer-encoding")) this.#expects = "size";
    else this.#remaining = headers.has("content-length") ? parseSize(headers.get("content-length"), 10) : Infinity;
  }

  #takeLine(line) {
    if (this.#expects === "size") {
      this.#remaining = parseSize(line.split(";")[0].trimEnd(), 16);
      this.#expects = this.#remaining ? "chunk end" : "trailer";
    } else if (this.#expects === "chunk end") {
      if (line) throw new Error("the response has a malformed length");
      this.#expects = "size";
    } else if (!line) {
      this.#expects = "nothing";
    }
  }
}

function parseSize(text, base) {
  if (!(base === 10 ? /^\d{1,15}$/ : /^[\da-f]{1,16}$/i).test(text)) throw new Error("the response has a malformed length");
  return parseInt(text, base);
}

module.exports = {request};
