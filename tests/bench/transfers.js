// The app of transfers.go in Node.js, for ringside and for Restate.
//
// usage: node transfers.js app API_PORT NAME PORT
//        node transfers.js --api app API_PORT NAME PORT    sends by a call of the API, in place of an effect
//        node transfers.js restate PORT COUNT_PORT     COUNT_PORT answers with the number of credits so far
const http = require("http");
const byApi = process.argv[2] === "--api", [role, ...parameters] = process.argv.slice(byApi ? 3 : 2);

const histories = () => [[0, 0], [0, 0], [0, 0], [0, 0]];
const opened = () => ({ balance: 1_000_000_000, outOfOrder: 0, sent: histories(), received: histories() });

function add(history, id) {
  const mixed = Math.imul(history[1] ^ (id + 1), 2654435761);
  history[1] = (mixed ^ (mixed >>> 15)) >>> 0;
  return ++history[0];
}

function debit(account, transfer) {
  account.balance -= transfer.amount;
  transfer.number = add(account.sent[transfer.partner], transfer.id);
}

function credit(account, transfer) {
  account.balance += transfer.amount;
  if (add(account.received[transfer.partner], transfer.id) !== transfer.number) account.outOfOrder++;
}

function onRingside(apiPort, _name, port) {
  const agent = new http.Agent({ keepAlive: true });
  http.createServer((request, response) => {
    let body = "";
    request.on("data", (part) => (body += part)).on("end", () => {
      if (request.method !== "POST") return response.end();
      const state = request.headers["ringside-state"];
      const account = state ? JSON.parse(state) : opened(), transfer = JSON.parse(body);
      const commit = () => response.setHeader("Ringside-State", JSON.stringify(account)).end(String(transfer.number));
      const fail = () => response.writeHead(503).end();
      if (request.url === "/show") return response.end(JSON.stringify(account));
      if (request.url === "/transfer") {
        debit(account, transfer);
        if (!byApi) {
          response.setHeader("Ringside-Effects", JSON.stringify([{ send: transfer.to, path: "/credit", json: transfer }]));
          return commit();
        }
        const headers = { "Ringside-Call-Chain": request.headers["ringside-call-chain"], "Content-Type": "application/json" };
        return http.request({ host: "127.0.0.1", port: apiPort, method: "POST", path: `/v1/send/${transfer.to}/credit`, headers, agent },
          (sent) => (sent.resume().statusCode === 202 ? commit() : fail())).on("error", fail).end(JSON.stringify(transfer));
      }
      if (request.url === "/credit") credit(account, transfer);
      else account.balance += transfer.amount;
      commit();
    });
  }).listen(port, "127.0.0.1");
}

function onRestate(port, countPort) {
  const restate = require("@restatedev/restate-sdk");
  const read = async (context) => (await context.get("account")) ?? opened();
  let credits = 0;
  const accounts = restate.object({
    name: "account",
    handlers: {
      async transfer(context, transfer) {
        const account = await read(context);
        debit(account, transfer);
        context.set("account", account);
        context.objectSendClient(accounts, transfer.to).credit(transfer);
        return transfer.number;
      },
      async credit(context, transfer) {
        const account = await read(context);
        credit(account, transfer);
        context.set("account", account);
        credits++;
      },
      show: read,
    },
  });
  http.createServer((_, response) => response.end(String(credits))).listen(countPort, "127.0.0.1");
  require("http2").createServer(restate.createEndpointHandler({ services: [accounts] })).listen(port, "127.0.0.1");
}

(role === "restate" ? onRestate : onRingside)(...parameters);
