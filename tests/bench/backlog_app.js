// backlog_app.js PORT: the app of backlog.py. It parses HTTP itself, because each job waits for the one before it and node:http would
// slow the run down. A key's value is the number of its next job. Any other job ends this process.
const net = require("node:net");

const next = new Map();  // by key, including turns that aren't stored yet
let waiter = null;

function handle(head, body, respond) {
  const field = (name) => head.match(name)?.[1];
  const [, action, ...words] = head.split(" ", 2)[1].split("/");
  const key = field(/^ringside-key: (.*)/im), value = Number(field(/^ringside-state: (.*)/im) ?? 0);
  if (action === "job") {
    if (Number(body) !== value) {
      console.error(`${key} got job ${body} instead of job ${value}`);
      process.exit(1);
    }
    next.set(key, value + 1);
    respond(`Ringside-State: ${value + 1}\r\n`);
  } else if (action === "send") {
    const [first, count] = words.map(Number);
    const effects = Array.from({length: count}, (_, i) => ({send: key, path: "/job", text: `${first + i}`}));
    respond(`Ringside-Effects: ${JSON.stringify(effects)}\r\n`);
  } else if (action === "wait") {  // called directly, so that waiting costs the members nothing
    waiter = {key: words[0], count: Number(words[1]), respond};
  } else {
    respond(`Next-Job: ${value}\r\n`);
  }
  if (waiter && next.get(waiter.key) >= waiter.count) {
    waiter.respond("");
    waiter = null;
  }
}

net.createServer({noDelay: true}, (socket) => {
  const respond = (fields) => socket.write(`HTTP/1.1 200 OK\r\n${fields}Content-Length: 0\r\n\r\n`);
  let input = "";
  socket.setEncoding("latin1").on("error", () => {}).on("data", (part) => {
    input += part;
    const start = input.indexOf("\r\n\r\n") + 4;
    if (start < 4) return;
    const head = input.slice(0, start), end = start + Number(head.match(/^content-length: (.*)/im)?.[1] ?? 0);
    if (input.length < end) return;
    handle(head, input.slice(start, end), respond);
    input = input.slice(end);
  });
}).listen(Number(process.argv[2]), "127.0.0.1");
