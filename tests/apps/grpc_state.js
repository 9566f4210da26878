// A gRPC app with keyed state, and its client, on Node's own HTTP/2.
//
//   grpc_state.js NAME PORT        serves. The message of a call is JSON that says how to answer:
//                                  {head, trailers, bytes: of the message, only: trailers-only, pause: ms after the head}
//   grpc_state.js call PORT JSON   sends {metadata, message, half: its side stays open, or ends after so many ms}
//                                  and prints {status, head, trailers, bytes}
const http2 = require("http2");
const [role, port, wish] = process.argv.slice(2);

function frame(bytes) {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

function respond(stream, {head = {}, trailers = {}, bytes = 0, only = false, pause = 0}, runs, asked) {
  head = {":status": 200, "content-type": "application/grpc", "x-runs": runs, "x-asked": Object.keys(asked).join(" "), ...head};
  if (only) return stream.respond({...head, ...trailers}, {endStream: true});
  stream.respond(head, {waitForTrailers: true});
  stream.on("wantTrailers", () => stream.sendTrailers({"grpc-status": 0, ...trailers}));
  const end = () => stream.end(frame(Buffer.alloc(bytes)));
  pause ? setTimeout(end, pause) : end();
}

function serve() {
  const runs = {};
  http2.createServer().on("stream", (stream, head) => {
    if (head["content-type"] != "application/grpc") return stream.respond({":status": 415}, {endStream: true});
    let body = Buffer.alloc(0);
    stream.on("error", () => {}).on("data", (piece) => {
      body = Buffer.concat([body, piece]);
      if (body.length < 5 || body.length != 5 + body.readUInt32BE(1)) return;
      const count = runs[head["ringside-key"]] = (runs[head["ringside-key"]] ?? 0) + 1;
      if (head[":path"] != "/shop.Cart/Alarm") return respond(stream, JSON.parse(body.subarray(5)), count, head);
      respond(stream, {head: {"ringside-state": `rung at run ${count}`}, trailers: {"grpc-status": count == 2 ? 13 : 0}}, count, head);
    });
  }).listen(Number(port), "127.0.0.1");
}

function call({metadata, message, half = false}) {
  const result = {bytes: 0, trailers: {}};
  const stream = http2.connect(`http://127.0.0.1:${port}`).request(
      {":method": "POST", ":path": "/shop.Cart/Add", "content-type": "application/grpc", te: "trailers", ...metadata});
  // A status counts only in the frame that ends the stream.
  stream.on("response", (head, flags) => Object.assign(result, {head}, flags & 1 ? {status: head["grpc-status"]} : {}));
  stream.on("trailers", (trailers) => Object.assign(result, {trailers, status: trailers["grpc-status"]}));
  stream.on("data", (piece) => result.bytes += piece.length);
  stream.on("end", () => process.stdout.write(JSON.stringify(result), () => process.exit()));
  stream[half ? "write" : "end"](frame(Buffer.from(JSON.stringify(message))));
  if (typeof half == "number") setTimeout(() => stream.end(), half);
}

role == "call" ? call(JSON.parse(wish)) : serve();
