// One gRPC call on Node's own HTTP/2.
//
//   grpc_call.js PORT PATH HOW   sends its input as the message, and prints {status, text, data: of the response, in base64}.
//                                HOW: "unary", "stream" (its side stays open) or "empty" (the head ends the request)
const [port, path, how] = process.argv.slice(2);

function call(message) {
  const prefix = Buffer.alloc(5), pieces = [];
  prefix.writeUInt32BE(message.length, 1);
  const stream = require("http2").connect(`http://127.0.0.1:${port}`, {maxSessionMemory: 100}).request(
      {":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers"}, {endStream: how == "empty"});
  let fields = {};
  for (const event of ["response", "trailers"]) stream.on(event, (more) => fields = more);
  stream.on("data", (piece) => pieces.push(piece)).on("end", () => {
    const result = {status: Number(fields["grpc-status"]), text: decodeURIComponent(fields["grpc-message"] ?? ""),
                    data: Buffer.concat(pieces).subarray(5).toString("base64")};
    process.stdout.write(JSON.stringify(result), () => process.exit());
  });
  if (how != "empty") stream[how == "stream" ? "write" : "end"](Buffer.concat([prefix, message]));
}

// A synchronous read fails with EAGAIN if the pipe is non-blocking and still empty.
require("stream/consumers").buffer(process.stdin).then(call);
